#include "tools/sim/predictions.h"

#include <algorithm>
#include <cmath>

#include "consensus/objectives/rows.h"
#include "node/cluster/wire.h"

namespace starling::tools {
namespace {

Json train_accuracy(Cluster& cluster, const Members& members, const Values& x) {
  std::uint64_t correct = 0, rows = 0;
  for (const std::uint32_t i : members) {
    const starling_data& view = cluster.objectives[i]->view;
    if (!cluster.objective(i).has_accuracy() || view.rows == 0) return nullptr;
    correct += cluster.objective(i).correct<double>(x.data(), view);
    rows += view.rows;
  }
  return rows == 0 ? Json(nullptr) : Json(static_cast<double>(correct) / static_cast<double>(rows));
}

Json test_accuracy(Cluster& cluster, const Values& x) {
  const auto test = test_set(cluster);
  if (!test) return nullptr;
  const std::uint64_t correct = cluster.objective(0).correct<double>(x.data(), test->view());
  return static_cast<double>(correct) / static_cast<double>(test->rows());
}

void add_regression(Json& summary, Cluster& cluster, const Members& members, const Values& x) {
  double rows = 0, mean = 0, errors = 0, spread = 0;
  const auto each = [&](auto visit) {
    for (const std::uint32_t i : members) {
      const DataRows data(&cluster.objectives[i]->view, "least_squares");
      for (std::uint64_t row = 0; row < data.count(); ++row) visit(data, row);
    }
  };
  Values scores;
  each([&](const DataRows& data, std::uint64_t row) {
    if (row == 0) scores = data.scores(x.data());
    rows += data.weight(row);
    mean += data.weight(row) * (data.label(row) - mean) / rows;
    errors += data.weight(row) * std::pow(scores[row] + data.offset(row) - data.label(row), 2);
  });
  each([&](const DataRows& data, std::uint64_t row) {
    spread += data.weight(row) * std::pow(data.label(row) - mean, 2);
  });
  summary["r2"] = spread > 0 ? Json(1 - errors / spread) : Json(nullptr);
  summary["rmse"] = rows > 0 ? Json(std::sqrt(errors / rows)) : Json(nullptr);
}

}  // namespace

std::optional<Dataset> test_set(Cluster& cluster) {
  const LocalSettings& local = cluster.config.local;
  if (local.test_data.empty() || !cluster.objective(0).has_accuracy()) return std::nullopt;
  return load_test_set(local.test_data, local.test_labels, cluster.experiment.data,
                       cluster.config.shared.objective.scale,
                       table_options(cluster.config.shared.objective));
}

void add_predictions(Json& summary, Cluster& cluster, const Members& members, const Values& x) {
  const ObjectiveEntry& objective = *cluster.experiment.objective;
  const bool known = !members.empty();
  summary["accuracy"] = {{"train", train_accuracy(cluster, members, x)},
                         {"test", known ? test_accuracy(cluster, x) : Json(nullptr)}};
  if (objective.loss_curvature > 0 && !objective.classifies && !objective.counts &&
      !objective.survival)
    add_regression(summary, cluster, members, x);
}

CostShares sent_bytes(const NodeCosts& costs) {
  return {costs.frame_bytes.algorithm + costs.frames.algorithm * kHeaderBytes,
          costs.frame_bytes.monitor + costs.frames.monitor * kHeaderBytes};
}

ModelQuality::ModelQuality(Cluster& cluster) : cluster_(cluster), test_(test_set(cluster)) {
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
