#include "node/embedding/views/view_sync.h"

#include <algorithm>
#include <tuple>
#include <vector>

#include "node/cli/error.h"

namespace starling::embedding {

namespace {

Wish collective_in(const LabelWords& words) {
  const auto label = decode_label(std::as_bytes(std::span(words)));
  return label ? std::optional(label->collective) : std::nullopt;
}

std::vector<History> gather_histories(ProgramState& program, const View& view,
                                      const Perform& perform) {
  History own = program.calls->history();
  own.outdated = program.is_outdated ? 1 : 0;
  if (!own.is_file) own.progress = program.clock->of_model();
  own.calls = program.neighbor_calls.offer(view.id);
  own.made = program.clock->news()->made();
  std::vector<History> all(view.size());
  copy_bytes(gather(std::as_bytes(std::span(&own, 1)), view.size(), perform).bytes,
             std::as_writable_bytes(std::span(all)));
  program.adapt_way(std::ranges::any_of(all, &History::in_step));
  for (History& history : all) {
    const auto last = collective_in(history.last);
    if (!last || !(last->kind == Kind::sync || program.way->allows(*last)))
      history = {.calls = history.calls};
  }
  return all;
}

// Either the checkpoints are outdated, or the models that have run.
void compare_files(std::vector<History>& all) {
  std::optional<std::uint64_t> most[2];  // by History::is_file
  for (const History& member : all)
    if (auto& of_kind = most[member.is_file != 0]; member.has_model && !member.outdated)
      of_kind = std::max(of_kind.value_or(0), member.progress);
  if (!most[0] || !most[1]) return;
  for (History& member : all) member.outdated |= (member.is_file != 0) != (most[1] > most[0]);
}

// In an open job, a host may gossip for long before its first view. It has a current model, and has
// missed no call, so it gets the history of the others. Only they can have a result to give.
void adopt_newcomers(std::vector<History>& all) {
  const History elder = std::ranges::max(all, {}, [](const History& member) {
    return std::pair(member.begun.number, member.collectives);
  });
  for (History& member : all) {
    if (member.begun.number > 0 || elder.begun.number == 0 || member.is_file) continue;
    member.collectives = elder.collectives;
    member.model = elder.model;
    member.begun = elder.begun;
    member.holds_mean = 0;
    member.spoiled = 1;
  }
}

// Sends the source of the leader to the members that have a target.
void broadcast(NodeId leader, bool leads, const Storage& source, const Storage& target,
               std::size_t bytes, const Perform& perform) {
  perform({Kind::sync}, {ValueType::bytes, bytes, leads ? source : Storage(), leads ? 1.0 : 0.0,
                         target, false, leader});
}

// What all members conclude from their histories.
class Standings {
 public:
  Standings(std::vector<History> all, const Way& way)
      : all_(std::move(all)),
        way_(way),
        confirmed_(std::ranges::max(all_, {},
                                    [](const History& history) {
                                      return std::pair(history.confirmed.number, history.progress);
                                    })
                       .confirmed),
        leader_(static_cast<NodeId>(
            std::ranges::max_element(all_, {},
                                     [this](const History& h) {
                                       return std::tuple(h.has_model, !h.outdated, !was_absent(h),
                                                         h.collectives, h.holds_mean, !h.spoiled,
                                                         h.progress, h.mixes);
                                     }) -
            all_.begin())) {}

  NodeId leader_rank() const { return leader_; }
  const History& leader() const { return all_[leader_]; }
  bool any(bool (Standings::*test)(NodeId) const) const {
    for (NodeId rank = 0; rank < all_.size(); ++rank)
      if ((this->*test)(rank)) return true;
    return false;
  }

  bool lacks_model(NodeId rank) const {
    const History& member = all_[rank];
    return rank != leader_ && (!member.has_model || member.outdated ||
                               !way_.may_keep(member, leader(), was_absent(member)));
  }
  bool lacks_mean(NodeId rank) const {
    return leader().holds_mean && all_[rank].collectives < leader().collectives &&
           all_[rank].waiting == leader().last;
  }
  // Where this member continues.
  std::uint64_t mixes_of(NodeId rank) const {
    return way_.has_own_models() && !lacks_model(rank) ? all_[rank].mixes : most_mixes();
  }
  std::uint64_t most_mixes() const {
    std::uint64_t most = leader().mixes;
    for (NodeId rank = 0; rank < all_.size() && way_.has_own_models(); ++rank)
      if (!lacks_model(rank)) most = std::max(most, all_[rank].mixes);
    return most;
  }
  std::uint64_t most_made() const { return std::ranges::max(all_, {}, &History::made).made; }
  History history_of(NodeId rank, const History& own, std::uint64_t view) const {
    History next = leader();
    next.outdated = next.is_file = 0;
    next.mixes = mixes_of(rank);
    next.in_step = own.in_step;
    next.keeps_gossip = std::ranges::any_of(all_, &History::keeps_gossip);
    next.mark = std::ranges::max(all_, {}, &History::mark).mark;
    next.confirmed = confirmed_;
    next.begun = {confirmed_.number + 1, view};
    return next;
  }

 private:
  bool was_absent(const History& member) const {
    return member.begun.number < confirmed_.number ||
           (member.begun.number == confirmed_.number && member.begun.id != confirmed_.id);
  }

  const std::vector<History> all_;
  const Way& way_;
  const History::NumberedView confirmed_;  // the latest of any member
  const NodeId leader_;
};

// Returns what this node has received; nothing if it has the model.
std::vector<Storage> share_model(const ProgramState& program, const Standings& standings,
                                 NodeId rank, const Perform& perform) {
  std::vector<Storage> state;
  if (!standings.any(&Standings::lacks_model)) return state;
  const NodeId leader = standings.leader_rank();
  const Storage common = program.way->memory().value_or(Way::Memory{}).common;
  for (const Storage& own : {program.model->values, common}) {
    if (!own.owner) continue;
    // The old model stays until the new one is complete, since the leader may die.
    if (standings.lacks_model(rank))
      state.push_back(program.model->history.has_model ? allocate(own.bytes.size()) : own);
    broadcast(leader, rank == leader, own, state.empty() ? Storage() : state.back(),
              own.bytes.size(), perform);
  }
  return state;
}

Storage share_mean(const Calls& calls, const Standings& standings, NodeId rank,
                   const Perform& perform) {
  const Collective last = collective_in(standings.leader().last).value_or(Collective{});
  if (last.kind != Kind::mean || !standings.any(&Standings::lacks_mean)) return {};
  const std::size_t bytes = last.count * size_of(last.type);
  Storage mean = standings.lacks_mean(rank) ? allocate(bytes) : Storage();
  const NodeId leader = standings.leader_rank();
  broadcast(leader, rank == leader, calls.last_mean(), mean, bytes, perform);
  return mean;
}

void set_clock(ProgramContext& context, const Standings& standings, const History& own,
               bool takes_model) {
  JobClock& clock = *context.program.clock;
  const History& leader = standings.leader();
  const View& view = context.view();
  if (leader.is_file && context.program.way->has_own_pace()) {
    const std::string text = "the job continues from the checkpoint of node " +
                             std::to_string(view.members[standings.leader_rank()]) +
                             ", at progress " + std::to_string(leader.progress);
    if (context.program.opened && takes_model)
      context.notify(text + "; it replaces the model of progress " +
                     std::to_string(clock.of_model()));
    else
      context.cluster.options.warn(text);
  }
  if (leader.is_file)
    clock.news()->raise_earlier(leader.progress - std::min(leader.progress, standings.most_made()));
  clock.begin_view({view.members, leader.progress, standings.most_mixes(),
                    own.collectives < leader.collectives || takes_model});
}

}  // namespace

std::vector<std::uint64_t> synchronize(ProgramContext& context, NodeId rank,
                                       const Perform& perform) {
  ProgramState& program = context.program;
  SharedModel& model = *program.model;
  const View& view = context.view();
  std::vector<History> histories = gather_histories(program, view, perform);
  std::vector<CallCounts> counts(histories.size());
  std::ranges::transform(histories, counts.begin(), &History::calls);
  program.neighbor_calls.catch_up(
      counts, view, rank,
      [&](std::span<const std::byte> own) { return gather(own, view.size(), perform); },
      program.opened);
  compare_files(histories);
  if (context.cluster.options.join && program.way->has_own_pace()) adopt_newcomers(histories);
  const std::uint64_t collectives = histories[rank].collectives;
  const Standings standings(std::move(histories), *program.way);
  const auto catch_up = [&](std::vector<Storage> state, Storage mean) {
    if (context.cluster.options.join) model.history.collectives = collectives;
    const History own = model.history, next = standings.history_of(rank, own, view.id);
    set_clock(context, standings, own, !state.empty());
    program.way->catch_up(next, std::move(state));
    program.calls->catch_up(own, next, std::move(mean));
  };
  if (!standings.leader().has_model)
    throw LostError("every node that had the model of the run is lost");
  if (program.start_weight && standings.leader().collectives == 0) {
    model.history.has_model = 1;
    const Exchange::Outcome outcome =
        perform({Kind::sync},
                {model.type, model.dimension(), model.values, *program.start_weight, model.values});
    if (outcome.weight == 0) throw LostError("the node with the start values is missing");
    catch_up({}, {});
    program.calls->commit(outcome);
    model.name_after(view.id);
  } else {
    std::vector<Storage> state = share_model(program, standings, rank, perform);
    catch_up(std::move(state), share_mean(*program.calls, standings, rank, perform));
  }
  if (program.way->has_own_models()) {
    perform({Kind::sync}, {});  // no member completes this before all have caught up
    model.history.confirmed = model.history.begun;
  }
  std::vector<std::uint64_t> first_mix(view.size());
  for (NodeId i = 0; i < view.size(); ++i) first_mix[i] = standings.mixes_of(i);
  return first_mix;
}

}  // namespace starling::embedding
