#include "node/participant/participant.h"

#include <csignal>

#include "node/cli/error.h"
#include "node/cluster/membership/waits.h"
#include "node/participant/kept_tuning.h"
#include "node/participant/view_run.h"

namespace starling::participant {

using std::chrono::milliseconds;

namespace {

// A neighbor may only have passed the value on. Then its own message names the next node.
std::string divergence(std::optional<NodeId> first, NodeId self) {
  const std::string text = "diverged: a value is no longer finite; ";
  if (!first || *first == self) return text + "is the step size too large?";
  return text + "node " + std::to_string(*first) +
         " sent the first one; see its log, or try a smaller step size";
}

}  // namespace

std::string ended_before_joining(const NeighborDone& neighbor) {
  return "the run has ended (" + neighbor.done.status + " at step " +
         std::to_string(neighbor.done.step) + ", says node " + std::to_string(neighbor.from) +
         ") before this node could join";
}

Participant::Participant(ParticipantOptions options, ClusterState& state, Network& network,
                         NetworkDriver& driver, Transport& transport, Pool& pool)
    : options_(std::move(options)),
      state_(state),
      network_(network),
      driver_(driver),
      transport_(transport),
      pool_(pool) {}

double Participant::elapsed() const {
  return std::chrono::duration<double>(transport_.now() - started_at_).count();
}

Objective& Participant::objective_in(const View& view) {
  if (options_.own_rows) return options_.own_rows->objective();
  return options_.adoption ? options_.adoption->objective(view.members, view.paces) : *own_;
}

std::optional<Start> Participant::agree(const MayHaveEnded& may_have_ended) {
  std::optional<Start> start = membership_.agree(may_have_ended);
  if (start && options_.checkpoints)
    options_.checkpoints->set_tuning(tuning_to_store(member_.settings, start->parameters));
  return start;
}

std::optional<RunParameters> Participant::join(Objective* own) {
  own_ = own;
  {
    const auto lock = driver_.lock();
    started_at_ = transport_.now();
    if (const auto& grown = options_.grown) {
      started_at_ -= grown->elapsed;
      member_.local = {true, grown->step, grown->model, {}};
      if (grown->agreement.complete())
        state_.merge_statement(state_.graph().nodes(), grown->agreement.revision,
                               grown->agreement.text());
      network_.set_has_model();
    }
    network_.start();
  }
  if (options_.checkpoints && !options_.grown)
    member_.local.snapshots = options_.checkpoints->held();
  std::optional<Start> start = agree([](const DoneBody&) { return false; });
  if (const auto* const neighbor = member_.exit_by<NeighborDone>())
    throw LostError(ended_before_joining(*neighbor));
  if (!start) return std::nullopt;
  if (!member_.has_all(member_.view)) options_.log("starting with " + describe_members(member_));
  step_ = start->step;
  load_checkpoint(*start);
  return std::move(start->parameters);
}

ParticipantResult Participant::result_without_view() const {
  ParticipantResult result;
  result.next = member_.exit;
  return result;
}

std::vector<double> Participant::samples_of_members() {
  const auto lock = driver_.lock();
  std::vector<double> samples;
  for (const NodeId i : member_.view.members)
    samples.push_back(static_cast<double>(state_.samples(i)));
  return samples;
}

void Participant::load_checkpoint(Start& start) {
  if (!options_.checkpoints) return;
  if (start.checkpoint) {
    Snapshot snapshot = options_.checkpoints->read(*start.checkpoint);
    if (start.exact) {
      options_.log("resuming at step " + std::to_string(start.step) + ", exactly");
      snapshot_ = std::move(snapshot);
      const auto tuning = options_.checkpoints->tuning(*start.checkpoint);
      if (tuning &&
          keep_tuning(*tuning, member_.settings, samples_of_members(), start.parameters)) {
        options_.checkpoints->set_tuning(*tuning);
        options_.log("keeping the mixing and the step size of the checkpoint");
      }
    } else {
      options_.log("beginning at step " + std::to_string(start.step) +
                   " with this node's model of step " + std::to_string(start.checkpoint->step));
      member_.local.model = model_in(std::move(snapshot));
    }
  }
  options_.checkpoints->forget_after(start.step);
}

// The gradient reads the vectors of the last view. The others must know why the record is late.
void Participant::finish_gradient() {
  const auto lock = driver_.lock();
  network_.heartbeats.set_busy(true);
  while (!driver_.gradients().poll()) network_.poll(milliseconds(100));
  network_.heartbeats.set_busy(false);
}

// Discards the algorithm and its mixes, keeps x, and waits for the next view. Returns false if the
// node is done instead.
template <class Real>
bool Participant::next_view(std::unique_ptr<ViewRun<Real>>& view, RunTotals& totals) {
  ViewRun<Real>& last = *view;
  if (member_.exit) {
    if (!member_.exit_by<Growth>()) return false;
    last.executor().detach();
    member_.local = last.local_state();
    return false;
  }
  if (last.executor().computing()) finish_gradient();
  last.executor().detach();
  member_.local = last.local_state();
  const View before = member_.view;
  std::optional<Start> agreed =
      agree([&last](const DoneBody& done) { return last.may_have_ended(done); });
  if (!agreed) return false;
  Start& start = *agreed;
  totals.gossip_steps += last.context().gossip_steps();
  totals.sums += last.context().fit().sums;
  totals.result.gradient_use += last.executor().gradient_use();
  options_.log("from step " + std::to_string(start.step) + ": " + describe_change(member_, before) +
               "; mixing_steps=" + std::to_string(start.parameters.mix.steps()) +
               " step_size=" + std::to_string(start.parameters.step_size));
  step_ = start.step;
  if (options_.checkpoints) options_.checkpoints->forget_after(step_);
  view = std::make_unique<ViewRun<Real>>(*this, std::move(start.parameters), start.step,
                                         member_.local.model, totals);
  return true;
}

template <class Real>
void Participant::grow(ViewRun<Real>& view, ParticipantResult& result,
                       const Deliver<Real>& deliver) {
  Growth& growth = *member_.exit_by<Growth>();
  growth.has_model = true;
  growth.model =
      std::move(member_.local.model);  // between two views, it may have received a newer one
  growth.elapsed = transport_.now() - started_at_;
  result.status = RunStatus::left;
  result.steps = step_;
  result.lost = true;
  result.reason = "it was saved when the cluster grew or shrank";
  result.progress = view.runner().progress();
  deliver(view.context(), result);
  send_done(view, result, true);
  result.next = std::move(growth);
}

template <class Real>
ParticipantResult Participant::run(const RunParameters& parameters,
                                   const std::function<void(const ParticipantReport&)>& report,
                                   const Deliver<Real>& deliver) {
  RunTotals totals;
  totals.last_step = transport_.now();
  ParticipantResult& result = totals.result;
  auto view =
      std::make_unique<ViewRun<Real>>(*this, parameters, step_, member_.local.model, totals);
  std::exception_ptr lost;
  const auto keep_model_after = [&](const std::exception& error) {
    view->executor().detach();
    lost = std::current_exception();
    result.lost = true;
    result.steps = step_;
    result.reason = error.what();
  };
  try {
    while (!view->run(report) && next_view<Real>(view, totals)) {
    }
  } catch (const LostError& error) {
    if (options_.signal() == SIGKILL) throw;
    keep_model_after(error);
  } catch (const SettingsError& error) {  // they do not suit the graph of a later view
    keep_model_after(error);
  }
  if (member_.exit_by<Growth>()) {
    grow(*view, result, deliver);
    return std::move(result);
  }
  if (const auto* const neighbor = member_.exit_by<NeighborDone>()) {
    const DoneBody& done = neighbor->done;
    result.ended_by_neighbor = true;
    result.status = status_of(done.status);
    result.steps = step_;
    result.reason = done.reason;
    options_.log("node " + std::to_string(neighbor->from) + " has ended the run (" + done.status +
                 " at step " + std::to_string(done.step) +
                 "), and this node cannot finish its last round");
  } else if (!lost) {
    result.status = view->runner().status();
    result.steps = view->runner().progress().step;
    if (result.status == RunStatus::failed)
      result.reason = view->runner().mixing_failed()
                          ? view->runner().mismatches().back().what
                          : divergence(view->executor().first_non_finite(), options_.self);
  }
  result.wall_seconds = elapsed();
  result.is_out_of_time = view->runner().piggyback().requests & Piggyback::kOutOfTime;
  result.gossip_steps = totals.gossip_steps;
  result.gossip_steps += view->context().gossip_steps();
  result.gradient_use += view->executor().gradient_use();
  result.events = view->executor().events();
  if (member_.settings.privacy.on()) {
    // An earlier process of this node may have worked in all steps before the first view. A live
    // node replaces this estimate by the count in its PrivacyLedger.
    const std::uint64_t earlier =
        result.views[0].step * static_cast<std::uint64_t>(member_.settings.algorithm.local_steps);
    result.epsilon = privacy_epsilon(member_.settings.privacy, member_.settings.algorithm.batch,
                                     options_.samples, earlier + result.gradient_use.computed);
  }
  result.progress = view->runner().progress();
  result.mixing = view->runner().mixing();
  result.mixing.sums += totals.sums;
  result.algorithm = view->runner().algorithm();
  if (const std::string& note = view->context().fit().note; !note.empty() && !lost)
    (result.status == RunStatus::failed ? result.reason : result.warning) = note;
  deliver(view->context(), result);
  if (lost || (result.status != RunStatus::converged && result.status != RunStatus::failed))
    view->save_last_model(result.steps);
  if (lost) std::rethrow_exception(lost);
  if (options_.checkpoints && result.status == RunStatus::converged)
    options_.checkpoints->forget_all();
  send_done(*view, result, result.ended_by_neighbor);
  if (view->runner().piggyback().stopper > 0) report_stop();
  return result;
}

template <class Real>
void Participant::send_done(ViewRun<Real>& view, ParticipantResult& result, bool abandon) {
  const auto lock = driver_.lock();
  const int code = result.status == RunStatus::budget   ? 3
                   : result.status == RunStatus::failed ? 1
                                                        : 0;
  // A sum has needed all members, and so have as many steps as there are members.
  if (result.mixing.sums == 0 && result.steps < result.views[0].step + member_.view.size())
    let_neighbors_begin(network_, options_);
  const std::string status(code == 1 ? kFailedTogether : to_string(result.status));
  const DoneBody done{result.steps, code, status, result.reason};
  const auto meanwhile = [&] {
    view.executor().advance();
    // The neighbors leave a view that has changed, so they would never take its last frames.
    if (state_.view_with_leavers(member_.self, member_.started_counters).id != member_.view.id)
      network_.farewell.begin(done, true);
  };
  const auto is_hurried = [this] { return options_.signal() != 0; };
  send_done_and_wait(network_, options_, done, abandon, is_hurried, meanwhile);
  if (result.status != RunStatus::left && !is_hurried()) {
    cluster_.spread_end();
    send_done_and_wait(network_, options_, done, true, is_hurried);
  }
  result.bytes_sent = network_.data_bytes();
  result.control_bytes_sent = network_.control_bytes();
}

// The request travels with the vectors, where any member can write. So only signed names count.
void Participant::report_stop() {
  const auto lock = driver_.lock();
  for (const NodeId i : member_.view.members)
    if (state_.wishes(i).stop)
      return options_.audit("node " + std::to_string(i) + " has asked all nodes to stop");
  options_.audit("a member has asked all nodes to stop, and its signature has not arrived");
}

template ParticipantResult Participant::run<float>(
    const RunParameters&, const std::function<void(const ParticipantReport&)>&,
    const Deliver<float>&);
template ParticipantResult Participant::run<double>(
    const RunParameters&, const std::function<void(const ParticipantReport&)>&,
    const Deliver<double>&);

}  // namespace starling::participant
