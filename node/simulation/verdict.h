#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "consensus/objectives/objective.h"
#include "node/simulation/excuses.h"
#include "node/simulation/sim_cluster.h"

namespace starling::simulation {

// The result of an undisturbed run in lockstep.
struct SimReference {
  std::vector<std::vector<std::byte>> models;  // of each node
  int code = 0;
  std::uint64_t steps = 0;
  bool needs_all_nodes = false;    // the run waits for a lost node
  bool may_miss_target = false;    // with other members, because of bias, noise or a tight budget
  std::vector<Objective*> shards;  // f_i over the rows that the configuration gives each node
  std::vector<double> weights;     // of these in the global objective

  // Whether a node may end with this code after others were lost. The bias of an algorithm may keep
  // all nodes from a target that fewer nodes reach: two nodes compute the exact mean.
  bool allows(int other) const {
    return other == code || other == 0 || (other == exit_code(ExitCode::budget) && may_miss_target);
  }
};

inline Graces graces_of(const Config& config) {
  return {config.local.grace, std::max(config.local.silence_limit, config.local.grace)};
}

// The objectives of the members of a view, by rank.
using ObjectivesOf = std::function<std::vector<Objective*>(const SimView& view)>;

struct SimVerdict : Excuses {
  std::vector<std::string> violations = {};  // one sentence each
  std::uint64_t compared = 0;                // nodes whose models were compared with lockstep

  // Applies some rules. If `holds`, all that they find counts as this exemption.
  template <class Rules>
  void excuse_if(bool holds, const char* exemption, Rules rules) {
    const std::size_t before = violations.size();
    rules();
    if (!holds || violations.size() == before) return;
    violations.resize(before);
    exemptions.emplace(exemption);
  }
};

// Checks a simulated run. The rules of safety hold at any time, also in a run that is stuck.
// Progress is due when the faults are over, within seconds_to_heal().
//
//   ends           every node ends. It ends as in the reference, or its message says why not.
//   bits           if no node may be declared dead, every model has the bytes of the reference,
//                  also after all nodes were killed at once, unless their checkpoints had no step
//                  in common.
//   checkpoints    after such an outage, all nodes continue from their newest common checkpoint. If
//                  every node has checkpoints, there is a common one.
//   start          the first view has all nodes, unless min_nodes is set, or one is lost after
//                  all have started.
//   members        no view is smaller than min_nodes, or lacks a node for which the run must wait.
//   survivors      if nodes may be declared dead, all live nodes still reach the target. Only nodes
//                  that the others left behind, or that are too few, exit with code 4, and their
//                  message names a node or link. A program that has left counts for the majority
//                  only when a view has taken it back.
//   misconfigured  if one configuration differs, all nodes exit with code 2 and name the key.
//   frames         no session ends because of a bad frame, unless the network damaged frames.
//   credit         no node sends more frames than its credit allows.
//   deadline       nodes leave a view soon after the death of a member, and end soon after SIGTERM.
//   progress       after the faults, the last view begins in time, with all nodes that can join.
//   transfer       a node joins with a model that a neighbor had.
//   restart        a run continues at most one checkpoint interval behind the best disk of its
//                  members. No node begins with an older model, or with none. A better
//                  checkpoint that a running majority ignores is kept; blank disks have no vote.
//                  So is one that does not fit, because the others have scaled their rows anew.
//   steps          the step of a process never goes back, except by a few automatic strides.
//   standstill     one node that dies or freezes again and again hardly stops the others.
//   waits          a node that stands still for long says so.
//   farewell       in a calm run, all nodes end soon after the last step.
//   alive          no healthy node counts as dead or is kept out, however long it computes.
//   switches       one order of the requests explains the graphs of all nodes, and each request
//                  ends in time: it is made, replaced or refused.
//
// and these rules for views:
//
//   agreement      equal view ids have equal members, step, weights and run parameters.
//   parts          any two views share a member, so no two parts ran on their own. With min_nodes,
//                  users allow that.
//   rounds         lockstep repeats the last view from the models or checkpoints with which it
//                  began, and gets the same bytes. So no value of another view or round was mixed.
//   optimum        after convergence, the gradient norm of the members' objective is below the
//                  target. This rule uses neither the weights of the run nor rows that have moved.
//   sums           with parcels, no weight and no share of a gradient is lost or counted twice.
//
// Nodes that mix in place have this rule instead of `bits`, `checkpoints` and `rounds`:
//
//   mixes          members that finish have one model. Each result of a ProbeProgram is a linear
//                  mix, with equal bits for an exact mean. The last mean has all changes; after
//                  a new view, at least half of those of each node that has always been a member.
//
// If gradients or neighbors may be late, `bits` does not apply, and `rounds` follows the events.
SimVerdict judge(const SimOutcome& outcome, const FaultPlan& plan, const SimReference& reference,
                 const Config& config, const ObjectivesOf& objectives_of);

// The endings of a run with the fault `join` or `remove` that had the first address book, or the
// later one. A node that never had it counts as killed. Each of the two clusters must pass judge().
SimOutcome stage_of(const SimOutcome& outcome, const Fault& change, bool later);

// Checks the step from the first cluster to the later one, which never begins while the first runs.
// A removed node may still wait in its last view, if it makes no step and fails in time.
//
//   growth         members continue from their step and their x. Unless a node may be declared
//                  dead, none follows the book before all have it, all follow and finish, and each
//                  new node joins, if the run lasts long enough. A node may fail only as the
//                  reference of its cluster does.
void judge_growth(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                  const SimReference& first, const SimReference& later, SimVerdict& verdict);

// The longest time from the end of the last fault to the last view.
double seconds_to_heal(const FaultPlan& plan, const Config& config);

// Parts of judge(), which add to a verdict (the files *_rules.cc).
void judge_mixes(const SimOutcome& outcome, const Config& config, SimVerdict& verdict);
void judge_steps(const SimOutcome& outcome, const Config& config, SimVerdict& verdict);
void judge_pace(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                bool spares_one, SimVerdict& verdict);
void judge_restarts(const SimOutcome& outcome, const Config& config, SimVerdict& verdict);
void judge_suspicions(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                      SimVerdict& verdict);
void judge_start(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                 SimVerdict& verdict);
void judge_history(const SimOutcome& outcome, SimVerdict& verdict);
void judge_deadlines(const SimOutcome& outcome, const FaultPlan& plan, const Config& config,
                     SimVerdict& verdict);
void judge_views(const SimOutcome& outcome, const Config& config, const SimReference& reference,
                 const ObjectivesOf& objectives_of, SimVerdict& verdict);

}  // namespace starling::simulation
