// What a node waits for before a view starts, for how long, and what it reports.

#include <csignal>
#include <tuple>

#include "consensus/execution/requirements.h"
#include "consensus/execution/run_status.h"
#include "node/cli/error.h"
#include "node/cluster/membership.h"

namespace starling::cluster {

namespace {

void append(std::string& edges, const Edge& edge) {
  edges += (edges.empty() ? "" : ", ") + std::to_string(edge.u) + "-" + std::to_string(edge.v);
}

constexpr double kAnswerLimit = 5, kGrowthLimit = 60, kShortWait = 60,
                 kLeastExcuse = 600;                         // seconds
constexpr Instant kTimeToRejoin = std::chrono::seconds(10);  // after the last refusal

std::string claim(const DoneBody& done) {
  return "it says that the run has ended (" + done.status + " at step " +
         std::to_string(done.step) + "), but this node cannot confirm that";
}

}  // namespace

std::string Membership::list(const std::vector<NodeId>& nodes) {
  std::string text = nodes.size() == 1 ? "node " : "nodes ";
  for (std::size_t i = 0; i < nodes.size(); ++i) text += (i ? ", " : "") + std::to_string(nodes[i]);
  return text;
}

std::string Membership::in_words(double seconds) {
  constexpr long kDay = 86400;
  const auto whole = static_cast<long>(seconds);
  return whole >= 2 * kDay ? std::to_string(whole / kDay) + " days" : std::to_string(whole) + " s";
}

// --- conditions for a view

bool Membership::is_whole(const View& view) const {
  return !is_open() && has_all(view) && state_.complete();
}

// A robust rule needs the promised number of neighbors at each node.
bool Membership::needs_whole_graph() const {
  return needs_all_links(schedule_.get()) ||
         !way_of(options_.settings).allows(Feature::smaller_views);
}

// The known optimum is that of all nodes.
bool Membership::needs_all_nodes() const {
  return options_.settings.membership.on_death == "wait" || needs_whole_graph() ||
         options_.settings.stop.relative_error > 0;
}

// Requires  needs_all_nodes(). A running cluster does not wait for a new node before it has joined.
// A founder counts even without a record: it may have died before it sent one.
bool Membership::lacks_needed_node(const View& view) const {
  const bool all = needs_whole_graph() || options_.settings.stop.relative_error > 0 || !has_model_;
  for (const NodeId i : missing_in(view))
    if (all || state_.prepared(i)) return true;
  return lacks_founder(view.members) || !large_enough(view);
}

bool Membership::lacks_nodes(const View& view) const {
  if (is_paused_) return true;
  if (!needs_all_nodes()) return !large_enough(view);
  return lacks_needed_node(view) || (needs_all_links(schedule_.get()) && !state_.complete());
}

bool Membership::knows_of_a_run() const {
  for (NodeId i = 0; i < num_nodes_; ++i)
    if (state_.prepared(i) && state_.prepared(i)->has_model) return true;
  return false;
}

// Whether this node has not begun, and cannot begin without all others.
bool Membership::start_needs_all() const {
  if (is_open() || started_id_ != 0 || has_model_ || options_.settings.membership.min_nodes > 0)
    return false;
  return !knows_of_a_run() || needs_all_nodes();
}

bool Membership::has_begun(const View& view) const {
  return std::any_of(view.members.begin(), view.members.end(),
                     [&](NodeId i) { return state_.prepared(i) && state_.prepared(i)->has_model; });
}

// The first start waits for all nodes, and for all edges that can work.
// Only min_nodes, or checkpoints of an earlier start, allow a smaller view (check_deadlines). One
// node alone cannot decide that start_limit is over: this node must have waited half as long.
// Once all have been there, a lost node may have begun, so it counts like any death in a run.
// A node that has started again since then learns this from the records of the others.
bool Membership::may_prepare(const View& view) const {
  if (is_paused_) return false;
  // New nodes do not know the founders, so they must not get a record that lets them begin.
  if (awaits_founders() || (started_id_ == 0 && needs_all_nodes() && lacks_founder(view.members)))
    return false;
  const auto& membership = options_.settings.membership;
  const double waited = std::chrono::duration<double>(transport_.now() - waits_since_).count();
  const bool smaller = (membership.min_nodes > 0 || membership.checkpoint_every > 0) &&
                       state_.start_overdue() && waited > options_.start_limit_s / 2;
  const bool all_have_met =
      has_met_all_ || (!state_.start_overdue() && std::ranges::any_of(view.members, [&](NodeId i) {
        return state_.prepared(i) && state_.prepared(i)->view == view.id;
      }));
  return is_open() || has_model_ || has_begun(view) || smaller ||
         (all_have_met && !has_all(view)) || has_first_graph(view);
}

bool Membership::may_start(const View& view, const std::vector<Prepared>& records) const {
  if (needs_whole_graph() && !is_whole(view)) return false;
  if (is_open() || has_all(view)) return true;
  if (needs_all_nodes() ? lacks_needed_node(view) : !large_enough(view)) return false;
  if (awaits_cut_off_nodes(view)) return false;
  std::uint64_t step = 0;
  for (const Prepared& record : records) step = std::max(step, record.step);
  return !awaits_restart(view, step);
}

bool Membership::can_spare(NodeId member) const {
  std::vector<NodeId> rest = view_.members;
  if (rest.empty() || needs_all_nodes()) return false;
  std::erase(rest, view_.holds(member) ? member : NodeId{rest[0]});
  return options_.settings.membership.min_nodes > 0 ? has_majority(rest)
                                                    : is_majority(rest, state_.listed());
}

bool Membership::awaits_restart(const View& view, std::uint64_t step) const {
  return std::any_of(options_.awaited.begin(), options_.awaited.end(), [&](const auto& awaited) {
    return step >= awaited.step && !view.holds(awaited.node) && !gave_up_restarts_;
  });
}

// --- waiting

// Records wait behind the vectors of the last view, a guest fetches x, and a member finishes its
// gradient. A member may lie about these, so they excuse no more than it could stall in a view.
double Membership::idle_seconds(Instant since) const {
  using Seconds = std::chrono::duration<double>;
  const double stall = options_.mixes_in_place ? kLeastExcuse : options_.stall_limit_s;
  double excused = std::max(Seconds(network_.moved_at() - since).count(), 0.0);
  if (stall > 0) excused = std::min(excused, std::max(stall, kLeastExcuse));
  return Seconds(transport_.now() - since).count() - excused;
}

bool Membership::has_waited_for_answers() const {
  return idle_seconds(prepared_at_) >= options_.grace_s + kAnswerLimit;
}

// Between two views: a neighbor that has ended the run takes no part in the next one. If every
// neighbor has ended, this node may have missed the request to stop. Then nobody offers it a repair
// edge either.
void Membership::judge_endings(const LocalState& local) {
  const bool all_ended = local.has_model && network_.all_ended();
  const double waited = std::chrono::duration<double>(transport_.now() - waits_since_).count();
  const bool alone = all_ended && waited > (num_nodes_ + 2) * options_.grace_s;
  for (const auto& [node, done] : network_.endings()) {
    const bool joins = !local.may_have_ended;
    const bool believed =
        joins ? all_ended
              : local.may_have_ended(done) ||
                    (alone && done.status != execution::to_string(execution::RunStatus::converged));
    if (believed) throw NeighborDone{node, done};
    if (!all_ended && (!joins || !local.has_model)) network_.expel(node, claim(done));
  }
}

// Everybody waits for the record of each member. A member that does not send one must not stop the
// others.
void Membership::expel_undecided(const View& view) {
  if (!has_waited_for_answers()) return;
  const auto prepared = [&](NodeId i) {
    return state_.prepared(i) && state_.prepared(i)->view == view.id;
  };
  const auto agrees = [&](NodeId i) { return this->agrees(i, view); };
  if (2 * std::ranges::count_if(view.members, agrees) > view.size()) {
    for (const NodeId i : view.members)
      if (!agrees(i)) network_.expel(i, "it does not agree on the start of a view");
  } else if (options_.own_rows && 2 * std::ranges::count_if(view.members, prepared) > view.size()) {
    throw LostError(
        "another part of the cluster started by itself, with another scaling of the data; start "
        "this node again to join it");
  }
}

void Membership::expect_frame(NodeId neighbor, const MayHaveEnded& may_have_ended) {
  // A node that follows a later book leaves in the middle of a round.
  has_lost_edge_ |= state_.edge(state_.edge_index(options_.self, neighbor)).cause == Cause::left &&
                    !network_.in_session(neighbor);
  for (const auto& [node, done] : network_.endings()) {
    if (node != neighbor) continue;
    if (may_have_ended(done)) throw NeighborDone{node, done};
    network_.expel(node, claim(done));
  }
}

// Logs the missing nodes after a second, and again when they change.
void Membership::report_waiting(const LocalState& local, const View& view) {
  const bool waits =
      !local.has_model || needs_all_nodes() || !large_enough(view) || awaits_founders();
  if (transport_.now() - waits_since_ < std::chrono::seconds(1)) return;
  const double limit = local.has_model ? options_.hold_limit_s : options_.start_limit_s;
  warn_of_long_wait(view, limit);
  if (!waits) return;
  const std::vector<NodeId> missing = missing_in(view);
  if (std::exchange(reported_missing_, missing) == missing) return;
  const bool is_news = local.has_model && limit > kShortWait && !missing.empty();
  (is_news ? options_.warn : options_.log)(
      missing.empty() ? "all nodes are present"
                      : "waiting for " + list(missing) + " (at most " + in_words(limit) + ")");
}

// A file for stderr receives only warnings and errors. A short wait soon ends with the error that
// names a refusal, but sites may wait for days.
void Membership::warn_of_long_wait(const View& view, double limit_s) {
  if (transport_.now() - waits_since_ > kNotableWait && !std::exchange(reported_long_wait_, true)) {
    std::string text =
        (has_model_ ? "the run stands still: " : "no start yet: ") + describe_missing(view);
    if (has_model_ && !has_all(view) && !lacks_nodes(view)) text += describe_undecided(view);
    options_.warn(text);
    options_.on_long_wait(text);
  }
  if (limit_s <= kShortWait || is_paused_) return;
  for (const NodeId j : state_.graph().neighbors(options_.self)) {
    const Reason error = network_.last_error(j);
    const bool differs = error.is_mismatch() && !has_model_;
    if (!view.holds(j) && (differs || error.is_temporary()) &&
        reported_mismatches_.insert(j).second)
      options_.warn(error.text +
                    (differs ? "; waiting for a node with the same configuration" : ""));
  }
}

// Without a view, no vector carries a request to stop. So those who wait heed the signed one. It
// stays in the state when its node has ended, so it counts only when it is new.
void Membership::check_requests_to_stop(const LocalState& local, const View& view) {
  std::optional<NodeId> asking;
  for (const NodeId i : view_.members)
    if (i == options_.self || !state_.wishes(i).stop)
      stoppers_.erase(i);
    else if (stoppers_.insert(i).second && lacks_nodes(view))
      asking = i;
  if (asking && options_.signal() == 0) {
    network_.flush();
    throw LostError("stopped by a signal or command at node " + std::to_string(*asking) +
                    " while the run was waiting");
  }
  const int signal = options_.signal();
  if (signal == 0) return;
  if (!local.has_model) throw LostError("stopped by a signal or command before the start");
  // A view that starts soon can still handle the signal.
  if (transport_.now() - waits_since_ < std::chrono::duration<double>(2 * options_.grace_s)) return;
  if (signal != SIGTERM && signal != SIGKILL) {
    sign_stop();
    network_.flush();
  }
  throw LostError("stopped by a signal or command while waiting: " + describe_missing(view));
}

void Membership::check_deadlines(const LocalState& local, const View& view) {
  const double waited = std::chrono::duration<double>(transport_.now() - waits_since_).count();
  if (waited > options_.start_limit_s) gave_up_restarts_ = true;
  // The others are running, and will let this node in again.
  if (kept_out_at_ && transport_.now() - *kept_out_at_ < kTimeToRejoin && waited < kLeastExcuse)
    return;
  if (!local.has_model) {
    if (waited <= options_.start_limit_s) return;
    // A donor answers between two steps.
    if (!options_.mixes_in_place && !network_.donors().empty() &&
        (options_.stall_limit_s == 0 || waited <= options_.stall_limit_s))
      return;
    const bool large = !needs_all_nodes() && large_enough(view);
    const bool smaller = options_.settings.membership.min_nodes > 0 || !local.snapshots.empty() ||
                         state_.start_overdue();
    // A node that has lost its checkpoints must not end the run that others continue.
    if (large && !smaller && waited <= options_.start_limit_s + options_.grace_s) return;
    // A missing node may have been the only path between the others. They need repair edges.
    const bool repairing =
        smaller && waited <= options_.start_limit_s + (num_nodes_ + 2) * options_.grace_s;
    const bool too_late = !large || waited > 2 * options_.start_limit_s;
    if (!smaller || (too_late && !repairing)) give_up_start(view, large && !smaller);
    starts_late_ = true;
    if (state_.merge_start_overdue(true)) network_.broadcast_state();
    return;
  }
  if (options_.grown && started_id_ == 0 && waited < kGrowthLimit) return;
  // If no node is missing yet, give the other ends time to report whether a node or an edge failed.
  const double settling = view.size() < view_.size() ? 0 : options_.grace_s / 2;
  const double limit = awaits_restart(view, local.step)
                           ? std::max(options_.start_limit_s, options_.hold_limit_s)
                           : options_.hold_limit_s;
  const bool nodes_missing = lacks_nodes(view);
  // With enough nodes, members agree within moments. A longer wait is an error, too.
  const double agreement = nodes_missing ? 0 : 2 * options_.grace_s + 10;
  if (idle_seconds(waits_since_) > limit + settling + agreement)
    throw WithReason<LostError>(describe_lost(view));
}

// A neighbor that fails before the first view ends the start. If it had begun that view, others may
// have begun it too, and then their next records take this node along.
void Membership::check_failures_at_start(const NetworkUpdate& update) {
  if (!start_needs_all()) return;
  if (update.failed_in_run && !failure_in_run_)
    failure_in_run_.emplace(*update.failed_in_run, transport_.now());
  std::optional<StartFailure> end = update.gave_up;
  if (!end && failure_in_run_ && !knows_of_a_run() &&
      idle_seconds(failure_in_run_->second) > options_.grace_s)
    end = failure_in_run_->first;
  if (!end) return;
  if (end->exit_code == ExitCode::usage) throw WithReason<ConfigError>(end->reason);
  throw WithReason<LostError>(end->reason);
}

// The first node that gives up tells the others why, so all with its limit report the same.
void Membership::give_up_start(const View& view, bool large_enough) const {
  const std::string limit =
      "start_limit = " + std::to_string(static_cast<int>(options_.start_limit_s)) +
      " s has passed: ";
  std::optional<std::string> told;
  for (std::size_t e = 0; e < state_.edges().size(); ++e) {
    const Reason& reason = state_.edge(e).reason;
    if (reason.is_mismatch()) throw WithReason<ConfigError>(reason);
    // This comparison only chooses the words of the message.
    if (!told && reason.code == ReasonCode::start_limit && reason.text.starts_with(limit))
      told = reason.text;
  }
  const std::string own =
      limit + describe_missing(view) +
      (large_enough ? "; to start with fewer nodes, set shared.membership.min_nodes" : "");
  throw WithReason<LostError>({told.value_or(own), ReasonCode::start_limit});
}

std::string Membership::describe_missing(const View& view) const {
  if (const Reason* const later = network_.later_book()) return later->text;
  const std::vector<NodeId> missing = missing_in(view);
  if (missing.empty()) return "not every node has agreed on the start" + describe_undecided(view);
  std::string text = list(missing) + (missing.size() == 1 ? " is missing" : " are missing");
  for (NodeId j : state_.graph().neighbors(options_.self))
    if (!view.holds(j) && !network_.last_error(j).text.empty() &&
        (view.size() == 1 || !state_.is_repair_edge(options_.self, j)))
      text += "; last error from node " + std::to_string(j) + ": " + network_.last_error(j).text;
  return text;
}

// Enough nodes are present. Names the edges that are down, or else the nodes that have not agreed.
std::string Membership::describe_undecided(const View& view) const {
  std::string edges;
  for (std::size_t e = 0; e < state_.edges().size(); ++e)
    if (const Edge& edge = state_.edges()[e];
        !state_.edge(e).up() && !state_.is_repair_edge(edge.u, edge.v) && has_all(view))
      append(edges, edge);
  if (!edges.empty()) return "; no connection on edge " + edges;
  std::vector<NodeId> undecided;
  for (const NodeId i : view.members)
    if (!state_.prepared(i) || state_.prepared(i)->view != view.id) undecided.push_back(i);
  return undecided.empty() ? "" : "; no answer from " + list(undecided);
}

std::string Membership::describe_checkpoints(const View& view,
                                             const std::vector<Prepared>& records) const {
  if (!has_all(view)) return describe_missing(view);
  std::string text = "no checkpoint is common to all nodes:";
  for (const NodeId i : view.members) {
    const auto& snapshots = records[view.rank(i)].snapshots;
    text += (i == view.members[0] ? " node " : ", node ") + std::to_string(i);
    text += snapshots.empty() ? " has none" : " has";
    for (const HeldSnapshot& snapshot : snapshots)
      text +=
          " " + std::to_string(snapshot.step) + (snapshot.view == kModelOnly ? " (only x)" : "");
  }
  return text;
}

// Compares the last view that ran with the current one.
Reason Membership::describe_lost(const View& view) const {
  if (view_.size() == 0 || is_paused_) return {describe_missing(view)};
  const auto was_used = [&](NodeId u, NodeId v) {
    return state_.required().adjacent(u, v) && state_.edge(state_.edge_index(u, v)).counter > 1 &&
           !state_.is_repair_edge(u, v);
  };
  // Nodes next to our component are lost. Nodes behind them may still be alive.
  std::vector<NodeId> lost, behind;
  for (const NodeId i : view_.members) {
    if (view.holds(i)) continue;
    const auto neighbors = state_.required().neighbors(i);
    const bool adjacent = std::any_of(neighbors.begin(), neighbors.end(),
                                      [&](NodeId j) { return view.holds(j) && was_used(i, j); });
    (adjacent ? lost : behind).push_back(i);
  }
  // The last edge that went down has the cause. Earlier failures may have been repaired.
  const EdgeState* last = nullptr;
  std::string edges;
  for (std::size_t e = 0; e < state_.edges().size(); ++e) {
    const auto [u, v] = state_.edges()[e];
    const EdgeState& state = state_.edge(e);
    if (state.up() || !was_used(u, v)) continue;
    if (state.cause == Cause::lost) return state.reason;  // another node has ended for this reason
    append(edges, state_.edges()[e]);
    if (!lost.empty() && view.holds(u) == view.holds(v)) continue;
    if (!last || std::tie(state.step, state.cause) > std::tie(last->step, last->cause))
      last = &state;
  }
  std::string text = lost.empty() ? "lost the link " + edges : "lost " + list(lost);
  if (lost.empty() && edges.empty())
    text = "the members do not agree on a view" + describe_undecided(view);
  text += " at step " + std::to_string(step_);
  if (last)
    text +=
        ": " + (last->reason.text.empty() ? std::string(describe(last->cause)) : last->reason.text);
  if (!behind.empty()) text += " (so " + list(behind) + " cannot be reached)";
  return {text, lost.size() == 1 ? ReasonCode::lost_node : ReasonCode::other};
}

std::string Membership::describe_change(const View& before) const {
  std::vector<NodeId> lost, joined;
  for (const NodeId i : before.members)
    if (!view_.holds(i)) lost.push_back(i);
  for (const NodeId i : view_.members)
    if (!before.holds(i)) joined.push_back(i);
  std::string text =
      std::to_string(view_.size()) + " of " + std::to_string(state_.listed().size()) + " nodes";
  if (!lost.empty()) text += ", without " + list(lost);
  if (!joined.empty()) text += ", with " + list(joined) + " again";
  if (before.paces != view_.paces)
    text += view_.paces.empty() ? ", each with its own rows" : ", with rows divided by speed";
  else if (lost.empty() && joined.empty())
    text += ", with other edges";
  return text;
}

std::string Membership::describe_members() const {
  View all;
  all.members = state_.listed();
  return describe_change(all);
}

}  // namespace starling::cluster
