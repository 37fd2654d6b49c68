// From the records of all members to the start of their view: who brings which model
// (start_rule.h), and how the others get one.

#include <algorithm>
#include <utility>

#include "consensus/execution/derive_parameters.h"
#include "node/cli/error.h"
#include "node/cluster/membership.h"

namespace starling::cluster {

namespace {
// The neighbor that has just given its model is about to connect again.
constexpr Instant kRejoinLimit = std::chrono::seconds(10);
}  // namespace

bool Membership::majority_runs(const std::vector<Prepared>& records) const {
  if (is_open()) return std::ranges::any_of(records, &Prepared::has_model);
  const auto running =
      std::ranges::count_if(records, [](const Prepared& p) { return p.has_run && p.has_vote; });
  return 2 * static_cast<std::size_t>(running) > voters().size();
}

// Any majority has a member of the last view that ran. But if that member has lost its disk, the
// best model may be on a missing node. The run goes on, and that model still wins when it arrives.
void Membership::earn_vote(const View& view, const std::vector<Prepared>& records,
                           std::uint64_t step) {
  if (has_vote_) return;
  std::vector<NodeId> voting;
  for (NodeId rank = 0; rank < view.size(); ++rank)
    if (records[rank].has_vote) voting.push_back(view.members[rank]);
  earns_vote_ = is_open() || has_all(view) || is_majority(voting, voters());
  if (!earns_vote_ && started_id_ == 0 && step > 0)
    options_.warn("this node has no checkpoint, and " + list(missing_in(view)) +
                  " may have a better model than that of step " + std::to_string(step) +
                  "; it wins if it arrives");
}

StartRule Membership::rule_for(const std::vector<Prepared>& records) const {
  const Settings& s = options_.settings;
  const auto byzantine = static_cast<std::uint32_t>(s.mixing.max_byzantine_neighbors);
  return {records,
          {s.membership.checkpoint_every, num_nodes_, majority_runs(records), has_own_steps(),
           s.mixing.robust() ? byzantine : 0}};
}

// x has a meaning only with the scaling of its run. The scaling of the newest checkpoint wins, and
// that of a run that has begun wins over all (OwnRows::agreement_id).
void Membership::publish_stored_agreement() {
  const Checkpoints* const disk = options_.checkpoints.get();
  if (options_.own_rows && disk && !disk->held().empty() && !disk->agreement().empty())
    state_.merge_statement(num_nodes_, disk->held().back().step, disk->agreement());
}

bool Membership::checkpoints_fit_the_data() const {
  const std::string& stored = options_.checkpoints->agreement();
  return !options_.own_rows || stored.empty() || stored == options_.own_rows->agreement();
}

void Membership::describe_models(Prepared& record, const LocalState& local,
                                 const View& view) const {
  record.step = local.step;
  record.has_model = local.has_model;
  record.has_run = local.has_model && !local.is_guest;
  record.has_vote = has_vote_;
  if (local.snapshots.empty() || !checkpoints_fit_the_data()) return;
  record.snapshots = local.snapshots;
  const std::vector<NodeId> founders = options_.checkpoints->earlier_book();
  record.awaits_founders = !founders.empty() && !is_majority(view.members, founders) &&
                           options_.settings.membership.min_nodes == 0;
}

// Whether a better model than those of the members is known to be elsewhere.
bool Membership::awaits_model(const View& view, const std::vector<Prepared>& records) {
  if (is_open() || std::ranges::any_of(records, &Prepared::has_run)) return false;
  const StartRule rule = rule_for(records);
  bool has_checkpoint = false;
  for (NodeId rank = 0; rank < view.size(); ++rank) {
    const Prepared& record = records[rank];
    const bool is_recent =
        !record.snapshots.empty() && rule.is_recent(record.snapshots.back().step);
    has_checkpoint |= is_recent;
    if (!is_recent || record.has_model || !record.awaits_founders) continue;
    if (!std::exchange(reported_founders_, true))
      options_.warn(
          "no start yet: the checkpoints come from an earlier address book, and most of "
          "its nodes are not here, so they could still run; if they are gone for good, "
          "set shared.membership.min_nodes");
    return true;
  }
  if (has_all(view)) return false;
  const bool has_guests = std::ranges::any_of(records, &Prepared::has_model);
  // A guest of a program has only its state, and gets the model in the view.
  if (has_guests && options_.mixes_in_place && !has_checkpoint) return true;
  if (fetched_at_ && transport_.now() - *fetched_at_ < kRejoinLimit)
    return view.size() == 1 || options_.mixes_in_place;
  return !has_guests && !has_checkpoint && !state_.start_overdue() &&
         std::ranges::any_of(missing_in(view), [&](NodeId i) {
           return state_.prepared(i) && state_.prepared(i)->has_model;
         });
}

std::optional<HeldSnapshot> Membership::exact_checkpoint(const View& view,
                                                         const std::vector<Prepared>& records,
                                                         const StartRule& rule) const {
  const bool must_be_exact = options_.settings.membership.resume == "exact";
  const std::optional<HeldSnapshot> common = rule.common_checkpoint();
  if (common && is_whole(view) && (must_be_exact || rule.is_recent(common->step))) return common;
  if (must_be_exact && rule.step() > 0 && std::ranges::none_of(records, &Prepared::has_model))
    throw LostError("shared.membership.resume = \"exact\": " + describe_checkpoints(view, records));
  return std::nullopt;
}

// The model spreads from neighbor to neighbor, and no member begins the view before all have it. A
// program does this inside its view (view_sync.h).
bool Membership::all_have_models(std::unique_lock<std::mutex>& lock, const View& view,
                                 const std::vector<Prepared>& records, LocalState& local) {
  const StartRule rule = rule_for(records);
  if (exact_checkpoint(view, records, rule) || options_.mixes_in_place) return true;
  std::vector<NodeId> receivers, donors;
  const NodeId self = view.rank(options_.self);
  for (NodeId rank = 0; rank < view.size(); ++rank)
    if (rule.must_receive(rank))
      receivers.push_back(view.members[rank]);
    else if (view.graph.adjacent(self, rank))
      donors.push_back(view.members[rank]);
  if (receivers.empty()) return true;
  if (std::exchange(transfers_in_, view.id) != view.id) {
    prepared_at_ = transport_.now();
    leader_ = view.members[rule.leader()];
  }
  if (rule.must_receive(self)) {
    receive_model(donors, rule, local);
    return false;
  }
  if (const auto checkpoint = rule.checkpoint_of(self);
      checkpoint && own_checkpoint_ != checkpoint) {
    const Unlocked unlocked(driver_, lock);
    checkpoint_model_ = model_in(options_.checkpoints->read(*checkpoint));
    own_checkpoint_ = checkpoint;
  }
  donor_.outdate_before(own_checkpoint_ ? own_checkpoint_->step : local.step);
  if (local.has_model && has_waited_for_answers())
    for (const NodeId i : receivers) network_.expel(i, "it does not take the model of the run");
  return false;
}

void Membership::offer_best_model(const LocalState& local) {
  if (own_checkpoint_ && !(local.has_model && local.step >= own_checkpoint_->step))
    offer_model(checkpoint_model_, own_checkpoint_->step);
  else if (local.has_model && !awaits_founders())
    offer_model(local.model, local.step);
}

void Membership::receive_model(const std::vector<NodeId>& donors, const StartRule& rule,
                               LocalState& local) {
  fetch_.poll(network_, donors, transport_.now());
  if (!fetch_.complete()) return;
  if (!rule.is_recent(fetch_.step())) {
    fetch_ = {};
    return;
  }
  const std::string before =
      local.has_model ? "its own is of step " + std::to_string(local.step)
      : local.snapshots.empty()
          ? "it has none"
          : "its own is of step " + std::to_string(local.snapshots.back().step);
  if (!local.is_guest)
    options_.warn("this node takes a neighbor's model of step " + std::to_string(fetch_.step()) +
                  "; " + before);
  take_fetched_model(local);
  ++num_received_;
}

void Membership::take_fetched_model(LocalState& local) {
  local.is_guest |= !local.has_model;
  local.has_model = has_model_ = true;
  local.step = step_ = fetch_.step();
  local.model = std::exchange(fetch_, {}).take_model();
  options_.on_transfer(local.model, true);
  network_.set_has_model();
}

// Returns whether the fetch is still in progress.
bool Membership::fetch_as_guest(LocalState& local) {
  const std::vector<NodeId> donors = network_.donors();
  if (donors.empty() && transfers_in_ != 0) return false;  // receive_model() uses the fetch
  fetch_.poll(network_, donors, transport_.now());
  if (!fetch_.complete()) return !donors.empty();
  network_.make_guests_of_members();
  take_fetched_model(local);
  fetched_at_ = transport_.now();
  options_.log("joining with a neighbor's model of step " + std::to_string(local.step));
  return false;
}

void Membership::choose_checkpoint(Start& start, const View& view,
                                   const std::vector<Prepared>& records) {
  const StartRule rule = rule_for(records);
  const NodeId self = view.rank(options_.self);
  const std::optional<HeldSnapshot> exact = exact_checkpoint(view, records, rule);
  start.exact = exact.has_value();
  start.checkpoint = exact ? exact : rule.checkpoint_of(self);
  start.step = exact ? exact->step : rule.step();
  bool uses_disk = false;
  for (NodeId rank = 0; rank < view.size(); ++rank)
    uses_disk |= rule.checkpoint_of(rank).has_value();
  start.joins_run = majority_runs(records);
  start.has_runner = std::ranges::any_of(records, &Prepared::has_run);
  const bool restarts = uses_disk && !start.joins_run && !options_.compares_progress;
  start.is_outdated = restarts && !exact && rule.must_receive(self);
  if (restarts && !exact)
    options_.warn("the run continues from step " + std::to_string(start.step) + " of node " +
                  std::to_string(leader_.value_or(view.members[rule.leader()])));
  if (!options_.checkpoints) return;
  // With steps of its own, a node that has run is often ahead of the view.
  const bool arrives = started_id_ == 0 && !options_.grown;
  const std::uint64_t near =
      start.step + (arrives && start.joins_run ? num_nodes_ : rule.last_near_step() - rule.step());
  const bool fits = checkpoints_fit_the_data();
  if (!fits || (!options_.compares_progress && (arrives || !has_own_steps())))
    if (const std::string kept = options_.checkpoints->set_aside_after(fits ? near : 0);
        !kept.empty())
      options_.warn("the run is at step " + std::to_string(start.step) + ", and does not use " +
                    kept + ", which stays");
  if (options_.own_rows) options_.checkpoints->set_agreement(options_.own_rows->agreement());
}

Membership::Start Membership::start(const Settings& settings, const View& view,
                                    const std::vector<Prepared>& records, Mixing mixing) {
  Start start;
  std::vector<NodeRecord> numbers;
  numbers.reserve(records.size());
  for (const Prepared& record : records) numbers.push_back(record.record);
  choose_checkpoint(start, view, records);
  earn_vote(view, records, start.step);
  if (!options_.mixes_in_place) models_are_compared();
  start.parameters = execution::agree(settings, std::move(mixing), numbers);
  if (mask_keys_) {
    std::vector<std::string> keys;
    keys.reserve(records.size());
    for (const Prepared& record : records) keys.push_back(record.mask_key);
    masks_ = mask_keys_->begin_view(view.id, view.rank(options_.self), view.members, keys);
  }
  warn_of_revealed_rows(view, start.step);
  report_detours(view, started_id_ == 0 && !has_model_);
  network_.begin_view(view.id);
  network_.flapping().allow_pauses(!needs_all_nodes());
  view_ = view;
  started_id_ = view.id;
  is_only_listener_ = view.size() > 2 && others_only_dial(view);
  started_counters_ = state_.counters();
  visited_counters_.clear();
  generation_ = state_.generation();
  has_lost_edge_ = false;
  converged_at_.reset();
  fetch_ = {};
  transfers_in_ = 0;
  leader_.reset();
  own_checkpoint_.reset();
  checkpoint_model_ = std::vector<std::byte>();
  if (options_.own_rows) {  // nodes that join later use the same scaling
    options_.own_rows->begin();
    if (state_.merge_statement(num_nodes_, options_.own_rows->agreement_id(),
                               options_.own_rows->agreement()))
      network_.broadcast_state();
  }
  return start;
}

}  // namespace starling::cluster
