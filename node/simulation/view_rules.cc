// The rules for views: start, agreement, parts, rounds, sums and optimum.

#include <algorithm>
#include <cmath>
#include <cstring>
#include <deque>
#include <limits>
#include <map>

#include "consensus/execution/events.h"
#include "consensus/execution/lockstep.h"
#include "node/cli/error.h"
#include "node/config/in_place.h"
#include "node/simulation/verdict.h"

namespace starling::simulation {
namespace {

// All numbers on which the members of a view agree. In place, gossip leaves each its own step.
std::vector<double> numbers_of(const SimView& view, bool in_place) {
  const RunParameters& a = *view.parameters;
  std::vector<double> all{in_place ? 0 : static_cast<double>(view.step),
                          static_cast<double>(view.resumed.has_value()),
                          a.spectrum.gap_2,
                          a.spectrum.lambda_n,
                          static_cast<double>(a.mix.steps()),
                          a.mix.scale,
                          a.constants.smoothness,
                          a.constants.strong_convexity,
                          static_cast<double>(a.diameter),
                          a.step_size,
                          static_cast<double>(view.scaling)};
  all.insert(all.end(), a.matrix.weights.begin(), a.matrix.weights.end());
  all.insert(all.end(), a.matrix.diagonal.begin(), a.matrix.diagonal.end());
  for (const NodeId i : view.members) all.push_back(i);
  for (const Edge& edge : a.matrix.graph.edge_list()) {
    all.push_back(edge.u);
    all.push_back(edge.v);
  }
  return all;
}

struct BegunByMembers {
  const SimView* first = nullptr;
  std::map<NodeId, const SimView*> by_node;
  NodeId rank(NodeId node) const {
    return static_cast<NodeId>(std::distance(by_node.begin(), by_node.find(node)));
  }
  std::vector<double> numbers;          // of the first one
  double remembered_until_s = 0;        // the end of the last of these processes
  std::vector<const SimEnding*> ended;  // the run in this view
};

// Each agreed view that a process has begun, by that time.
auto views_in_order(const SimOutcome& outcome) {
  std::multimap<double, std::pair<const SimEnding*, const SimView*>> all;
  for (const auto* endings : {&outcome.earlier, &outcome.nodes})
    for (const SimEnding& end : *endings)
      for (const SimView& view : end.views)
        if (view.id != 0) all.insert({view.at_s, {&end, &view}});
  return all;
}

std::string describe(const SimEnding& end, std::uint64_t view) {
  char text[64];
  std::snprintf(text, sizeof text, "node %u, view %016llx", end.node,
                static_cast<unsigned long long>(view));
  return text;
}

// With l1 and bounds. These apply to the coefficients of the original columns, and not to an
// intercept.
Eigen::VectorXd shortest_subgradient(const Eigen::VectorXd& x, Eigen::VectorXd gradient,
                                     const RunParameters& parameters, const starling_data& data) {
  constexpr double kInside = 1 - 1e-6;  // the mean of values at a bound has rounding errors
  constexpr double kAny = std::numeric_limits<double>::infinity();
  const Nonsmooth& terms = parameters.nonsmooth;
  const auto inside = [](double value, double bound) {
    return value < std::min(bound * kInside, bound / kInside);
  };
  for (Eigen::Index k = 0; k < x.size(); ++k) {
    const auto column =
        static_cast<std::size_t>(k) * data.columns / static_cast<std::size_t>(x.size());
    const double unit = data.penalty ? std::sqrt(data.penalty[column]) : 1;
    if (unit == 0) continue;
    const double l1 = terms.l1 * unit, value = x[k] * unit;
    const double least = !inside(-value, -terms.lower) ? -kAny : value > 0 ? l1 : -l1;
    const double most = !inside(value, terms.upper) ? kAny : value < 0 ? -l1 : l1;
    gradient[k] += std::clamp(-gradient[k], least, most);
  }
  return gradient;
}

// The gradient at the mean of all x_i, over the original shards of the members, or of all nodes.
template <class Real>
void judge_optimum(Lockstep<Real>& lockstep, const SimView& view, const SimReference& reference,
                   SimVerdict& verdict) {
  const double target = view.settings->stop.gradient_norm;
  if (target <= 0) return;
  Eigen::VectorXd mean = Eigen::VectorXd::Zero(lockstep.model(0).size()), sum = mean;
  for (NodeId rank = 0; rank < view.members.size(); ++rank)
    mean += view.parameters->matrix.stationary[rank] * lockstep.model(rank).template cast<double>();
  Eigen::VectorX<Real> x = mean.cast<Real>(), gradient = x;
  double weight = 0;
  for (NodeId i = 0; i < reference.shards.size(); ++i) {
    if (view.settings->membership.on_death != "adopt" &&
        !std::ranges::binary_search(view.members, i))
      continue;
    if (const auto& path = lockstep.runner(0).progress().path)
      reference.shards[i]->set_l2(path->best().l2);
    reference.shards[i]->gradient<Real>(x.data(), gradient.data());
    sum += reference.weights[i] * gradient.template cast<double>();
    weight += reference.weights[i];
  }
  sum = shortest_subgradient(mean, sum / weight, lockstep.context(0).parameters(),
                             reference.shards[view.members[0]]->data());
  if (const double norm = sum.norm(); !(norm <= target))
    verdict.violations.push_back("optimum: the gradient norm of the members is " +
                                 std::to_string(norm));
}

// The nodes and the parcels on their way have all weights w of push-sum, and their trackers y have
// the sum of the gradients g in use. ended: all members.
template <class Real>
void judge_sums(const ParcelReplay<Real>& parcels, const std::vector<const SimEnding*>& ended,
                SimVerdict& verdict) {
  const double tolerance = sizeof(Real) == sizeof(double) ? 1e-9 : 1e-3;
  const auto& states = ended[0]->states;
  const std::size_t d = states.at("x").size();
  const auto sum = [&](const char* name, std::size_t k) {
    double total = 0;
    for (const SimEnding* end : ended) total += end->states.at(name)[k];
    return total;
  };
  const auto differ = [&](const char* what, double found, double expected) {
    if (std::abs(found - expected) <= tolerance * std::max(1.0, std::abs(expected))) return false;
    verdict.violations.push_back(std::string("sums: the ") + what + " add up to " +
                                 std::to_string(found) + ", not " + std::to_string(expected));
    return true;
  };
  if (states.contains("z"))
    differ("weights", sum("z", d) + parcels.in_transit(0, d), static_cast<double>(ended.size()));
  for (std::size_t k = 0; k < d && states.contains("y"); ++k)
    if (differ("trackers", sum("y", k) + parcels.in_transit(1, k), sum("g", k))) return;
}

// The switches that this node made in its last view.
std::vector<std::shared_ptr<const PlannedSwitch>> switches_in(const SimView& view,
                                                              const SimEnding& end) {
  std::vector<std::shared_ptr<const PlannedSwitch>> made;
  for (const auto& s : end.result.switches) {
    const double at_s = std::chrono::duration<double>(s.at - EventQueue::kStart).count();
    if (!s.made || s.step < view.step || (s.step == view.step && at_s <= end.views.back().at_s))
      continue;
    auto planned = std::make_shared<PlannedSwitch>(*s.made);
    planned->at_step = s.step;
    made.push_back(std::move(planned));
  }
  return made;
}

// Whether a node has ended at the end of an agreement round, at the same step as all others.
bool ended_with_all(const SimEnding& end) {
  const RunStatus status = end.result.status;
  const Settings& settings = *end.views.back().settings;
  // Lockstep knows of a request to stop only from the events of a run with parcels.
  const bool on_request = status == RunStatus::stopped && end.result.steps < settings.stop.steps &&
                          !settings.synchrony.parcels();
  return !end.result.ended_by_neighbor && status != RunStatus::left && !on_request;
}

// Repeats a view in lockstep and compares the models of the nodes that ended in it.
// Requires  a record of the view from each member.
template <class Real>
void repeat_view(const BegunByMembers& view, const std::vector<const SimEnding*>& ended,
                 const SimReference& reference, const ObjectivesOf& objectives_of,
                 SimVerdict& verdict) try {
  const SimView& first = *view.first;
  const Settings& settings = *first.settings;
  std::vector<Objective*> members = objectives_of(first);
  // The first members fix the scaling of their own rows, so it may differ from that of all rows.
  SimReference scaled = reference;
  for (const auto& [node, begun] : view.by_node)
    if (begun->own_objective)
      members[view.rank(node)] = scaled.shards[node] = begun->own_objective.get();
  Lockstep<Real> lockstep(settings, *first.parameters, members, nullptr, first.step);
  NodeId rank = 0;
  for (const auto& [node, begun] : view.by_node) {
    std::memcpy(lockstep.context(rank).state("x").data(), begun->model.data(), begun->model.size());
    if (begun->resumed) lockstep.runner(rank).resume(*begun->resumed);
    ++rank;
  }
  lockstep.plan_switches(switches_in(first, *ended[0]));
  if (settings.synchrony.late_gradients() || settings.synchrony.parcels() ||
      settings.algorithm.adapts_local_steps) {
    std::vector<std::string> events(members.size());
    for (const SimEnding* end : ended)
      if (ended_with_all(*end)) events[view.rank(end->node)] = end->result.events;
    // Lockstep needs the events of all nodes.
    if (std::count(events.begin(), events.end(), "") > 0) {
      verdict.exemptions.emplace("rounds: the events of a member are missing");
      return;
    }
    lockstep.replay(events);
  }
  const bool watched = lockstep.parcels() && ended[0]->result.progress.relative_error >= 0;
  if (watched) lockstep.keep_models_of(ended[0]->result.steps);
  const RunStatus expected = lockstep.run();
  if (lockstep.parcels()) judge_sums(*lockstep.parcels(), ended, verdict);
  for (const SimEnding* end : ended) {
    if (!ended_with_all(*end)) continue;
    ++verdict.compared;
    rank = view.rank(end->node);
    const auto& x = lockstep.model(rank);
    // Without a target in its settings, the simulator has tested the target (RelativeTarget).
    const bool same = end->result.status == expected ||
                      end->result.status == RunStatus::incomplete || !settings.stop.has_target();
    if (!same || (!watched && end->result.steps != lockstep.runner(rank).progress().step) ||
        std::memcmp(x.data(), end->model.data(), end->model.size()))
      verdict.violations.push_back("rounds: " + describe(*end, first.id) +
                                   ": the model differs from lockstep with the same start");
  }
  if (expected != RunStatus::converged) return;
  judge_optimum(lockstep, first, scaled, verdict);
} catch (const ReplayError& error) {
  verdict.violations.push_back(std::string("rounds: ") + error.what());
}

}  // namespace

// A node that is lost after all have met may have begun a view of all, which nobody else knows.
void judge_start(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                 SimVerdict& verdict) {
  const SimView* first = nullptr;
  for (const auto* endings : {&outcome.earlier, &outcome.nodes})
    for (const SimEnding& end : *endings)
      if (!end.views.empty() && (!first || end.views[0].at_s < first->at_s)) first = &end.views[0];
  if (!first || config.shared.membership.min_nodes > 0) return;
  const double all_started_s = std::ranges::max(plan.start_s);
  const auto hits_the_start = [&](const Fault& fault) {
    using enum Fault::Kind;
    const bool is_silent = fault.kind == power_off || fault.kind == partition ||
                           fault.kind == block_both || fault.kind == block || fault.kind == freeze;
    const double unnoticed_s = is_silent ? graces_of(config).silent_s : config.local.grace;
    FaultPlan alone = plan;
    alone.faults = {fault};
    return all_started_s < fault.at_s + unnoticed_s && fault.at_s < first->at_s &&
           (fault.kind == kill_all || alone.may_lose_nodes(config.local.grace));
  };
  if (first->members.size() == outcome.nodes.size()) return;
  if (std::ranges::any_of(plan.faults, hits_the_start))
    verdict.exemptions.emplace("start: a node was lost between the last start and the first view");
  else
    verdict.violations.push_back("start: the first view has only " +
                                 std::to_string(first->members.size()) + " nodes");
}

void judge_views(const SimOutcome& outcome, const Config& config, const SimReference& reference,
                 const ObjectivesOf& objectives_of, SimVerdict& verdict) {
  const Settings& settings = config.shared;
  // View ids come from counters. If every node was started again, the counters may repeat.
  const bool forgotten =
      std::all_of(outcome.nodes.begin(), outcome.nodes.end(),
                  [](const SimEnding& end) { return end.start > 0 || end.views.empty(); });
  const std::size_t violations = verdict.violations.size();
  const bool in_place = mixes_in_place(config);
  std::deque<BegunByMembers> views;
  std::map<std::uint64_t, BegunByMembers*> latest;  // by id
  for (const auto& [at_s, record] : views_in_order(outcome)) {
    const auto& [end, view] = record;
    BegunByMembers*& begun = latest[view->id];
    if (!begun || (forgotten && at_s > begun->remembered_until_s)) {
      begun = &views.emplace_back();
      begun->first = view;
      begun->numbers = numbers_of(*view, in_place);
    }
    begun->remembered_until_s = std::max(begun->remembered_until_s, end->at_s);
    if (!begun->by_node.emplace(end->node, view).second)
      verdict.violations.push_back("agreement: " + describe(*end, view->id) + " began twice");
    if (begun->numbers != numbers_of(*view, in_place))
      verdict.violations.push_back("agreement: " + describe(*end, view->id) +
                                   " has other members or parameters");
    const bool finished =
        end->code == exit_code(ExitCode::done) || end->code == exit_code(ExitCode::budget);
    if (finished && view == &end->views.back()) begun->ended.push_back(end);
  }
  verdict.excuse_if(forgotten, "parts: every node was started again", [&] {
    for (auto one = views.begin(); one != views.end(); ++one)  // any two views share a member
      for (auto other = views.begin(); other != one; ++other)
        if (settings.membership.min_nodes == 0 &&
            std::ranges::find_first_of(one->first->members, other->first->members) ==
                one->first->members.end())
          verdict.violations.push_back("parts: two parts of the cluster ran on their own");
  });
  if (verdict.violations.size() > violations || in_place) return;
  for (const BegunByMembers& begun : views) {
    const std::vector<const SimEnding*>& ended = begun.ended;
    if (ended.empty()) continue;
    if (begun.by_node.size() < begun.first->members.size())
      verdict.exemptions.emplace("rounds: a member has never begun the last view");
    else if (settings.precision == Precision::float32)
      repeat_view<float>(begun, ended, reference, objectives_of, verdict);
    else
      repeat_view<double>(begun, ended, reference, objectives_of, verdict);
  }
}

}  // namespace starling::simulation
