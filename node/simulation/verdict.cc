#include "node/simulation/verdict.h"

#include <algorithm>
#include <cmath>

#include "node/cli/error.h"
#include "node/config/in_place.h"
#include "node/network/cluster/membership/start_rule.h"

namespace starling::simulation {

namespace {

// More frames than credit and control frames allow in one direction of a connection.
constexpr std::size_t kMostQueued = 4096;

std::string describe(const SimEnding& end) {
  return "node " + std::to_string(end.node) + " exited with code " + std::to_string(end.code) +
         " at step " + std::to_string(end.result.steps) +
         (end.reason.empty() ? "" : ": " + end.reason);
}

bool mentions(const SimEnding& end, std::string_view text) {
  return end.reason.find(text) != std::string::npos;
}

bool gone(const SimEnding& end) {
  return end.code == SimEnding::kKilled || end.code == SimEnding::kGrown ||
         end.result.status == RunStatus::left || mentions(end, "stopped by a signal");
}

bool parted_forever(const FaultPlan& plan, NodeId a, NodeId b) {
  return std::ranges::any_of(plan.faults, [&](const Fault& f) {
    if (!f.lasts_forever()) return false;
    if (f.kind == Fault::Kind::partition) return f.side[a] != f.side[b];
    return (f.kind == Fault::Kind::block || f.kind == Fault::Kind::block_both) &&
           std::minmax(f.node, f.other) == std::minmax(a, b);
  });
}

// The live nodes that have a path to this one in the end.
std::vector<NodeId> part_of(NodeId node, const SimOutcome& outcome, const FaultPlan& plan) {
  std::vector<NodeId> part{node};
  for (std::size_t next = 0; next < part.size(); ++next)
    for (const SimEnding& other : outcome.nodes)
      if (!gone(other) && std::ranges::count(part, other.node) == 0 &&
          !parted_forever(plan, part[next], other.node))
        part.push_back(other.node);
  return part;
}

// A part has as many nodes as configured, or more than half (of two equal halves, the one with
// node 0).
bool enough_alive(const SimOutcome& outcome, const FaultPlan& plan, std::uint32_t min_nodes) {
  const std::size_t all = outcome.nodes.size();
  return std::ranges::any_of(outcome.nodes, [&](const SimEnding& one) {
    const std::size_t alive = gone(one) ? 0 : part_of(one.node, outcome, plan).size();
    if (min_nodes > 0) return alive >= min_nodes;
    return 2 * alive > all || (2 * alive == all && one.node == 0);
  });
}

// Whether the program of this node was asked to leave, and no later one has begun a view.
bool has_given_up_its_vote(const SimEnding& end, const SimOutcome& outcome) {
  bool has_left = false;
  const auto note = [&](const SimEnding& start) {
    if (start.node == end.node && !start.views.empty()) has_left = start.signaled_s.has_value();
  };
  std::ranges::for_each(outcome.earlier, note);
  note(end);
  return has_left;
}

// As enough_alive(), among the nodes that have a vote.
bool enough_voters(const SimOutcome& outcome, const FaultPlan& plan) {
  std::vector<NodeId> voters;
  for (const SimEnding& end : outcome.nodes)
    if (!has_given_up_its_vote(end, outcome)) voters.push_back(end.node);
  return std::ranges::any_of(outcome.nodes, [&](const SimEnding& one) {
    std::vector<NodeId> part = part_of(one.node, outcome, plan);
    std::ranges::sort(part);
    return !gone(one) && is_majority(part, voters);
  });
}

// The first start needs all nodes and edges, and some runs need them to the end.
bool can_continue(const SimOutcome& outcome, const FaultPlan& plan, const SimReference& reference,
                  const Settings& settings) {
  const bool cut = std::ranges::any_of(plan.faults, &Fault::lasts_forever);
  if (reference.needs_all_nodes)
    return !cut && !plan.contains(Fault::Kind::lie) && std::ranges::none_of(outcome.nodes, gone);
  const auto began = [](const SimEnding& end) { return !end.views.empty(); };
  return enough_alive(outcome, plan, settings.membership.min_nodes) &&
         (!cut || std::ranges::all_of(outcome.nodes, began));
}

// Also if the nodes with a model are gone, and the others started again without one.
bool no_view_began(const SimOutcome& outcome) {
  return std::all_of(outcome.nodes.begin(), outcome.nodes.end(),
                     [](const SimEnding& end) { return gone(end) || end.views.empty(); });
}

// Whether others finished the run in a view without this node.
bool left_behind(const SimEnding& end, const SimOutcome& outcome, const SimReference& reference) {
  return std::any_of(outcome.nodes.begin(), outcome.nodes.end(), [&](const SimEnding& other) {
    const bool has_ended =
        reference.allows(other.code) || other.result.status == RunStatus::incomplete;
    if (!has_ended || other.views.empty()) return false;
    const auto& members = other.views.back().members;
    return end.views.empty() || !std::binary_search(members.begin(), members.end(), end.node) ||
           end.views.back().id != other.views.back().id;
  });
}

// Then lockstep cannot repeat what the nodes compute.
bool timing_decides(const Config& config) {
  const SynchronySettings& synchrony = config.shared.synchrony;
  return synchrony.late_gradients() || synchrony.parcels() || synchrony.balances_rows() ||
         config.shared.algorithm.adapts_local_steps || mixes_in_place(config);
}

// The optimizer L-BFGS has no line search, so no step size is known to be safe here.
bool may_diverge(const Settings& settings) {
  return settings.optimizer.kind == "lbfgs" &&
         (settings.synchrony.late_gradients() || settings.algorithm.participation < 1);
}

class Judge {
 public:
  Judge(const SimOutcome& outcome, const FaultPlan& plan, const SimReference& reference,
        const Config& config, SimVerdict& verdict)
      : verdict_(verdict),
        outcome_(outcome),
        plan_(plan),
        reference_(reference),
        grace_s_(config.local.grace),
        may_lose_(plan.may_lose_nodes(config.local.grace)),
        node_left_(plan.contains(Fault::Kind::leave)),
        all_froze_(plan.contains(Fault::Kind::freeze_all)),
        timing_decides_(timing_decides(config)),
        in_place_(mixes_in_place(config)),
        parcels_(config.shared.synchrony.parcels()),
        balances_(config.shared.synchrony.balances_rows()),
        may_diverge_(may_diverge(config.shared)),
        needs_all_rows_(config.shared.membership.needs_all_rows()),
        enough_(can_continue(outcome, plan, reference, config.shared)),
        lacks_votes_(in_place_ && config.shared.membership.min_nodes == 0 &&
                     !enough_voters(outcome, plan)) {}

  // The violation of this node, or an empty text.
  std::string violation_of(const SimEnding& end, std::size_t i) const {
    const bool lost = end.code == exit_code(ExitCode::lost);
    if ((end.code == SimEnding::kKilled && may_lose_) || end.code == SimEnding::kGrown) return {};
    if (plan_.misconfigured) {
      // Without an answer from the others, a node names the missing node and not the key.
      const bool named = end.code == exit_code(ExitCode::usage) ? mentions(end, "shared.seed")
                                                                : mentions(end, "start_limit");
      if (named) return lose("one configuration differs");
      // All other nodes may be frozen when this node starts. Then it ends before they notice.
      return (may_lose_ || all_froze_) && (lost || reference_.allows(end.code))
                 ? exempt("misconfigured: another fault has hidden the difference")
                 : "misconfigured: " + describe(end);
    }
    if (may_diverge_ && end.code == exit_code(ExitCode::failed) && mentions(end, "diverged"))
      return exempt("ends: L-BFGS has diverged with steps that are late or left out");
    if (!may_lose_) return violation_without_losses(end, i);
    const bool lacks_rows =
        needs_all_rows_ && !end.views.empty() &&
        end.views.back().members.size() + outcome_.removed.has_value() < end.configured;
    if (lacks_rows && end.result.status == RunStatus::incomplete) return {};
    if (lacks_rows && end.result.status == RunStatus::converged && !outcome_.removed)
      return "rows: " + describe(end) + " without those of some nodes";
    if (reference_.allows(end.code) || end.result.status == RunStatus::left) return {};
    // The node was asked to leave while it waited for others. Before the start, all end with it.
    if (lost && node_left_ && mentions(end, "stopped by a signal"))
      return lose("a node was asked to leave during a wait");
    if (lost && mentions(end, "has removed node " + std::to_string(end.node))) return {};
    const bool says_why = lost && (mentions(end, "node") || mentions(end, "link") ||
                                   mentions(end, "the run has ended"));
    if (says_why && !enough_) return lose("too few nodes or links are left");
    if (says_why && left_behind(end, outcome_, reference_))
      return lose("the others have finished without it");
    if (says_why && no_view_began(outcome_))  // the first start needs all nodes
      return std::ranges::any_of(outcome_.nodes, gone)
                 ? lose("a node is gone before the first view")
                 : exempt("survivors: all nodes are there, but the start has failed");
    if (says_why && missed_the_end(end))
      return exempt("survivors: the others ended while a member was cut off");
    if (says_why && lacks_votes_)
      return exempt("survivors: a node that had left was missing for the majority");
    return "survivors: " + describe(end);
  }

  void judge_frames(std::vector<std::string>& violations) const {
    const auto& network = outcome_.network;
    if (network.most_queued > kMostQueued)
      violations.push_back("credit: " + std::to_string(network.most_queued) +
                           " frames in one direction of a connection");
    if (network.damaged > 0 || network.duplicated > 0) return;
    if (outcome_.wire.over_credit > 0)
      violations.push_back("credit: " + std::to_string(outcome_.wire.over_credit) +
                           " frames sent beyond it");
    for (const SimEnding& end : outcome_.nodes)
      for (const auto& [reason, count] : end.drops)
        if ((reason.starts_with("a session ended") || reason.starts_with("a frame refused")) &&
            !(may_lose_ && reason == "a session ended: silent"))
          violations.push_back("frames: node " + std::to_string(end.node) + ": " + reason);
  }

 private:
  std::string exempt(const char* exemption) const {
    verdict_.exemptions.emplace(exemption);
    return {};
  }

  std::string lose(const char* cause) const {
    verdict_.losses.emplace(cause);
    return {};
  }

  // Others finished the run while this node was frozen or cut off for long.
  bool missed_the_end(const SimEnding& end) const {
    for (const Fault& f : plan_.faults) {
      const double for_s = f.kind == Fault::Kind::lie ? grace_s_ : f.for_s;  // it is kept out
      const bool other_node = f.kind == Fault::Kind::freeze && f.node != end.node;
      if (other_node || f.kind == Fault::Kind::freeze_all || for_s <= grace_s_ / 2) continue;
      for (const SimEnding& other : outcome_.nodes)
        if (reference_.allows(other.code) && !gone(other) && f.at_s < other.at_s &&
            other.at_s < f.at_s + for_s + 2 * grace_s_)
          return true;
    }
    return false;
  }

  // No node may be declared dead, but all may have been killed at once and started again.
  std::string violation_without_losses(const SimEnding& end, std::size_t i) const {
    if (end.start > 0 && outcome_.after_outage) {
      const SimOutcome::Disks& disks = *outcome_.after_outage;
      const bool may_differ = std::ranges::any_of(plan_.faults, [](const Fault& f) {
        return f.kind == Fault::Kind::spoil || f.kind == Fault::Kind::old_disk ||
               f.kind == Fault::Kind::new_disk || f.kind == Fault::Kind::change_graph;
      });
      if (disks.no_common && !in_place_ && !parcels_ && !balances_ && !may_differ)
        return "checkpoints: every node has some, but there is no common one";
      const bool finished_without_it =
          std::any_of(outcome_.nodes.begin(), outcome_.nodes.end(), [&](const SimEnding& other) {
            return reference_.allows(other.code) && other.start < end.start;
          });
      const bool lost = end.code == exit_code(ExitCode::lost);
      if (lost && disks.diverged && mentions(end, "resume = "))
        return lose("no common checkpoint for an exact restart");
      const auto had_refused = [&](const SimEnding& other) {
        return other.at_s < end.started_s && mentions(other, "resume = ");
      };
      if (lost && mentions(end, "missing") && std::ranges::any_of(outcome_.nodes, had_refused))
        return exempt("bits: some nodes had refused to resume before the outage");
      // A node that has finished does not start again. A majority may continue without it.
      const bool fewer = !end.views.empty() && end.views[0].members.size() < outcome_.nodes.size();
      if (finished_without_it && (lost || (fewer && reference_.allows(end.code))))
        return exempt("bits: some nodes had finished before the outage");
      const bool before_the_outage = std::ranges::any_of(
          outcome_.nodes, [&](const SimEnding& other) { return other.start > end.start; });
      if (disks.common && !before_the_outage && !in_place_ &&
          (end.views.empty() || !end.views[0].resumed || end.views[0].step != disks.common->step))
        return "checkpoints: not resumed at step " + std::to_string(disks.common->step) + ": " +
               describe(end);
      if (disks.diverged && reference_.allows(end.code)) return {};
    }
    // The reference does not know at which step the graph changed; judge_views repeats the change.
    if (plan_.contains(Fault::Kind::change_graph) && reference_.allows(end.code)) return {};
    // The reference waits for all results; judge_views repeats late gradients.
    if (timing_decides_ && reference_.allows(end.code)) return {};
    return end.code == reference_.code && end.result.steps == reference_.steps &&
                   end.model == reference_.models[i]
               ? std::string()
               : "bits: " + describe(end);
  }

  SimVerdict& verdict_;
  const SimOutcome& outcome_;
  const FaultPlan& plan_;
  const SimReference& reference_;
  const double grace_s_;
  const bool may_lose_, node_left_, all_froze_, timing_decides_, in_place_, parcels_, balances_,
      may_diverge_, needs_all_rows_, enough_, lacks_votes_;
};

// needed: the nodes with lower ids take part from the start.
void judge_members(const SimOutcome& outcome, const MembershipSettings& settings,
                   std::size_t needed, SimVerdict& verdict) {
  const std::size_t fewest =
      std::min<std::size_t>(settings.min_nodes, outcome.nodes.size() - outcome.removed.has_value());
  for (const auto* endings : {&outcome.earlier, &outcome.nodes})
    for (const SimEnding& end : *endings)
      for (const SimView& view : end.views) {
        const auto& members = view.members;
        const auto present = std::ranges::count_if(members, [&](NodeId i) { return i < needed; });
        const bool has_needed =
            static_cast<std::size_t>(present) + outcome.removed.has_value() == needed;
        if (members.size() < fewest || (settings.on_death == "wait" && !has_needed))
          verdict.violations.push_back("members: node " + std::to_string(end.node) +
                                       " ran with only " + std::to_string(members.size()));
      }
}

}  // namespace

SimVerdict judge(const SimOutcome& outcome, const FaultPlan& plan, const SimReference& reference,
                 const Config& config, const ObjectivesOf& objectives_of) {
  SimVerdict verdict;
  const Judge judge(outcome, plan, reference, config, verdict);
  if (!outcome.stuck.empty()) verdict.violations.push_back("ends: " + outcome.stuck);
  const auto unless_one_lies = [&](auto rules) {
    verdict.excuse_if(plan.contains(Fault::Kind::lie), "a member has lied", rules);
  };

  // Safety. No run waits for a new node.
  const Fault* const join = plan.first_of(Fault::Kind::join);
  judge.judge_frames(verdict.violations);
  if (!outcome.removed && (!join || join->node == outcome.nodes.size()))
    unless_one_lies([&] { judge_start(outcome, plan, config, verdict); });
  judge_members(outcome, config.shared.membership, join ? join->node : outcome.nodes.size(),
                verdict);
  judge_history(outcome, verdict);
  unless_one_lies([&] { judge_steps(outcome, config, verdict); });
  judge_restarts(outcome, config, verdict);
  judge_suspicions(outcome, plan, config, verdict);
  judge_views(outcome, config, reference, objectives_of, verdict);
  if (mixes_in_place(config)) judge_mixes(outcome, config, verdict);
  if (!outcome.stuck.empty()) return verdict;

  // Progress. With rows of its own, the others may wait for a lost node.
  const bool spares_one = !reference.needs_all_nodes && config.local.data.empty() &&
                          config.shared.membership.min_nodes < outcome.nodes.size();
  judge_deadlines(outcome, plan, config, verdict);
  unless_one_lies([&] { judge_pace(outcome, plan, config, spares_one, verdict); });
  for (std::size_t i = 0; i < outcome.nodes.size(); ++i)
    if (std::string violation = judge.violation_of(outcome.nodes[i], i); !violation.empty())
      verdict.violations.push_back(std::move(violation));
  verdict.has_result = std::ranges::any_of(outcome.nodes, [&](const SimEnding& end) {
    return end.code == SimEnding::kGrown || (!gone(end) && reference.allows(end.code));
  });
  return verdict;
}

}  // namespace starling::simulation
