#include "node/engines/algorithm/executor/network_executor.h"

#include <algorithm>

#include "consensus/execution/requirements.h"
#include "node/network/cluster/network/network.h"

namespace starling::algorithm {

template <class Real>
NetworkExecutor<Real>::NetworkExecutor(const Settings& settings, const RunParameters& parameters,
                                       const View& view, NodeId self, Objective& objective,
                                       Network& network, NetworkDriver& driver, Pool& pool)
    : objective_(objective),
      network_(network),
      driver_(driver),
      view_(view),
      rank_(view.rank(self)),
      pool_(pool),
      chunk_bytes_(settings.chunk),
      hash_payload_(settings.checksum == "payload"),
      gossip_(parameters),
      objective_scale_(parameters.objective_scale.empty() ? 1 : parameters.objective_scale[rank_]),
      synchrony_(settings.synchrony),
      num_steps_(settings.stop.steps),
      robust_(mixes_whole_vectors(settings)),
      rule_(settings.mixing,
            [&objective](const Real* x) { return objective.gradient<Real>(x, nullptr); }),
      send_override_(make_send_override<Real>(settings, self)) {
  if (settings.objective.chooses_penalty()) before_penalty_ = &parameters;
  if (!settings.synchrony.late_gradients()) return;
  // Nobody waits for a node that is alone, so it would only repeat its last gradient.
  SynchronySettings synchrony = settings.synchrony;
  if (view_.size() == 1) synchrony.patience = HUGE_VAL;
  patience_.emplace(synchrony, settings.algorithm.batch > 0, gradient_use_, events_);
}

template <class Real>
void NetworkExecutor<Real>::detach() {
  if (!context_) return;
  driver_.gradients().wait();
  const auto lock = driver_.lock();
  context_ = nullptr;
  for (Active& active : active_) active.stream->forget();
  active_.clear();
  parcels_.reset();
}

// Uses the links and the rows of W of the current graph. A switch brings another graph. The choice
// of a penalty comes before any switch, and changes no edge.
template <class Real>
void NetworkExecutor<Real>::adopt(const RunParameters& parameters) {
  if (adopted_ && adopted_ != before_penalty_)
    network_.rewiring.use(parameters.matrix.graph, context_->streams() - 1);
  adopted_ = &parameters;
  gossip_.adopt(parameters);
  std::vector<Link*> links;
  std::vector<NodeId> ranks;
  for (Link* link : network_.links()) {
    const NodeId peer = link->peer();
    if (!view_.holds(peer) || !parameters.matrix.graph.adjacent(rank_, view_.rank(peer))) continue;
    links.push_back(link);
    ranks.push_back(view_.rank(peer));
  }
  setup_ = std::make_shared<const MixSetup<Real>>(
      MixSetup<Real>{rank_, view_.members[rank_], gossip_, std::move(ranks), std::move(links),
                     pool_, chunk_bytes_, hash_payload_, first_non_finite_, stops_at_nan_});
  if (synchrony_.parcels())
    parcels_ = std::make_unique<ParcelStream<Real>>(setup_, synchrony_, events_);
  spare_.clear();
  spare_robust_.clear();
}

// A mix without a vector only carries the piggyback, which needs no robust rule.
template <class Real>
auto NetworkExecutor<Real>::spare_for(const MixOperation<Real>& operation) -> Streams& {
  return robust_ && operation.y[0].size() > 0 ? spare_robust_ : spare_;
}

template <class Real>
void NetworkExecutor<Real>::start_mix(MixOperation<Real>& operation) {
  const auto lock = driver_.lock();
  if (&context_->parameters() != adopted_) adopt(context_->parameters());
  if (parcels_) {
    if (operation.y[0].size() > 0 && !operation.monitors) return parcels_->begin(operation);
    operation.stream = num_common_mixes_++;
    if (patience_ && operation.piggyback) patience_->pace().enter(*operation.piggyback);
  }
  Streams& spare = spare_for(operation);
  if (spare.empty()) {
    if (&spare == &spare_robust_)
      spare.push_back(make_robust_mix_stream(setup_, rule_, send_override_.get()));
    else
      spare.push_back(std::make_unique<MixStream<Real>>(setup_));
  }
  active_.push_back({std::move(spare.back()), driver_.now()});
  spare.pop_back();
  active_.back().stream->begin(operation);
}

template <class Real>
void NetworkExecutor<Real>::filled(MixOperation<Real>& operation, std::size_t count) {
  const auto lock = driver_.lock();
  for (Active& active : active_)
    if (&active.stream->operation() == &operation) active.stream->filled(count);
  // Poll between the chunks of a long vector. Writing it may take longer than the grace, and the
  // background thread does not poll, because this thread takes the lock so often.
  if (count < static_cast<std::size_t>(operation.y[0].size()))
    network_.poll(Instant(0));
  else
    network_.flush();
}

template <class Real>
MixingTime NetworkExecutor<Real>::mixing_time() const {
  using Seconds = std::chrono::duration<double>;
  return {Seconds(driver_.now() - created_).count(), Seconds(mixing_).count()};
}

template <class Real>
void NetworkExecutor<Real>::start_gradient(GradientOperation<Real>& operation) {
  asked_ = driver_.now();
  if (patience_ && operation.may_be_late)
    patience_->ask(operation, context_->step(), asked_);
  else
    waiting_gradients_.push_back(&operation);
  begin_waiting_gradients();
}

template <class Real>
void NetworkExecutor<Real>::begin_waiting_gradients() {
  while (!computing() && !waiting_gradients_.empty()) {
    GradientOperation<Real>& next = *waiting_gradients_.front();
    waiting_gradients_.pop_front();
    begin(next);
  }
  if (!computing() && patience_ && patience_->needs_job())
    begin(patience_->begin_job(driver_.now()));
}

template <class Real>
void NetworkExecutor<Real>::begin(GradientOperation<Real>& operation) {
  const auto job = [this, &operation] {
    try {
      program::evaluate(objective_, objective_scale_, operation);
    } catch (...) {
      operation.error = std::current_exception();
    }
  };
  began_ = driver_.now();
  if (driver_.gradients().start(job, last_gradient_))
    finish(operation);
  else
    gradient_ = &operation;
}

template <class Real>
void NetworkExecutor<Real>::finish(GradientOperation<Real>& operation) {
  ++gradient_use_.computed;
  gradient_use_.computing_seconds += std::chrono::duration<double>(driver_.now() - began_).count();
  // Parcels have no common step in which to compare with the neighbors. So a broken node must stop
  // here, before its next agreement round says that the whole run has diverged.
  if (synchrony_.parcels() && stops_at_nan_ && !operation.error &&
      !(std::isfinite(operation.value) && operation.result.allFinite())) {
    stops_at_nan_ = none_is_large<Real>(operation.at);
    if (stops_at_nan_) return void(source_of_nan_ = view_.members[rank_]);
  }
  if (!patience_ || !patience_->is_job(operation)) {
    if (!operation.monitors) gradient_use_.use(0);
    answer(operation);
  } else if (GradientOperation<Real>* const request = patience_->end_job(driver_.now())) {
    answer(*request);
  }
}

template <class Real>
void NetworkExecutor<Real>::answer(GradientOperation<Real>& operation) {
  gradient_use_.seconds += std::chrono::duration<double>(driver_.now() - asked_).count();
  context_->finish(operation);
}

template <class Real>
void NetworkExecutor<Real>::compute(NodeStream<Real>& stream) {
  // The worker may need several steps for a late gradient. The mixes do not wait for it.
  if (patience_ && gradient_ && patience_->is_job(*gradient_)) {
    stream.compute();
    return stream.complete(*context_);
  }
  if (computing()) return;
  if (driver_.gradients().start([&stream] { stream.compute(); }, last_rule_))
    stream.complete(*context_);
  else
    computed_stream_ = &stream;
}

// Uses the result of a finished job and starts the gradients that waited for it.
template <class Real>
bool NetworkExecutor<Real>::finish_job() {
  if (!computing() || !driver_.gradients().poll()) return false;
  if (computed_stream_)
    std::exchange(computed_stream_, nullptr)->complete(*context_);
  else
    finish(*std::exchange(gradient_, nullptr));
  begin_waiting_gradients();
  return true;
}

template <class Real>
bool NetworkExecutor<Real>::exchange_parcels() {
  if (parcels_ && context_->parked() && context_->step() >= num_steps_) parcels_->end();
  try {
    if (!parcels_ || !parcels_->advance(driver_.now())) return false;
  } catch (const ProtocolError& error) {
    network_.end_session(error.peer, error.what());
    return false;
  } catch (const LoneNan& nan) {
    source_of_nan_ = nan.source;
    return false;
  }
  for (MixOperation<Real>* mix : parcels_->take_mixes()) {
    context_->finish(*mix);
    context_->release(*mix);
  }
  context_->recorder().clear();  // these mixes are not the same on all nodes
  return true;
}

template <class Real>
Instant NetworkExecutor<Real>::idle_time(Instant most) const {
  const Instant now = driver_.now();
  if (patience_) most = patience_->time_left(now, most);
  const auto deadline = parcels_ ? parcels_->deadline() : std::nullopt;
  if (!deadline) return most;
  // Whole microseconds, because a shorter wait may round to nothing.
  const Instant left = std::chrono::ceil<std::chrono::microseconds>(*deadline - now);
  return std::clamp(left, Instant(0), most);
}

template <class Real>
bool NetworkExecutor<Real>::advance() {
  if (!context_ || source_of_nan_) return false;
  bool any_finished = finish_job();
  any_finished |= exchange_parcels();
  if (GradientOperation<Real>* late = patience_ ? patience_->give_up(driver_.now()) : nullptr) {
    answer(*late);
    any_finished = true;
  }
  for (std::size_t s = 0; s < active_.size(); ++s) {
    if (active_[s].finished) continue;
    NodeStream<Real>& stream = *active_[s].stream;
    try {
      stream.advance();
    } catch (const ProtocolError& error) {
      network_.end_session(error.peer, error.what());
      continue;
    } catch (const LoneNan& nan) {
      source_of_nan_ = nan.source;
      return false;
    }
    if (stream.ready_to_compute()) compute(stream);
    if (!stream.finished()) continue;
    active_[s].finished = any_finished = true;
    if (!stream.operation().monitors) mixing_ += driver_.now() - active_[s].began;
    context_->finish(stream.operation());
  }
  recycle();
  network_.flush();
  return any_finished;
}

template <class Real>
void NetworkExecutor<Real>::recycle() {
  const auto open = std::find_if(active_.begin(), active_.end(),
                                 [](const Active& active) { return !active.finished; });
  network_.finish_streams(open == active_.end() ? streams() : open->stream->number());
  for (auto active = active_.begin(); active != active_.end();) {
    NodeStream<Real>& stream = *active->stream;
    if (!active->finished || !stream.released()) {
      ++active;
      continue;
    }
    stream.forget();
    context_->release(stream.operation());
    if (stream.made_for(*setup_))
      spare_for(stream.operation()).push_back(std::move(active->stream));
    active = active_.erase(active);
  }
}

template <class Real>
const Link* NetworkExecutor<Real>::waiting_for() const {
  // After its last step, an asynchronous node waits for the others to agree on the end.
  return parcels_ && !parcels_->has_ended() ? parcels_->waiting_for() : needs_frame_of();
}

template <class Real>
const Link* NetworkExecutor<Real>::needs_frame_of() const {
  for (const Active& active : active_)
    if (!active.finished) return active.stream->waiting_for();
  return nullptr;
}

template class NetworkExecutor<float>;
template class NetworkExecutor<double>;

}  // namespace starling::algorithm
