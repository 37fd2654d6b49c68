// How a process that gossips pairwise comes to its peers, in a fixed cluster and in an open job.

#include <utility>

#include "node/cli/error.h"
#include "node/config/open_job.h"
#include "node/engines/embedding/ways/pair/pair_way.h"
#include "node/network/cluster/open/join_handshake.h"

namespace starling::embedding {

namespace {

// Its peers are the neighbors in its view. Only a process that returns mixes before that.
class FixedPairWay final : public PairWay {
 public:
  using PairWay::PairWay;

  void enter(ProgramContext& context) override {
    Way::enter(context);
    connect<ViewPeers>();
  }
  void use_members(Lock& lock, const View& view, RunParameters&& known) override {
    if (!context_->program.opened) begin_early(lock, view, std::move(known));
  }

 private:
  // The copy has the steps of these members. Without them, an old checkpoint would seem ahead.
  void on_early_copy() override {
    context_->program.clock->begin_view({members_});
    context_->cluster.options.log("mixing already, while the members still agree on a view");
  }
};

// Every neighbor is a peer, and there is a view only for collectives.
class OpenPairWay final : public PairWay {
 public:
  using PairWay::PairWay;

  void enter(ProgramContext& context) override {
    Way::enter(context);
    connect<OpenPeers>();
    if (context.cluster.options.join->entry().founds) context.program.apart.reset();
    if (!context.program.opened) copy_bytes(model_.values.bytes, model_.seen.bytes);  // see leave()
  }
  void leave() override {
    // The copy of another model has not arrived, so this host may yet go on with its own.
    const ProgramState& program = context_->program;
    if (!program.is_member && !program.inner && !model_.owed)
      copy_bytes((program.apart ? program.apart->values : model_.seen).bytes, model_.values.bytes);
    PairWay::leave();
  }

  // Without a view, nobody else watches the neighbor that holds the program.
  void advance_between_views(Lock& lock, bool enough_are_present) override {
    PairWay::advance_between_views(lock, enough_are_present);
    if (context_->member.exit) return;
    context_->watch.wait_for(holder(), context_->now());
    context_->watch.expel_if_stalled(context_->now());
    context_->name_long_wait(context_->now());
  }
  bool wants_view() override {
    const ProgramState& program = context_->program;
    if (!program.is_member)
      return context_->cluster.options.join->entry().founds || program.neighbor_calls.has_heard();
    context_->look_for_end(std::nullopt);
    return program.needs_view();
  }
  void use_members(Lock& lock, const View& view, RunParameters&& known) override {
    ProgramState& program = context_->program;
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
      begin_early(lock, view, std::move(known));
    }
  }

 private:
  void on_early_copy() override {
    for (const auto& [id, host] : context_->program.clock->news()->hosts())
      model_.history.mark = std::max(model_.history.mark, host.counts.mark);
  }

  bool is_alone() const override {
    const LiveCluster& cluster = context_->cluster;
    return cluster.state.listed().size() == 1 && !cluster.options.checkpoints;
  }

  // A view of an open job never lacks nodes, so that means do not wait for them.
  bool awaits_hosts() override { return context_->role.awaits_hosts(*context_, members_.size()); }
};

}  // namespace

std::unique_ptr<Way> make_pair_way(const Config& config, SharedModel& model, Calls& calls) {
  if (is_open(config)) return std::make_unique<OpenPairWay>(config, model, calls);
  return std::make_unique<FixedPairWay>(config, model, calls);
}

}  // namespace starling::embedding
