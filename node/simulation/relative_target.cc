#include "node/simulation/relative_target.h"

#include <cmath>
#include <cstring>

namespace starling::simulation {

namespace {

template <class Real>
double squared_distance_of(std::span<const std::byte> model, const std::vector<double>& optimum) {
  double sum = 0;
  for (std::size_t k = 0; k < optimum.size(); ++k) {
    Real value;
    std::memcpy(&value, model.data() + k * sizeof value, sizeof value);
    const double difference = static_cast<double>(value) - optimum[k];
    sum += difference * difference;
  }
  return sum;
}

}  // namespace

double RelativeTarget::squared_distance(std::span<const std::byte> model) const {
  return settings_.precision == Precision::float32 ? squared_distance_of<float>(model, optimum_)
                                                   : squared_distance_of<double>(model, optimum_);
}

// The relative error is that of Runner: each model counts by its weight in the mean.
bool RelativeTarget::enter(NodeId node, const SimView& view, const StepStart& start, double now_s) {
  if (reached_) return false;
  if (view_ != view.id) {
    view_ = view.id;
    start_distance_ = -1;
    steps_.clear();
  }
  AtStep& here = steps_[start.step];
  here.models[node].assign(start.model.begin(), start.model.end());
  here.gossip_steps = start.gossip_steps;
  if (here.models.size() < view.members.size()) return false;
  double sum = 0;
  for (std::size_t rank = 0; rank < view.members.size(); ++rank)
    sum += view.parameters->matrix.stationary[rank] *
           squared_distance(here.models.at(view.members[rank]));
  if (start_distance_ < 0) start_distance_ = sum;
  const double error = start_distance_ > 0 ? std::sqrt(sum / start_distance_) : 0;
  if (error <= settings_.stop.relative_error)
    reached_ = Reached{start.step, now_s, error, std::move(here)};
  steps_.erase(start.step);
  return reached_.has_value();
}

std::optional<double> RelativeTarget::reached_s() const {
  return reached_ ? std::optional(reached_->at_s) : std::nullopt;
}

void RelativeTarget::conclude(std::vector<SimEnding>& nodes) const {
  for (SimEnding& end : nodes) {
    ParticipantResult& result = end.result;
    if (result.status != RunStatus::stopped && result.status != RunStatus::budget) continue;
    result.status = reached_ ? RunStatus::converged : RunStatus::budget;
    end.code = exit_code(exit_code_of_status(to_string(result.status)));
    if (!reached_ || !reached_->nodes.models.contains(end.node)) continue;
    end.model = reached_->nodes.models.at(end.node);
    result.steps = result.progress.step = reached_->step;
    result.progress.relative_error = reached_->relative_error;
    result.gossip_steps = reached_->nodes.gossip_steps;
    result.wall_seconds = reached_->at_s;
    if (settings_.synchrony.parcels()) continue;  // this step may contain parcels of later ones
    Settings settings = *end.views.back().settings;
    settings.stop.steps = reached_->step;
    end.views.back().settings = std::make_shared<const Settings>(std::move(settings));
  }
}

}  // namespace starling::simulation
