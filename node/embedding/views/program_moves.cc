// A program goes on when its host moves to another part of an open job. It keeps its own counts,
// and gets the model of that part like a process that joins.

#include <utility>

#include "node/cluster/open/join_handshake.h"
#include "node/embedding/views/program_context.h"

namespace starling::embedding {

void ProgramContext::enter_job() {
  const Entry& entry = cluster.options.join->entry();
  History& history = program.model->history;
  program.is_member = false;
  program.file.reset();
  program.neighbor_calls.leave_job();
  program.newest_values.leave_job();
  program.clock->move_to(entry.slot, entry.founds && program.opened ? entry.own_progress : 0);
  if (!entry.notice.empty()) notify(entry.notice);
  if (!program.opened) {
    program.joined_state.reset();
    history = {.has_model = 1};
    return;
  }
  // Where mixes wait, the old model stays until the view has brought the new one.
  const bool has_own_pace = program.way->has_own_pace();
  local = {true, history.mixes, {}, {}};
  history = {.has_model = entry.founds || !has_own_pace ? 1u : 0u,
             .mixes = entry.founds || has_own_pace ? history.mixes : 0};
}

bool ProgramContext::needs_view() const {
  const Wish wish = program.calls->wish();
  return !program.way->has_own_pace() || (wish && wish->kind != Kind::mix) || program.stop_at ||
         program.says_goodbye || program.neighbor_calls.waits();
}

void ProgramContext::tell_door() {
  if (!cluster.options.join || !program.is_member) return;
  if (const std::string text = cluster.options.join->take_warning(); !text.empty()) notify(text);
  cluster.options.join->stand({true, program.clock->progress(),
                               program.calls->has_finished() || program.stop_at.has_value(),
                               program.makes_last_mean, needs_view()});
}

void ProgramContext::forget_view(const View& next) {
  if (result.views.empty()) return;
  if (next.size() == 1 && settings.membership.min_nodes <= 1 &&
      result.views.back().members.size() > 1)
    notify(
        "this host has lost all others, and goes on alone; if they are only cut off, it joins "
        "them again when it reaches one");
  if (result.views.size() > 1) result.views.pop_back();
}

// Gossip would only average this model with the others. So they must come to this host instead.
void ProgramContext::part_if_loaded() {
  const std::uint64_t progress = std::exchange(program.loaded_progress, 0);
  if (progress == 0) return;
  if (cluster.state.listed().size() > 1) cluster.options.join->part(progress);
  program.clock->news()->raise_earlier(progress -
                                       std::min(progress, program.clock->news()->made()));
}

}  // namespace starling::embedding
