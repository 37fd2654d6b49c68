#include "tools/sim/timed_curve.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace starling::tools {

namespace {
// From one point to the next, so that the evaluations over all rows cost little.
constexpr double kGrowth = 1.05, kLeastGap_s = 1e-3;
}  // namespace

void TimedCurve::step(NodeId node, const StepStart& start, double now_s) {
  Node& latest = live_[node];
  latest.model.assign(start.model.begin(), start.model.end());
  latest.step = start.step;
  if (!first_s_) first_s_ = now_s;
  if (now_s - *first_s_ >= next_s_) add_point(now_s - *first_s_);
}

void TimedCurve::report(NodeId node, const ParticipantReport& now) {
  const std::uint64_t sent = now.bytes_sent.algorithm,
                      before = std::exchange(bytes_of_[node], sent);
  bytes_ += sent >= before ? sent - before : sent;  // a node that starts again counts from 0
  gossip_steps_ = std::max(gossip_steps_, now.gossip_steps.algorithm);
}

template <class Real>
void TimedCurve::add_point(double seconds) {
  Values sum(cluster_.objective(0).dimension());
  double mass = 0;
  ModelSpread spread;
  std::uint64_t step = 0;
  for (const auto& [i, node] : live_) {
    step = std::max(step, node.step);
    if (cluster_.config.shared.attack.by(i)) continue;
    const auto* const x = reinterpret_cast<const Real*>(node.model.data());
    for (std::size_t k = 0; k < sum.size(); ++k) sum[k] += cluster_.pi(i) * x[k];
    mass += cluster_.pi(i);
    spread.add(x, sum.size(), cluster_.pi(i));
  }
  if (mass == 0) return;
  Json point{
      {"seconds", seconds}, {"step", step}, {"gossip_steps", gossip_steps_}, {"bytes", bytes_}};
  quality_.add_figures<Real>(point, sum, mass);
  point["consensus_error"] = spread.consensus_error();
  points_.push_back(std::move(point));
  next_s_ = std::max(seconds * kGrowth, seconds + kLeastGap_s);
}

void TimedCurve::add_point(double seconds) {
  cluster_.ran_in == Precision::float32 ? add_point<float>(seconds) : add_point<double>(seconds);
}

Json TimedCurve::finish(const SimOutcome& outcome) {
  live_.clear();
  double end_s = 0;
  for (const SimEnding& end : outcome.nodes) {
    if (end.model.empty() || end.code == exit_code(ExitCode::lost)) continue;
    live_[end.node] = {end.model, end.result.steps};
    end_s = std::max(end_s, std::min(end.at_s, outcome.virtual_s));
  }
  if (first_s_) {
    while (!points_.empty() && !live_.empty() && points_.back()["seconds"] >= end_s - *first_s_)
      points_.pop_back();
    add_point(end_s - *first_s_);
  }
  return cluster_.ran_in == Precision::float32 ? quality_.as_curve<float>(points_)
                                               : quality_.as_curve<double>(points_);
}

}  // namespace starling::tools
