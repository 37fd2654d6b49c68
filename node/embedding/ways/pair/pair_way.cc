// Pairwise gossip: a mix adds the change of the program to the model, and answers at once. The
// model moves with each transfer (pair_gossip.h), in views and between them. Only means, switches
// and the end of the run are collectives. Each program counts its own mixes.
//
// A switch closes edges, and would lose the replies on them. So it takes two votes. After the
// first, all nodes pause their requests, and each gives the second when it has its replies.
//
// Keeps     two copies of the model, and for values of 16 bits their rest (fine_values.h).

#include <csignal>
#include <memory>
#include <type_traits>
#include <utility>

#include "node/cli/error.h"
#include "node/cluster/open/join_handshake.h"
#include "node/config/open_job.h"
#include "node/embedding/views/program_view.h"
#include "node/embedding/ways/pair/jump_guard.h"
#include "node/embedding/ways/pair/pair_gossip.h"
#include "node/embedding/ways/pair/view_peers.h"

namespace starling::embedding {

namespace {

constexpr Instant kSlowTransfer = std::chrono::milliseconds(500);  // and a codec would help

JumpGuard::Rule rule_for_jumps(const Config& config) {
  const std::string& given = config.local.on_jump;
  if (given == "keep") return JumpGuard::Rule::keep;
  return given == "drop" || is_open(config) ? JumpGuard::Rule::drop : JumpGuard::Rule::warn;
}

class PairWay final : public Way {
 public:
  PairWay(const Config& config, SharedModel& model, Calls& calls)
      : Way(model, calls),
        codec_(config.values.at("shared.compression.codec").text),
        has_default_bound_(config.values.at("shared.synchrony.bound").origin == "default"),
        on_jump_(rule_for_jumps(config)) {
    model.let_move_alone();
  }

  // --- one mix

  void accept(const Request& request) override {
    const Collective& what = request.collective;
    if (!what.is_of_model()) return;
    if (!std::exchange(knows_weight_, true))
      scale_received(gossip().correction_for(request.weight));
    gossip().set_weight(request.weight);
    const Storage seen = model_.part_of(model_.seen, what);
    // An algorithm that diverges must fail, because its result needs the rows of every node.
    if (context_->program.runs_algorithm() || guard_->admits(request, seen, context_->now()))
      y().part(what.begin, what.count).add_change(request.values.data(), seen.bytes.data());
    calls_.pending(what.kind)->input = {};
    if (what.kind == Kind::mix) gossip().count_mix(what, model_.mixes());
  }

  Pause advance(ProgramView& view, Exchange& exchange, Lock& lock) override {
    give_up_early_start();
    look_for_stop();
    serve_program(lock, true);
    if (const Wish wish = exchange.begun() ? Wish() : choose(view, exchange.smallest())) {
      exchange.announce_wish();
      view.propose(exchange, *wish, view.vote(model_.mixes()), gossip().is_paused());
    }
    const Link* const awaited = holder();
    return {gossip().idle_time(context_->now()), awaited ? std::optional(awaited) : std::nullopt};
  }

  // --- collectives

  bool allows(const Collective& what) const override {
    if (what.kind == Kind::settle) return what == Collective{what.kind};
    return what.kind != Kind::mix && calls_.allows(what);
  }
  Transfer transfer(const Collective& what) override {
    if (what.kind != Kind::finish) return calls_.transfer(what);
    return {what.type, what.count, model_.values, calls_.weight(), model_.values};
  }
  void commit(const Exchange::Outcome& outcome) override {
    context_->program.makes_last_mean = rests_ = outcome.collective.kind == Kind::settle;
    const SwitchVotes& votes = outcome.votes;
    gossip().pause(!gossip().is_paused() && votes.least != 0 && votes.least == votes.most);
    if (rests_) {
      gossip().forget_requests();
      y().round(noise_of({context_->cluster.options.self, model_.mixes()}));
    }
    if (outcome.collective.kind != Kind::finish) return;
    model_.name_after(outcome.view);
    if (calls_.asked_for(outcome.collective)) calls_.answer_with_model();
  }

  // --- clusters and views

  void enter(ProgramContext& context, ParticipantOptions& options) override {
    Way::enter(context, options);
    const auto make = [&]<class Kind>(std::type_identity<Kind>) {
      peers_ = std::make_unique<Kind>(options.self, options.settings.seed, context.framing().hashes,
                                      context.cluster.network, context.cluster.state);
    };
    options.join ? make(std::type_identity<OpenPeers>()) : make(std::type_identity<ViewPeers>());
    if (!guard_ || options.join)
      guard_.emplace(on_jump_, *context.program.clock->news(),
                     [this](const std::string& text) { context_->notify(text); });
    options.mixing_need = [](const Settings&, bool) { return MixingNeed::weights; };
    options.on_late_view = [this](Lock&, const View& view, RunParameters known) {
      if (!context_->program.opened) begin_early(view, std::move(known));
    };
    options.while_waiting = [this](Lock& lock, bool enough) {
      context_->await_view();
      if (!enough) peers_->lose_majority();
      if (early_) continue_early(lock);
      context_->advance_inner(lock);
      serve_program(lock, enough);
      if (context_->cluster.options.join) watch_holder();
    };
    if (options.join) enter_open_job(options);
  }
  void leave() override {
    // The copy of another model has not arrived, so this host may yet go on with its own.
    if (const ProgramState& program = context_->program;
        context_->cluster.options.join && !program.is_member && !program.inner)
      copy_bytes(model_.seen.bytes, model_.values.bytes);
    early_.reset();
    gossip_.reset();
    peers_.reset();
  }
  void use(const ProgramView& view) override {
    use_peers(context_->view(), view.parameters());
    context_->result.mixing.steps = 1;
    context_->result.mixing.contraction_promised = 1;
  }
  void end_view() override {
    context_->program.makes_last_mean = rests_ = false;
    if (gossip_) gossip_->pause(false);
  }

  bool has_own_models() const override { return true; }
  bool has_own_pace() const override { return true; }
  bool may_keep(const History& member, const History& leader, bool was_absent) const override {
    return member.model == leader.model && !was_absent;
  }
  void catch_up(History next, std::vector<Storage> state) override {
    give_up_early_start();
    if (!state.empty()) {
      gossip().forget_requests();
      rest_ = {};
    }
    if (context_->program.opened) next.mixes = model_.mixes();
    Way::catch_up(next, std::move(state));
  }

  void describe(ParticipantReport& report) override {
    report.transfers = gossip_ ? gossip_->counts() : TransferCounts{};
    report.gossip_steps.algorithm = report.transfers->completed;
    context_->result.gossip_steps.algorithm = report.transfers->completed;
  }
  Payload conclude(ParticipantResult&) override { return model_.seen; }

 private:
  // An algorithm knows the size of its model only after the members have agreed on their data.
  PairGossip& gossip() {
    if (gossip_) return *gossip_;
    gossip_.emplace(
        PairGossip::Options{context_->cluster.options.self, model_.type, model_.dimension(),
                            context_->settings.synchrony.bound, has_default_bound_, codec_},
        context_->framing(), *peers_);
    if (knows_weight_) gossip_->set_weight(calls_.weight());
    return *gossip_;
  }
  FineValues y() {
    if (!rest_.owner) rest_ = FineValues::make_rest(model_.type, model_.dimension());
    return {model_.type, model_.values, rest_};
  }

  // A node that waits for the others in a collective cannot propose the end. So it signs its
  // request, and one of them does.
  void look_for_stop() {
    const ClusterState& state = context_->cluster.state;
    if (const int signal = context_->cluster.options.signal(); signal != 0 && signal != SIGTERM)
      context_->look_for_end(std::nullopt);
    if (std::exchange(seen_version_, state.version()) == seen_version_) return;
    ProgramState& program = context_->program;
    for (const NodeId i : context_->view().members)
      if (state.wishes(i).stop && !program.runs_algorithm()) program.end_at(0);
  }

  void advise_codec() {
    const Instant usual = gossip().usual_time().value_or(Instant(0));
    std::string& advice = context_->result.advice;
    if (codec_ != "none" || usual < kSlowTransfer || !advice.empty()) return;
    advice = "a transfer of the model takes " +
             std::to_string(std::chrono::round<std::chrono::milliseconds>(usual).count()) +
             " ms, so its values arrive late; shared.compression.codec = \"lattice\", which "
             "slow_links=True selects, sends short slices in few bytes";
    context_->cluster.options.warn(advice);
  }

  // The transfers so far have counted this model `factor` times as much as they should have.
  void scale_received(double factor) {
    if (factor == 1) return;
    std::byte *const y = model_.values.bytes.data(), *const seen = model_.seen.bytes.data();
    half_difference(model_.type, y, seen, model_.dimension(), y);
    add_scaled(model_.type, seen, 2 * factor, y, model_.dimension(), y);
  }

  // Advances the transfers, and answers a mix.
  void serve_program(Lock& lock, bool may_mix) {
    ProgramState& program = context_->program;
    if (!program.opened || !program.is_member || rests_) return;
    if (may_mix) context_->take_request(lock);
    gossip().advance(y(), context_->now());
    guard_->watch(members_, y(), context_->now());
    if (!calls_.pending(Kind::mix) || program.stop_at) return;
    // Each program has its own steps, so the run ends when all have made them.
    if (model_.mixes() >= context_->settings.stop.steps) program.says_goodbye = true;
    if (program.says_goodbye || gossip().holds_program() || awaits_hosts()) return;
    context_->cluster.network.flush();
    advise_codec();
    context_->watch.reset();
    ++model_.history.mixes;
    calls_.answer_with_model();
    context_->end_mix(lock, {.other_call = context_->other_call});
    context_->advance_inner(lock);
  }

  // The neighbor whose reply would let the program go on; null: the program is not held.
  const Link* holder() {
    const ProgramState& program = context_->program;
    if (!gossip_ || !calls_.pending(Kind::mix) || program.stop_at || program.says_goodbye ||
        !gossip_->holds_program())
      return nullptr;
    const std::optional<std::size_t> j = gossip_->most_overdue();
    return j ? &peers_->link(*j) : nullptr;
  }
  // Elsewhere, the view does this.
  void watch_holder() {
    context_->watch.wait_for(holder(), context_->now());
    context_->watch.expel_if_stalled(context_->now());
    context_->name_long_wait(context_->now());
  }

  Wish choose(ProgramView& view, const Wish& seen) {
    ProgramState& program = context_->program;
    context_->look_for_end(seen);
    program.must_finish |= is_a(seen, Kind::settle);
    context_->other_call = seen.value_or(Collective{}).other_call();
    if (gossip().is_paused()) return gossip().most_overdue() ? Wish() : Collective{Kind::vote};
    // A process that joins after the last mean must not make the others wait for a second one.
    if (program.says_goodbye && calls_.has_finished() && !program.stop_at)
      return Collective{Kind::stop, 0, program.neighbor_calls.count()};
    if (program.stop_at) return program.stop();
    if (view.wants_vote(seen)) return Collective{Kind::vote};
    const Wish wish = calls_.wish();
    if (is_a(wish, Kind::mean)) return wish;
    const bool finishes = is_a(wish, Kind::finish);
    if (!(finishes || program.says_goodbye) || !gossip().settle()) return std::nullopt;
    if (!finishes) return Collective{Kind::goodbye};
    return rests_ ? wish : Collective{Kind::settle};
  }

  void use_peers(const View& view, const RunParameters& parameters) {
    gossip().watch_peers();  // with the tickets so far
    peers_->use(view, parameters);
    members_ = view.members;
  }

  // Transfers need no view, so a process that joins does not wait for a late one.
  void begin_early(const View& view, RunParameters parameters) {
    if (!context_->program.opened) {
      context_->take_start();
      context_->read_newest_checkpoint();  // for the counts of this program
      model_.history = {};
    }
    rest_ = {};
    use_peers(view, parameters);
    gossip().copy_model(y());
    early_.emplace(view, std::move(parameters));
  }
  void continue_early(Lock& lock) {
    gossip().advance(y(), context_->now());
    // Only a view tells the program which neighbor call is next.
    if (gossip().copies_model() || context_->program.neighbor_calls.has_heard()) return;
    const auto [view, parameters] = *std::exchange(early_, std::nullopt);
    const ParticipantOptions& options = context_->cluster.options;
    // The next view finds that this node was absent, and replaces its model.
    model_.history = {.has_model = 1, .mixes = context_->local.step};
    if (options.join)
      for (const auto& [id, host] : context_->program.clock->news()->hosts())
        model_.history.mark = std::max(model_.history.mark, host.counts.mark);
    context_->become_member();
    context_->announce_view(lock, view, parameters);
    context_->open_program();
    if (!options.join) options.log("mixing already, while the members still agree on a view");
  }
  void give_up_early_start() {  // the view has begun after all
    if (std::exchange(early_, std::nullopt)) gossip().forget_requests();
  }

  // --- an open job, in which there is a view only for collectives

  void enter_open_job(ParticipantOptions& options) {
    ProgramState& program = context_->program;
    if (!program.opened) copy_bytes(model_.values.bytes, model_.seen.bytes);  // see leave()
    options.wants_view = [this, &program, founds = options.join->entry().founds] {
      if (!program.is_member) return founds || program.neighbor_calls.has_heard();
      context_->look_for_end(std::nullopt);
      return context_->needs_view();
    };
    options.on_late_view = [this, &program](Lock& lock, const View& view, RunParameters known) {
      program.clock->begin_view({view.members});
      std::vector<NodeId> neighbors;
      for (const NodeId rank : view.graph.neighbors(view.rank(context_->cluster.options.self)))
        neighbors.push_back(view.members[rank]);
      program.slot.set_neighbors(std::move(neighbors));
      if (program.is_member) {
        members_ = view.members;
        context_->announce_view(lock, view, known);
      } else if (early_) {
        members_ = view.members;
        early_.emplace(view, std::move(known));
      } else if (view.size() > 1) {
        begin_early(view, std::move(known));
      }
    };
  }

  // A view of an open job never lacks nodes, so that means and the end do not wait for them.
  bool awaits_hosts() {
    const ParticipantOptions& options = context_->cluster.options;
    const std::size_t least = options.settings.membership.min_nodes;
    if (!options.join || members_.size() >= least) {
      too_few_since_.reset();
      return false;
    }
    const std::string text = "the job has " + std::to_string(members_.size()) + " of " +
                             std::to_string(least) + " hosts (shared.membership.min_nodes)";
    if (!too_few_since_) {
      too_few_since_ = context_->now();
      context_->notify(text + ", so this program waits");
      context_->report();
    }
    if (context_->now() - *too_few_since_ > std::chrono::duration<double>(options.hold_limit_s))
      throw LostError(text + ", and local.hold_limit has passed");
    return true;
  }

  const std::string codec_;
  const bool has_default_bound_;
  const JumpGuard::Rule on_jump_;
  Storage rest_;  // of y()
  std::optional<JumpGuard> guard_;
  std::vector<NodeId> members_;
  std::uint64_t seen_version_ = 0;    // of the cluster state
  std::unique_ptr<ViewPeers> peers_;  // these two last as long as the cluster
  std::optional<PairGossip> gossip_;
  std::optional<std::pair<View, RunParameters>> early_;  // while a copy of the model is on its way
  bool knows_weight_ = false;                            // the program has given one
  bool rests_ = false;                                   // during the last mean
  std::optional<Instant> too_few_since_;
};

}  // namespace

std::unique_ptr<Way> make_pair_way(const Config& config, SharedModel& model, Calls& calls) {
  return std::make_unique<PairWay>(config, model, calls);
}

}  // namespace starling::embedding
