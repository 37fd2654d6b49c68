#include "node/embedding/views/program_role.h"

#include <utility>

#include "node/cluster/fixed/fixed_cluster.h"
#include "node/cluster/membership/waits.h"
#include "node/cluster/open/open_job.h"
#include "node/embedding/views/program_context.h"

namespace starling::embedding {

namespace {

class FixedRole final : public ProgramRole {
 public:
  FixedRole(Member& member, ProgramState& program) : member_(member), program_(program) {}

  ClusterKind& kind() override { return cluster_; }
  bool may_switch() const override { return member_.has_all(member_.view); }

  void begin_view(ProgramContext& context, const Start& start, const View* before) override {
    if (!start.has_runner) use_disk(context);
    if (before)
      return member_.options.log("from step " + std::to_string(member_.local.step) + ": " +
                                 describe_change(member_, *before));
    if (!member_.local.has_model && !program_.inner && !member_.has_all(member_.view))
      context.notify("the job begins with " + describe_members(member_) +
                     "; if it has ended before, this run replaces its result");
    member_.options.log(
        "running with " + std::to_string(member_.view.size()) + " of " +
        std::to_string(member_.state.listed().size()) + " nodes, " +
        (program_.inner ? "algorithm " + start.parameters.algorithm.kind : "mixing in place"));
  }

 private:
  // A guest has only the state of a neighbor's program. If that neighbor has died before it could
  // give its model, the view compares the files.
  void use_disk(ProgramContext& context) {
    History& history = program_.model->history;
    if (program_.opened || history.has_model) return;
    program_.joined_state.reset();
    context.read_newest_checkpoint();
    if (!history.has_model) return;
    if (program_.way->memory()) history.spoiled = 1;
    program_.is_outdated = false;
    member_.options.warn(
        "no member has a model in its memory; this node has a checkpoint of step " +
        std::to_string(history.mixes));
  }

  Member& member_;
  ProgramState& program_;
  FixedCluster cluster_{member_};
};

// A program goes on when its host moves to another partition. It keeps its own counts, and gets the
// model of that partition like a process that joins.
class OpenRole final : public ProgramRole {
 public:
  OpenRole(Member& member, ProgramState& program) : member_(member), program_(program) {}

  ClusterKind& kind() override { return job_; }
  std::optional<NodeId> slot() const override { return member_.self; }
  bool believes_any_stop() const override { return true; }

  void enter(ProgramContext& context) override {
    const Entry& entry = join_.entry();
    History& history = program_.model->history;
    program_.is_member = false;
    program_.file.reset();
    program_.neighbor_calls.leave_job();
    program_.newest_values.leave_job();
    program_.clock->move_to(entry.slot, entry.founds && program_.opened ? entry.own_progress : 0);
    if (!entry.notice.empty()) context.notify(entry.notice);
    if (!program_.opened) {
      program_.joined_state.reset();
      history = {.has_model = 1};
      return;
    }
    // Where mixes wait, the old model stays until the view has brought the new one.
    const bool has_own_pace = program_.way->has_own_pace();
    member_.local = {true, history.mixes, {}, {}};
    history = {.has_model = entry.founds || !has_own_pace ? 1u : 0u,
               .mixes = entry.founds || has_own_pace ? history.mixes : 0};
  }

  void begin_view(ProgramContext&, const Start&, const View*) override {
    const bool has_moved = !join_.entry().founds && !program_.is_member;
    program_.is_outdated |= has_moved && !program_.way->has_own_pace();
  }

  // A host may gossip for long before its first view. It has a current model, and has missed no
  // call, so it gets the history of the others. Only they can have a result to give.
  void align(std::vector<History>& of_all) const override {
    if (!program_.way->has_own_pace()) return;
    const History elder = std::ranges::max(of_all, {}, [](const History& one) {
      return std::pair(one.begun.number, one.collectives);
    });
    for (History& one : of_all) {
      if (one.begun.number > 0 || elder.begun.number == 0 || one.is_file) continue;
      one.collectives = elder.collectives;
      one.model = elder.model;
      one.begun = elder.begun;
      one.holds_mean = 0;
      one.spoiled = 1;
    }
  }

  // The members change all the time, so the result keeps only the first view and the latest one.
  void record_view(ProgramContext& context, const View& next) override {
    auto& views = context.result.views;
    if (views.empty()) return;
    if (next.size() == 1 && member_.settings.membership.min_nodes <= 1 &&
        views.back().members.size() > 1)
      context.notify(
          "this host has lost all others, and goes on alone; if they are only cut off, it joins "
          "them again when it reaches one");
    if (views.size() > 1) views.pop_back();
  }

  void publish(ProgramContext& context) override {
    if (!program_.is_member) return;
    if (const std::string text = join_.take_warning(); !text.empty()) context.notify(text);
    join_.stand({true, program_.clock->progress(),
                 program_.calls->has_finished() || program_.stop_at.has_value(),
                 program_.makes_last_mean, program_.needs_view()});
  }

  // Gossip would only average this model with the others. So they must come to this host instead.
  void on_load(std::uint64_t progress) override {
    JobNews& news = *program_.clock->news();
    if (member_.state.listed().size() <= 1)
      return news.raise_earlier(progress - std::min(progress, news.made()));
    join_.secede(progress);
    member_.exit = Move{};
  }

 private:
  Member& member_;
  ProgramState& program_;
  JoinHandshake& join_ = *member_.options.join;
  OpenJob job_{member_, join_};
};

}  // namespace

std::unique_ptr<ProgramRole> ProgramRole::make(Member& member, ProgramState& program) {
  if (member.options.join) return std::make_unique<OpenRole>(member, program);
  return std::make_unique<FixedRole>(member, program);
}

}  // namespace starling::embedding
