#include "node/cluster/membership.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <tuple>

#include "consensus/execution/derive_parameters.h"
#include "consensus/execution/requirements.h"
#include "node/cli/error.h"
#include "node/cluster/open/join_handshake.h"
#include "node/config/config.h"
#include "node/config/configured_graph.h"

namespace starling::cluster {

Membership::Membership(const ParticipantOptions& options, ClusterState& state, Network& network,
                       NetworkDriver& driver, Transport& transport)
    : options_(options),
      state_(state),
      num_nodes_(state.graph().nodes()),
      network_(network),
      driver_(driver),
      transport_(transport),
      schedule_(options.schedule),
      has_vote_(!options.checkpoints || options.grown || !options.checkpoints->held().empty()),
      created_at_(transport.now()) {
  if (!options.mask_secret.empty() && uses_sums(options.settings))
    mask_keys_.emplace(options.mask_secret);
}

void Membership::process_update() {
  const NetworkUpdate update = network_.take_update();
  const Instant now = transport_.now();
  for (const std::string& text : update.notes) options_.log(text);
  for (const std::string& text : update.audit) options_.audit(text);
  if (is_open()) options_.join->check();
  follow_book(update.has_met_later_book);
  pause_for_later_book();
  if (update.must_wait) kept_out_at_ = now;
  if (update.refusal && !(options_.grown && started_id_ == 0))
    throw WithReason<ConfigError>(*update.refusal);
  check_failures_at_start(update);
  for (const auto& request : update.asks) donor_.add_request(request, now);
  donor_.drop_unused_copy(now);
  for (const auto& part : update.parts) fetch_.receive(part, network_, now);
  // A long transfer of the model uses up no limit, at either end.
  if (!update.parts.empty() ||
      std::ranges::any_of(update.asks, [](const auto& ask) { return ask.offset > 0; }))
    waits_since_ = now;
}

Membership::Start Membership::agree(Settings& settings, const ConstantsIn& own, LocalState& local) {
  auto lock = driver_.lock();
  options_.on_waiting();
  waits_since_ = incomplete_at_ = transport_.now();
  starts_late_ = told_of_late_view_ = reported_long_wait_ = follows_silence_ = false;
  reported_mismatches_.clear();
  reported_missing_.clear();
  has_model_ = local.has_model;
  step_ = local.step;
  state_.merge_samples(options_.self, options_.samples);
  // A record of no view: new nodes, too, must know that this one has taken part in the run.
  if (options_.grown) state_.merge_prepared(options_.self, {0, 0, local.step, true, {}});
  if (!local.has_model) publish_stored_agreement();
  network_.broadcast_state();
  Mixing mixing;
  // View, scaling, and the number of received models.
  std::optional<std::tuple<std::uint64_t, std::uint64_t, std::uint64_t>> prepared;
  View view = state_.view(options_.self);
  std::uint64_t generation = state_.generation();
  for (bool first = true;; first = false) {
    network_.poll(std::chrono::milliseconds(first || num_nodes_ == 1 ? 0 : 50));
    process_update();
    options_.while_waiting(lock, !lacks_nodes(view));
    adopt_switch(settings);
    publish_statement();
    const bool fetching = !local.has_model && fetch_as_guest(local);
    offer_best_model(local);
    donor_.send_parts(network_);
    (local.has_model && !awaits_founders()) || starts_late_ ? repair(view) : find_paths(view);
    if (std::exchange(generation, state_.generation()) != generation)
      view = state_.view(options_.self);
    members_leave_ &= view.id == started_id_;
    if (is_open() && follows_edges(lock, settings, own, local, view)) continue;
    count_losses(view);
    share_impatience(view);
    judge_endings(local);
    report_waiting(local, view);
    check_requests_to_stop(local, view);
    check_deadlines(local, view);
    if (lacks_nodes(view)) too_few_at_ = transport_.now();
    // A transfer renews the limits of time, but must not take back what they have allowed.
    const bool is_allowed = transfers_in_ == view.id && !is_paused_;
    if (fetching || members_leave_ || !all_in_session(view) || samples_of(view).empty() ||
        !(is_allowed || may_prepare(view)) || !agree_on_data(lock, view))
      continue;
    if (const std::tuple next{view.id, scaling(), num_received_}; prepared != next) {
      // Others may still run a view whose streams this node has dropped.
      const bool left =
          !prepared_ids_.insert(view.id).second && (!prepared || std::get<0>(*prepared) != view.id);
      if (left && network_.renew_view()) continue;
      prepare(lock, settings, own, local, view, mixing);
      prepared = next;
      has_met_all_ |= has_all(view);
      prepared_at_ = transport_.now();
      if (generation != state_.generation()) continue;  // the background thread has news
    }
    const auto records = records_of(view);
    if (records.empty()) measure_change_of_view();
    if (records.empty() && local.has_model) expel_undecided(view);
    if (records.empty()) tell_of_late_view(lock, settings, view, mixing);
    if (records.empty() ||
        (!is_allowed && (!may_start(view, records) || awaits_model(view, records) ||
                         awaits_slower_dialers(view, records) || protects_lost_rows(view))))
      continue;
    if (!all_have_models(lock, view, records, local) || generation != state_.generation()) continue;
    return start(settings, view, records, std::move(mixing));
  }
}

void Membership::offer_model(std::span<const std::byte> model, std::uint64_t step) {
  if (!donor_.needs_copy()) return;
  if (!options_.model_for_guests) {
    if (donor_.has_copy_of(step)) return donor_.reuse_copy();
    donor_.keep({model.begin(), model.end()}, step, transport_.now());
    options_.on_transfer(model, false);
  } else if (auto instead = options_.model_for_guests()) {
    options_.on_transfer(*instead, false);
    donor_.keep(std::move(*instead), step, transport_.now());
  }
}

std::vector<NodeId> Membership::missing_in(const View& view) const {
  std::vector<NodeId> missing;
  std::ranges::set_difference(state_.listed(), view.members, std::back_inserter(missing));
  return missing;
}

// Other nodes may have made a switch while this node was away or between two views. Then this node
// must make it, too, because all members of a view use one graph.
void Membership::adopt_switch(Settings& settings) {
  const Proposal& made = state_.in_force();
  if (made.sequence <= state_.applied() || made == refused_switch_) return;
  ConfiguredTopology topology;
  try {
    Settings switched = switched_settings(settings, made.text);
    topology = configured_topology(switched.topology, state_.listed());
    const Mixing mixing = make_mixing(switched, topology.graph, topology.schedule, {});
    const NodeRecord record =
        propose(switched, mixing, {1, 1, 1, 1}, state_.listed_rank(options_.self));
    execution::agree(switched, mixing, {&record, 1});
    settings = std::move(switched);
  } catch (const std::runtime_error& error) {
    refused_switch_ = made;
    return options_.log("node " + std::to_string(made.origin) +
                        " announced a switch that is impossible: " + error.what());
  }
  schedule_ = std::move(topology.schedule);
  const Graph graph = state_.by_id(topology.graph);
  state_.add_edges(graph);
  network_.prepare(graph);
  state_.require(graph);
  state_.apply(made.sequence);
}

// The graph and its sequence number change together, under one lock. Earlier changes of the state
// concern the old graph, except for edges of the new graph that have failed since all nodes were
// ready. Some members may have left the old view because of such a change. They learn about the
// switch and prepare the view that exists now; changed() notices that.
// Without the one lock, some nodes could take a death for a part of the switch, and others for a
// new view.
void Membership::on_switched(const Proposal& made, const RunParameters& parameters) {
  const Graph graph = state_.by_id(parameters.matrix.graph);
  for (const Edge& edge : graph.edge_list()) {
    const EdgeState& state = state_.edge(state_.edge_index(edge.u, edge.v));
    has_lost_edge_ |= !state.up() && state.cause != Cause::left;
  }
  schedule_ = parameters.schedule;
  state_.require(graph);
  state_.apply(made.sequence);
  view_ = state_.view_with_leavers(options_.self, started_counters_);
  generation_ = state_.generation();
  if (state_.merge_in_force(made)) network_.broadcast_state();
}

// If a neighbor restarts, its edge counts as up until this node meets the new instance. A view must
// not start with such an edge: other members would still see the edge change. And a restarted node
// could prepare the same view as its earlier instance, but with another record
// (docs/internals/protocol.md).
bool Membership::all_in_session(const View& view) const {
  const auto neighbors = view.graph.neighbors(view.rank(options_.self));
  return std::all_of(neighbors.begin(), neighbors.end(),
                     [&](NodeId rank) { return network_.in_session(view.members[rank]); });
}

// By rank. Empty if this node does not know all of them yet.
std::vector<double> Membership::samples_of(const View& view) const {
  if (options_.adoption) return options_.adoption->samples(view.members, view.paces);
  std::vector<double> samples;
  for (const NodeId i : view.members) {
    if (state_.samples(i) == 0) return {};
    samples.push_back(static_cast<double>(state_.samples(i)));
  }
  return samples;
}

std::uint64_t Membership::scaling() const {
  return options_.own_rows && !is_open() ? options_.own_rows->scaling() : 0;
}

// Again if an earlier process of this node had a later revision.
void Membership::publish_statement() {
  if (!options_.own_rows || is_open()) return;
  const std::uint64_t known = state_.statement(options_.self).revision;
  if (stated_ == std::pair(known, options_.own_rows->revision())) return;
  state_.merge_statement(options_.self, known + 1, options_.own_rows->statement());
  stated_ = {known + 1, options_.own_rows->revision()};
  network_.broadcast_state();
}

bool Membership::agree_on_data(std::unique_lock<std::mutex>& lock, const View& view) {
  if (!options_.own_rows) return true;
  if (is_open()) return agree_on_rows_alone(lock);
  const std::pair now{state_.version(), view.id};
  if (std::exchange(data_seen_, now) == now) return data_agreed_;
  const auto text_of = [&](NodeId i) {
    const Statement& statement = state_.statement(i);
    return statement.complete() ? statement.text() : std::string();
  };
  const std::string agreement = text_of(num_nodes_);
  std::vector<std::string> statements;
  for (const NodeId i : view.members) statements.push_back(text_of(i));
  network_.set_busy(true);
  std::optional<NodeId> unreadable;
  try {
    const Unlocked unlocked(driver_, lock);  // sums over many rows take a while
    data_agreed_ = options_.own_rows->update(view.members, statements, agreement);
  } catch (const UnreadableStatement& statement) {
    data_agreed_ = false;
    unreadable = statement.node;
  }
  network_.set_busy(false);
  if (unreadable) network_.expel(*unreadable, "the description of its data is unreadable");
  publish_statement();
  return data_agreed_;
}

void Membership::prepare(std::unique_lock<std::mutex>& lock, const Settings& settings,
                         const ConstantsIn& own, const LocalState& local, const View& view,
                         Mixing& mixing) {
  const std::uint64_t age = state_.age();
  const std::vector<double> samples = samples_of(view);
  const bool whole = is_whole(view), computable = whole || !needs_whole_graph();
  network_.set_busy(true);
  NodeRecord record;
  if (computable) {
    const Unlocked unlocked(driver_, lock);  // a large spectrum takes a while
    const MixingNeed need = options_.mixing_need(settings, has_schedule());
    mixing = mixing_in(settings, view, whole, need, samples);
    const NodeId rank = view.rank(options_.self);
    if (need == MixingNeed::spectrum) {
      record = rounded(propose(settings, mixing, own(view), rank), options_.rounding);
    } else if (settings.synchrony.pairwise()) {  // of an algorithm, whose step size needs L
      record.constants = scaled(own(view), mixing, rank);
      record.constants.size = {};  // as in propose()
    }
  }
  network_.set_busy(false);
  own_record_ = record;
  estimates_spectrum_ = settings.topology.spectrum == "gossip";
  Prepared prepared{.view = view.id, .age = age, .record = record, .scaling = scaling()};
  if (options_.own_rows || num_received_ > 0) prepared.revision = ++num_prepared_;
  if (mask_keys_) prepared.mask_key = mask_keys_->public_key();
  describe_models(prepared, local, view);
  state_.merge_prepared(options_.self, prepared);
  network_.expect_view(view.id);
  network_.broadcast_state();
  network_.flush();
}

// The start takes the worst number of all records. So in a run, a record that would make the start
// impossible counts as missing. Every member computes the spectrum of the same graph.
bool Membership::agrees(NodeId member, const View& view) const {
  const auto& prepared = state_.prepared(member);
  if (!prepared || prepared->view != view.id || prepared->scaling != scaling()) return false;
  if (mask_keys_ && MaskKeys::partners(view.rank(options_.self), view.rank(member), view.size()) &&
      !mask_keys_->usable(member, prepared->mask_key))
    return false;
  if (!has_model_ || member == options_.self) return true;
  const NodeRecord &own = own_record_, &other = prepared->record;
  const Settings& s = options_.settings;
  const auto convexity = find_algorithm(s.algorithm.kind)->convexity;
  const bool needs_smoothness = s.algorithm.step_size == 0 || s.stop.gradient_norm > 0;
  const auto smooth = [](const Constants& c) {
    return std::isfinite(c.smoothness + c.global_smoothness);
  };
  return other.mixing_steps <= 2 * own.mixing_steps &&
         (estimates_spectrum_ ||
          (other.gap_2 >= own.gap_2 / 2 && other.lambda_n >= own.lambda_n - 0.1)) &&
         (!needs_smoothness || smooth(other.constants) || !smooth(own.constants)) &&
         (!convexity || other.constants.*convexity > 0 || own.constants.*convexity == 0);
}

// By rank. Empty if some member has not prepared this view yet.
std::vector<Prepared> Membership::records_of(const View& view) const {
  std::vector<Prepared> records;
  for (const NodeId i : view.members) {
    if (!agrees(i, view)) return {};
    records.push_back(*state_.prepared(i));
  }
  return records;
}

// A dead member sends no record, and counts as dead only after the grace. So no view begins while
// deaths follow each other that closely.
void Membership::tell_of_late_view(std::unique_lock<std::mutex>& lock, const Settings& settings,
                                   View view, const Mixing& mixing) {
  if (!options_.on_late_view || is_open() || !fetched_at_ || lacks_nodes(view) ||
      transport_.now() - *fetched_at_ < std::chrono::duration<double>(options_.grace_s / 2) ||
      told_of_late_view_)
    return;
  std::vector<NodeRecord> known;
  std::vector<Prepared> others;
  for (const NodeId i : view.members)
    if (const auto& prepared = state_.prepared(i); prepared && prepared->view != 0) {
      known.push_back(prepared->record);
      if (i != options_.self) others.push_back(*prepared);
    }
  // A checkpoint of this node may be the best model, which only the view finds out.
  if (options_.checkpoints && !options_.checkpoints->held().empty() && !majority_runs(others))
    return;
  told_of_late_view_ = true;
  if (options_.own_rows) options_.own_rows->begin();
  view.id = 0;
  options_.on_late_view(lock, view, execution::agree(settings, mixing, known));
}

bool Membership::changed(const MayHaveEnded& may_have_ended) {
  process_update();
  donor_.send_parts(network_);
  if (!has_all_nodes()) repair(view_);
  if (edges_due_at_ && transport_.now() > *edges_due_at_) report_detours(view_, true);
  bool changed = has_lost_edge_;
  if (std::exchange(version_, state_.version()) != state_.version())
    changed = has_lost_edge_ |= has_lost_member_to_book();
  if (std::exchange(generation_, state_.generation()) != state_.generation())
    changed |= state_.view_with_leavers(options_.self, started_counters_).id != view_.id;
  // After a switch, a member that has seen another change prepares the view that runs here.
  if (view_.id != started_id_)
    for (const NodeId i : view_.members)
      changed |= state_.prepared(i) && state_.prepared(i)->view == view_.id;
  if (!changed) return false;
  for (const auto& [node, done] : network_.endings())
    if (may_have_ended(done)) throw NeighborDone{node, done};
  return true;
}

bool Membership::neighbors_finished(std::uint32_t streams) {
  const auto links = network_.links();
  return std::all_of(links.begin(), links.end(), [&](const Link* link) {
    const NodeId peer = link->peer();
    if (!state_.required().adjacent(options_.self, peer) || !view_.holds(peer)) return true;
    const EdgeState& edge = state_.edge(state_.edge_index(options_.self, peer));
    const auto& prepared = state_.prepared(peer);
    return !edge.up() || !link->is_active() || link->finished_there() >= streams ||
           (prepared && prepared->view != started_id_);
  });
}

}  // namespace starling::cluster
