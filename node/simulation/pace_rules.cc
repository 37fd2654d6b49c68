// The rules for the times between steps: steps, standstill, waits and farewell.

#include <algorithm>
#include <string>

#include "node/config/in_place.h"
#include "node/simulation/verdict.h"

namespace starling::simulation {
namespace {

std::string when(double seconds) { return " at " + std::to_string(seconds) + " s"; }
std::string name_of(const SimEnding& end) { return "node " + std::to_string(end.node); }

// The median.
double usual_step_s(const SimEnding& end) {
  std::vector<double> spans;
  for (std::size_t k = 1; k < end.steps.size(); ++k)
    spans.push_back(end.steps[k].at_s - end.steps[k - 1].at_s);
  if (end.steps.size() == 1 && !end.views.empty())
    spans.push_back(end.steps[0].at_s - end.views[0].at_s);
  std::ranges::sort(spans);
  return spans.empty() ? 0 : spans[spans.size() / 2];
}

// Parts that run on their own, robust rules and nodes that count their own steps may go back. With
// automatic local steps, the leader alone cannot prove how long its strides were (StartRule).
void judge_own_steps(const SimEnding& end, const Config& config, SimVerdict& verdict) {
  const Settings& s = config.shared;
  if (s.membership.min_nodes > 0 || s.mixing.robust() || s.synchrony.parcels() ||
      gossips_pairwise(config))
    return;
  const std::size_t back = s.algorithm.adapts_local_steps ? end.configured : 1;
  for (std::size_t k = 1; k < end.steps.size(); ++k)
    if (const SimEnding::Step& now = end.steps[k];
        now.step < std::min(end.steps[k - 1].step, end.steps[k - std::min(k, back)].step))
      verdict.violations.push_back("steps: " + name_of(end) + " went back from " +
                                   std::to_string(end.steps[k - 1].step) + " to " +
                                   std::to_string(now.step) + when(now.at_s));
}

// Whether all faults are deaths and freezes of this node.
bool hit_only(const FaultPlan& plan, NodeId node) {
  return std::ranges::all_of(plan.faults, [&](const Fault& f) {
    return f.node == node && (f.kind == Fault::Kind::kill || f.kind == Fault::Kind::freeze);
  });
}

// The pauses of a node that flaps double, so it is lost about six times in 100 s. Each loss costs
// the time to notice it, a grace, two steps and two gradients. A repair edge may take one grace per
// node.
//
// adopted_s  by how much the rows of the lost node have lengthened a gradient, and so a step. That
//            may excuse all of the 100 s, so it counts only if the views were few.
void judge_standstill(const SimEnding& end, const FaultPlan& plan, const Config& config,
                      double adopted_s, SimVerdict& verdict) {
  constexpr double kLosses = 8, kLongest_s = 120;
  constexpr std::size_t kFaultsOfAFlapper = 12;
  if (plan.faults.size() < kFaultsOfAFlapper || plan.last_s() > kLongest_s || end.configured < 3 ||
      end.node == plan.faults[0].node || !hit_only(plan, plan.faults[0].node))
    return;
  const double usual_s = usual_step_s(end), grace_s = config.local.grace;
  const double notice_s = plan.contains(Fault::Kind::freeze) ? graces_of(config).silent_s : grace_s;
  double lost_s = 0;
  for (std::size_t k = 1; k < end.steps.size(); ++k) {
    const double from_s = end.steps[k - 1].at_s, to_s = end.steps[k].at_s;
    const auto begins = [&](const SimView& view) {
      return from_s < view.at_s && view.at_s <= to_s;
    };
    if (std::ranges::any_of(end.views, begins)) lost_s += std::max(to_s - from_s - usual_s, 0.0);
  }
  if (static_cast<double>(end.views.size()) > 2 * kLosses) adopted_s = 0;
  const double step_s = usual_s + adopted_s, gradient_s = plan.speeds.gradient_s + adopted_s;
  if (lost_s >
      kLosses * (notice_s + grace_s + 2 * (step_s + gradient_s)) + end.configured * grace_s)
    verdict.violations.push_back("standstill: node " + std::to_string(plan.faults[0].node) +
                                 " alone has stopped " + name_of(end) + " for " +
                                 std::to_string(lost_s) + " s");
}

// A node names a wait after 10 s. One in a view may be followed by one between two views.
void judge_waits(const SimEnding& end, const FaultPlan& plan, SimVerdict& verdict) {
  constexpr double kSilence_s = 25;
  const double most_s = kSilence_s + 3 * usual_step_s(end) + 10 * plan.speeds.gradient_s;
  for (std::size_t k = 0; k < end.steps.size(); ++k) {
    const double from_s = end.steps[k].at_s;
    const double to_s = k + 1 < end.steps.size() ? end.steps[k + 1].at_s : end.at_s;
    const auto stops_it = [&](const Fault& f) {
      const bool of_node = f.kind == Fault::Kind::freeze || f.kind == Fault::Kind::hung_disk;
      return (f.kind == Fault::Kind::freeze_all || (of_node && f.node == end.node)) &&
             f.at_s < to_s && f.at_s + f.for_s > from_s;
    };
    const std::size_t next_line = end.steps[k].lines;
    const bool has_said_why = next_line < end.logged_s.size() && end.logged_s[next_line] < to_s;
    if (to_s - from_s > most_s && std::ranges::none_of(plan.faults, stops_it) && !has_said_why)
      verdict.violations.push_back("waits: " + name_of(end) + " stood still" + when(from_s) +
                                   ", and had not said why" + when(to_s));
  }
}

// A node whose last frame is lost would hold its neighbor for the grace.
void judge_farewell(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                    SimVerdict& verdict) {
  constexpr double kRedial_s = 10, kTrips = 8, kLeastBandwidth = 1e6;
  const LinkModel& link = plan.link;
  if (plan.may_lose_nodes(config.local.grace) || plan.misconfigured || !outcome.earlier.empty() ||
      !plan.firewalled.empty() || !link.slow.empty() || !plan.speeds.slow.empty() ||
      plan.speeds.gradient_s > config.local.grace / 10 ||
      (link.bandwidth > 0 && link.bandwidth < kLeastBandwidth))
    return;
  double last_s = 0;
  for (const SimEnding& end : outcome.nodes) {
    if (end.steps.empty() || !end.reason.empty()) return;
    last_s = std::max({last_s, end.sent_s, end.steps.back().at_s});
  }
  if (!plan.faults.empty() && plan.last_s() + kRedial_s > last_s) return;
  const double trip_s = link.delay_s + link.jitter_s + (link.loss > 0 ? link.retransmit_max_s : 0);
  const double due_s =
      last_s + config.local.grace / 2 + kTrips * trip_s + 10 * plan.speeds.gradient_s;
  for (const SimEnding& end : outcome.nodes)
    if (end.at_s > due_s && link.table)
      verdict.exemptions.emplace("farewell: a table of links has other delays");
    else if (end.at_s > due_s)
      verdict.violations.push_back("farewell: the last step ended" + when(last_s) + ", and " +
                                   name_of(end) + when(end.at_s));
}

}  // namespace

void judge_steps(const SimOutcome& outcome, const Config& config, SimVerdict& verdict) {
  for (const auto* endings : {&outcome.earlier, &outcome.nodes})
    for (const SimEnding& end : *endings) judge_own_steps(end, config, verdict);
}

void judge_pace(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                bool spares_one, SimVerdict& verdict) {
  double most_rows = 1;
  for (const SimEnding& end : outcome.nodes)
    most_rows = std::max(most_rows, end.most_relative_rows);
  const double adopted_s = (most_rows - 1) * plan.speeds.gradient_s;
  for (const auto* endings : {&outcome.earlier, &outcome.nodes})
    for (const SimEnding& end : *endings) {
      if (spares_one) judge_standstill(end, plan, config, adopted_s, verdict);
      judge_waits(end, plan, verdict);
    }
  judge_farewell(outcome, plan, config, verdict);
}

}  // namespace starling::simulation
