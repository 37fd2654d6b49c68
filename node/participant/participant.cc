#include "node/participant/participant.h"

#include <csignal>

#include "node/cli/error.h"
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
      settings_(options_.settings),
      state_(state),
      network_(network),
      driver_(driver),
      transport_(transport),
      pool_(pool),
      membership_(options_, state, network, driver, transport) {}

double Participant::elapsed() const {
  return std::chrono::duration<double>(transport_.now() - started_at_).count();
}

Objective& Participant::objective_in(const View& view) {
  if (options_.own_rows) return options_.own_rows->objective();
  return options_.adoption ? options_.adoption->objective(view.members, view.paces) : *own_;
}

Membership::Start Participant::agree() {
  Membership::Start start = membership_.agree(
      settings_, [this](const View& view) { return constants_of(objective_in(view)); }, local_);
  if (options_.checkpoints)
    options_.checkpoints->set_tuning(tuning_to_store(settings_, start.parameters));
  return start;
}

RunParameters Participant::join(Objective* own) {
  own_ = own;
  {
    const auto lock = driver_.lock();
    started_at_ = transport_.now();
    if (const auto& grown = options_.grown) {
      started_at_ -= grown->elapsed;
      local_ = {true, grown->step, grown->model, {}};
      if (grown->agreement.complete())
        state_.merge_statement(state_.graph().nodes(), grown->agreement.revision,
                               grown->agreement.text());
      network_.set_has_model();
    }
    network_.start();
  }
  try {
    if (options_.checkpoints && !options_.grown) local_.snapshots = options_.checkpoints->held();
    Membership::Start start = agree();
    if (!membership_.has_all_nodes())
      options_.log("starting with " + membership_.describe_members());
    step_ = start.step;
    load_checkpoint(start);
    return std::move(start.parameters);
  } catch (const NeighborDone& neighbor) {
    throw LostError(ended_before_joining(neighbor));
  }
}

std::vector<double> Participant::samples_of_members() {
  const auto lock = driver_.lock();
  std::vector<double> samples;
  for (const NodeId i : membership_.view().members)
    samples.push_back(static_cast<double>(state_.samples(i)));
  return samples;
}

void Participant::load_checkpoint(Membership::Start& start) {
  if (!options_.checkpoints) return;
  if (start.checkpoint) {
    Snapshot snapshot = options_.checkpoints->read(*start.checkpoint);
    if (start.exact) {
      options_.log("resuming at step " + std::to_string(start.step) + ", exactly");
      snapshot_ = std::move(snapshot);
      const auto tuning = options_.checkpoints->tuning(*start.checkpoint);
      if (tuning && keep_tuning(*tuning, settings_, samples_of_members(), start.parameters)) {
        options_.checkpoints->set_tuning(*tuning);
        options_.log("keeping the mixing and the step size of the checkpoint");
      }
    } else {
      options_.log("beginning at step " + std::to_string(start.step) +
                   " with this node's model of step " + std::to_string(start.checkpoint->step));
      local_.model = model_in(std::move(snapshot));
    }
  }
  options_.checkpoints->forget_after(start.step);
}

// The gradient reads the vectors of the last view. The others must know why the record is late.
void Participant::finish_gradient() {
  const auto lock = driver_.lock();
  network_.set_busy(true);
  while (!driver_.gradients().poll()) network_.poll(milliseconds(100));
  network_.set_busy(false);
}

// Discards the algorithm and its mixes, keeps x, and waits for the next view.
template <class Real>
std::unique_ptr<Participant::ViewRun<Real>> Participant::next_view(ViewRun<Real>& last,
                                                                   RunTotals& totals) {
  if (last.executor().computing()) finish_gradient();
  last.executor().detach();
  local_ = last.local_state();
  local_.may_have_ended = [&last](const DoneBody& done) { return last.may_have_ended(done); };
  const View before = membership_.view();
  Membership::Start start = agree();
  local_.may_have_ended = nullptr;
  totals.gossip_steps += last.context().gossip_steps();
  totals.sums += last.context().fit().sums;
  totals.result.gradient_use += last.executor().gradient_use();
  options_.log("from step " + std::to_string(start.step) + ": " +
               membership_.describe_change(before) +
               "; mixing_steps=" + std::to_string(start.parameters.mix.steps()) +
               " step_size=" + std::to_string(start.parameters.step_size));
  step_ = start.step;
  if (options_.checkpoints) options_.checkpoints->forget_after(step_);
  return std::make_unique<ViewRun<Real>>(*this, std::move(start.parameters), start.step,
                                         local_.model, totals);
}

template <class Real>
ParticipantResult Participant::run(const RunParameters& parameters,
                                   const std::function<void(const ParticipantReport&)>& report,
                                   const Deliver<Real>& deliver) {
  RunTotals totals;
  totals.last_step = transport_.now();
  ParticipantResult& result = totals.result;
  auto view = std::make_unique<ViewRun<Real>>(*this, parameters, step_, local_.model, totals);
  std::exception_ptr lost;
  const auto keep_model_after = [&](const std::exception& error) {
    view->executor().detach();
    lost = std::current_exception();
    result.lost = true;
    result.steps = step_;
    result.reason = error.what();
  };
  try {
    while (!view->run(report)) view = next_view<Real>(*view, totals);
    result.status = view->runner().status();
    result.steps = view->runner().progress().step;
    if (result.status == RunStatus::failed)
      result.reason = view->runner().mixing_failed()
                          ? view->runner().mismatches().back().what
                          : divergence(view->executor().first_non_finite(), options_.self);
  } catch (Growth& growth) {
    view->executor().detach();
    // Between two views, this node may have received a newer model.
    growth.has_model = true;
    growth.model = local_.may_have_ended ? local_.model : view->local_state().model;
    growth.elapsed = transport_.now() - started_at_;
    result.status = RunStatus::left;
    result.steps = step_;
    result.lost = true;
    result.reason = "it was saved when the cluster grew or shrank";
    result.progress = view->runner().progress();
    deliver(view->context(), result);
    send_done(*view, result, true);
    throw;
  } catch (const NeighborDone& neighbor) {
    result.ended_by_neighbor = true;
    result.status = status_of(neighbor.done.status);
    result.steps = step_;
    result.reason = neighbor.done.reason;
    options_.log("node " + std::to_string(neighbor.from) + " has ended the run (" +
                 neighbor.done.status + " at step " + std::to_string(neighbor.done.step) +
                 "), and this node cannot finish its last round");
  } catch (const LostError& error) {
    if (options_.signal() == SIGKILL) throw;
    keep_model_after(error);
  } catch (const SettingsError& error) {  // they do not suit the graph of a later view
    keep_model_after(error);
  }
  result.wall_seconds = elapsed();
  result.is_out_of_time = view->runner().piggyback().requests & Piggyback::kOutOfTime;
  result.gossip_steps = totals.gossip_steps;
  result.gossip_steps += view->context().gossip_steps();
  result.gradient_use += view->executor().gradient_use();
  result.events = view->executor().events();
  if (settings_.privacy.on()) {
    // An earlier process of this node may have worked in all steps before the first view. A live
    // node replaces this estimate by the count in its PrivacyLedger.
    const std::uint64_t earlier =
        result.views[0].step * static_cast<std::uint64_t>(settings_.algorithm.local_steps);
    result.epsilon = privacy_epsilon(settings_.privacy, settings_.algorithm.batch, options_.samples,
                                     earlier + result.gradient_use.computed);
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

// A node that has not begun cannot tell the end of a neighbor from a start that has failed. So the
// end waits for it, at most for the grace.
void Participant::let_neighbors_begin() {
  const Instant since = transport_.now();
  while (network_.is_ahead_of_a_neighbor() && options_.signal() == 0 &&
         transport_.now() - since < std::chrono::duration<double>(options_.grace_s))
    network_.poll(milliseconds(20));
}

template <class Real>
void Participant::send_done(ViewRun<Real>& view, ParticipantResult& result, bool abandon) {
  const auto lock = driver_.lock();
  const int code = result.status == RunStatus::budget   ? 3
                   : result.status == RunStatus::failed ? 1
                                                        : 0;
  // A sum has needed all members, and so have as many steps as there are members.
  if (result.mixing.sums == 0 && result.steps < result.views[0].step + membership_.view().size())
    let_neighbors_begin();
  const std::string status(code == 1 ? kFailedTogether : to_string(result.status));
  send_done_and_wait(
      network_, transport_, options_, {result.steps, code, status, result.reason}, abandon,
      [this] { return options_.signal() != 0; }, [&view] { view.executor().advance(); });
  result.bytes_sent = network_.data_bytes();
  result.control_bytes_sent = network_.control_bytes();
}

// The request travels with the vectors, where any member can write. So only signed names count.
void Participant::report_stop() {
  const auto lock = driver_.lock();
  for (const NodeId i : membership_.view().members)
    if (state_.wishes(i).stop)
      return options_.audit("node " + std::to_string(i) + " has asked all nodes to stop");
  options_.audit("a member has asked all nodes to stop, and its signature has not arrived");
}

void Participant::leave_failed(int code, const Reason& reason) {
  auto lock = driver_.lock();
  let_neighbors_begin();
  network_.finish({step_, code, "failed", reason.text, reason.code}, true);
  const Instant begin = transport_.now();  // a REFUSE or DONE may still be on its way
  while (transport_.now() < begin + milliseconds(150) ||
         (!network_.finished() && transport_.now() < begin + milliseconds(500)))
    network_.poll(milliseconds(20));
}

template ParticipantResult Participant::run<float>(
    const RunParameters&, const std::function<void(const ParticipantReport&)>&,
    const Deliver<float>&);
template ParticipantResult Participant::run<double>(
    const RunParameters&, const std::function<void(const ParticipantReport&)>&,
    const Deliver<double>&);

}  // namespace starling::participant
