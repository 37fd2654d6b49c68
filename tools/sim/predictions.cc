#include "tools/sim/predictions.h"

#include <algorithm>
#include <cmath>

#include "node/data/experiment/prediction_sums.h"
#include "node/data/experiment/test_data.h"
#include "node/network/cluster/wire.h"

namespace starling::tools {

CostShares sent_bytes(const NodeCosts& costs) {
  return {costs.frame_bytes.algorithm + costs.frames.algorithm * kHeaderBytes,
          costs.frame_bytes.monitor + costs.frames.monitor * kHeaderBytes};
}

ModelQuality::ModelQuality(Cluster& cluster) : cluster_(cluster) {
  if (cluster.objective(0).has_accuracy())
    test_ = read_test_data(cluster.config, cluster.experiment, 0);
  for (NodeId i = 0; i < cluster.nodes(); ++i)
    if (!cluster.config.shared.attack.by(i)) honest_.push_back(i);
}

template <class Real>
double ModelQuality::objective_at(const std::vector<Real>& x) {
  double value = 0, mass = 0;
  for (const NodeId i : honest_) {
    value += cluster_.share(i) * cluster_.objective(i).gradient<Real>(x.data(), nullptr);
    mass += cluster_.share(i);
  }
  return honest_.size() == cluster_.nodes() ? value : value / mass;
}

template <class Real>
void ModelQuality::add_figures(Json& point, const Values& sum, double mass) {
  std::vector<Real> x;
  for (const double value : sum) x.push_back(static_cast<Real>(value / mass));
  point["objective"] = objective_at(x);
  if (test_)
    point["accuracy"] =
        static_cast<double>(cluster_.objective(0).correct<Real>(x.data(), test_->view())) /
        static_cast<double>(test_->rows());
}

template <class Real>
Json ModelQuality::as_curve(const std::vector<Json>& points) {
  Json curve = Json::object();
  for (const Json& point : points)
    for (const auto& [key, value] : point.items()) curve[key].push_back(value);
  curve["optimum"] = nullptr;
  if (cluster_.objective(0).has_optimum()) {
    const Values optimum = cluster_.objective(0).optimum();
    curve["optimum"] = objective_at(std::vector<Real>(optimum.begin(), optimum.end()));
  }
  return curve;
}

template void ModelQuality::add_figures<float>(Json&, const Values&, double);
template void ModelQuality::add_figures<double>(Json&, const Values&, double);
template Json ModelQuality::as_curve<float>(const std::vector<Json>&);
template Json ModelQuality::as_curve<double>(const std::vector<Json>&);

template <class Real>
Curve<Real>::Curve(Cluster& cluster, Lockstep<Real>& executor)
    : cluster_(cluster), executor_(executor), quality_(cluster) {}

template <class Real>
void Curve<Real>::visit(NodeId i, std::uint64_t step) {
  if (step < next_) return;
  if (i == 0) {
    mean_.assign(cluster_.objective(0).dimension(), 0.0);
    mass_ = 0;
    spread_ = {};
    gossip_steps_ = gradients_ = messages_ = bytes_ = busiest_bytes_ = 0;
  }
  if (!cluster_.config.shared.attack.by(i)) {
    const Vector<Real>& x = executor_.model(i);
    for (std::size_t k = 0; k < mean_.size(); ++k)
      mean_[k] += cluster_.pi(i) * static_cast<double>(x[static_cast<Eigen::Index>(k)]);
    mass_ += cluster_.pi(i);
    spread_.add(x.data(), mean_.size(), cluster_.pi(i));
  }
  const NodeCosts costs = executor_.costs(i);
  gossip_steps_ = std::max(gossip_steps_, executor_.context(i).gossip_steps().algorithm);
  gradients_ = std::max(gradients_, costs.gradients.used);
  messages_ += costs.frames.algorithm;
  const std::uint64_t bytes = sent_bytes(costs).algorithm;
  bytes_ += bytes;
  busiest_bytes_ = std::max(busiest_bytes_, bytes);
  if (i + 1 == cluster_.nodes()) add_point(step);
}

template <class Real>
void Curve<Real>::add_point(std::uint64_t step) {
  next_ = step + std::max<std::uint64_t>(step / 10, 1);
  Json point{{"step", step},
             {"gossip_steps", gossip_steps_},
             {"gradients", gradients_},
             {"messages", messages_},
             {"bytes", bytes_},
             {"busiest_bytes", busiest_bytes_}};
  quality_.add_figures<Real>(point, mean_, mass_);
  point["consensus_error"] = spread_.consensus_error();
  points_.push_back(std::move(point));
}

template <class Real>
Json Curve<Real>::finish() {
  // A run that has converged returns the model of an earlier step.
  const std::uint64_t last = executor_.runner(0).progress().step;
  while (!points_.empty() && points_.back()["step"] >= last) points_.pop_back();
  next_ = 0;
  for (NodeId i = 0; i < cluster_.nodes(); ++i) visit(i, last);
  return quality_.as_curve<Real>(points_);
}

template class Curve<float>;
template class Curve<double>;

}  // namespace starling::tools
