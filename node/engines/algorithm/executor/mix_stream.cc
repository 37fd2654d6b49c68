#include "node/engines/algorithm/executor/mix_stream.h"

#include <algorithm>
#include <cstring>

#include "consensus/kernels/mix.h"

namespace starling::algorithm {

template <class Real>
void MixStream<Real>::begin(MixOperation<Real>& operation) {
  operation_ = &operation;
  chunks_ =
      Chunks::of(static_cast<std::size_t>(operation.y[0].size()), setup_.chunk_bytes, sizeof(Real));
  chunk_count_ = chunks_.count();
  next_ = 0;
  filled_ = 0;
  read_steps();
  sent_.resize(operation.y.size());
  for (SentVector& sent : sent_) sent.begin(chunks_);
  if (operation.piggyback) sent_[0].piggyback = encode(*operation.piggyback);
  this->open();
}

template <class Real>
void MixStream<Real>::read_steps() {
  rows_differ_ = setup_.gossip.changes() || (operation_->plan && operation_->plan->relay);
  const auto& ranks = setup_.ranks;
  const auto slot_of = [&](NodeId rank) {
    const auto found = std::lower_bound(ranks.begin(), ranks.end(), rank);
    if (found == ranks.end() || *found != rank)
      throw std::logic_error("W has a neighbor without a link");
    return static_cast<std::size_t>(found - ranks.begin());
  };
  steps_.resize(rows_differ_ ? static_cast<std::size_t>(operation_->steps) : 1);
  for (auto& sendings : sendings_) sendings.clear();
  std::uint32_t own = 0;  // gossip steps in which this node receives something
  for (std::uint32_t k = 0; k < steps_.size(); ++k) {
    const GossipRow row = setup_.gossip.row(operation_->round, k, operation_->plan, setup_.self);
    if (rows_differ_)
      for (const NodeId j : row.targets) sendings_[slot_of(j)].push_back({k, own});
    if (rows_differ_ && row.sources.empty() && row.excess == 0) continue;
    Step& step = steps_[own++];
    step.k = k;
    step.sources.clear();
    step.weights.clear();
    for (const NodeId j : row.sources) step.sources.push_back(slot_of(j));
    for (const double w : row.weights)
      step.weights.push_back(static_cast<Real>(w * operation_->scale()));
    step.piggyback_weights.assign(row.weights.begin(), row.weights.end());
    step.excess = row.excess;
  }
  positions_ = chunk_count_ * (rows_differ_ ? own : static_cast<std::uint32_t>(operation_->steps));
}

// The complete chunks of y_0. Then each mixed position completes the same chunk of the next step.
template <class Real>
std::uint32_t MixStream<Real>::available() const {
  if (chunks_.dimension > 0 && filled_ < chunks_.dimension)
    return std::min<std::uint32_t>(static_cast<std::uint32_t>(filled_ / chunks_.length),
                                   chunk_count_);
  return next_ + chunk_count_;
}

template <class Real>
std::uint32_t MixStream<Real>::ready(std::size_t slot) const {
  const std::uint32_t limit = available();
  if (!rows_differ_) return std::min(limit, positions_);
  const std::uint32_t whole = limit / chunk_count_;
  const auto& sendings = sendings_[slot];
  const auto at = std::find_if(sendings.begin(), sendings.end(),
                               [&](const Sending& sending) { return sending.own >= whole; });
  const auto before = static_cast<std::uint32_t>(at - sendings.begin()) * chunk_count_;
  return before + (at != sendings.end() && at->own == whole ? limit % chunk_count_ : 0);
}

template <class Real>
std::uint32_t MixStream<Real>::positions_on_link(std::size_t slot) const {
  if (!rows_differ_) return positions_;
  return static_cast<std::uint32_t>(sendings_[slot].size()) * chunk_count_;
}

template <class Real>
bool MixStream<Real>::advance() {
  bool moved = false;
  while (next_ < positions_ && next_ < available()) {
    const std::uint32_t k = next_ / chunk_count_, chunk = next_ % chunk_count_;
    const Step& now = step(k);
    arrived_.clear();
    for (const std::size_t slot : now.sources) {
      const Incoming* frame = setup_.links[slot]->front(number());
      if (!frame) return moved;
      arrived_.push_back(frame);
    }
    const std::size_t count = chunks_.size(chunk), begin = chunks_.begin(chunk);
    values_.clear();
    for (std::size_t j = 0; j < arrived_.size(); ++j)
      values_.push_back(values_in(*arrived_[j], now, j, rows_differ_ ? now.k : k, chunk));
    if (operation_->piggyback && chunk == 0) mix_piggyback(now, k);
    if (count > 0) {
      make_writable(k + 1, chunk);
      const double omega = operation_->omega(k);
      const Real* own = operation_->at(k).data() + begin;
      Real* out = operation_->at(k + 1).data() + begin;
      if (operation_->has_words()) {
        if (!operation_->step_on_words(rows_differ_ ? now.k : k, now.piggyback_weights, own,
                                       {values_.begin(), values_.end()}, begin, count, out))
          trace_nan<double>(now, own, count);
      } else if (!mix_row<Real>(own, omega != 0 ? out : nullptr, values_, now.weights.data(),
                                static_cast<Real>(omega), static_cast<Real>(now.excess), count,
                                out)) {
        trace_nan<Real>(now, own, count);
      }
    }
    for (const std::size_t slot : now.sources) setup_.links[slot]->consume(number());
    ++next_;
    moved = true;
  }
  if (finished() && operation_->result.size() == 0) hand_over_result();
  return moved;
}

// Notes whose values are not finite. The words of a short mix show that when read as doubles.
template <class Real>
template <class Value>
void MixStream<Real>::trace_nan(const Step& now, const Real* own, std::size_t count) const {
  const auto below = [count](const Real* chunk, Value limit) {
    std::vector<Value> values(count * sizeof(Real) / sizeof(Value));
    std::memcpy(values.data(), chunk, count * sizeof(Real));
    return std::ranges::all_of(values, [=](Value v) { return std::abs(v) < limit; });
  };
  const auto moderate = [&](const Real* chunk) { return below(chunk, Value(1e12)); };
  const auto note = [&](NodeId from, const Real* chunk, bool has_sound_neighbors) {
    if (below(chunk, INFINITY)) return;
    if (setup_.stops_at_nan && has_sound_neighbors) throw LoneNan{from};
    if (!setup_.first_non_finite) setup_.first_non_finite = from;
  };
  note(setup_.id, own, !values_.empty() && std::ranges::all_of(values_, moderate));
  for (std::size_t j = 0; j < values_.size(); ++j)
    note(setup_.links[now.sources[j]]->peer(), values_[j], moderate(own));
}

// The last y, or a copy if neighbors still need it.
template <class Real>
void MixStream<Real>::hand_over_result() {
  const std::uint32_t last = positions_ / chunk_count_;
  const bool needed = std::any_of(sendings_.begin(), sendings_.end(), [&](const auto& sendings) {
    return !sendings.empty() && sendings.back().own == last;
  });
  if (needed)
    operation_->result = operation_->at(last);
  else
    operation_->result.swap(operation_->at(last));
}

template <class Real>
const Real* MixStream<Real>::values_in(const Incoming& frame, const Step& now, std::size_t source,
                                       std::uint32_t k, std::uint32_t chunk) {
  const NodeId from = setup_.links[now.sources[source]]->peer();
  if (!operation_->compressed) return values_of<Real>(frame, from, k, chunk, chunks_.size(chunk));
  const Encoded& encoded = operation_->compressed.encoded();
  const std::byte* bytes = values_of<std::byte>(frame, from, k, chunk, encoded.chunk(chunk).size());
  decoded_.resize(std::max(decoded_.size(), source + 1));
  Vector<Real>& values = decoded_[source];
  const auto length = static_cast<Eigen::Index>(chunks_.length);
  if (values.size() != length) values = Vector<Real>(setup_.pool, length);
  encoded.read(chunk, bytes, values.data());
  return values.data();
}

template <class Real>
void MixStream<Real>::mix_piggyback(const Step& now, std::uint32_t k) {
  Piggyback& own = *operation_->piggyback;
  piggyback_pointers_.clear();
  for (std::size_t j = 0; j < arrived_.size(); ++j) {
    decode_piggyback(*arrived_[j], setup_.links[now.sources[j]]->peer(), own.table.size(),
                     piggybacks_[j]);
    piggyback_pointers_.push_back(&piggybacks_[j]);
  }
  merge(own, piggyback_pointers_, now.piggyback_weights, operation_->scale(), operation_->omega(k));
  sent(k + 1).piggyback = encode(own);
}

template <class Real>
void MixStream<Real>::make_writable(std::uint32_t k, std::uint32_t chunk) {
  if (!sent(k).in_flight(chunk)) return;
  // A frame of y_{k-2}(c) is still in flight, probably on a broken connection.
  Vector<Real>& y = operation_->at(k);
  Vector<Real> fresh(setup_.pool, y.size());
  static_cast<typename Vector<Real>::Base&>(fresh) = y;
  y = std::move(fresh);
  sent(k).forget();
}

template <class Real>
Outgoing MixStream<Real>::outgoing(std::size_t slot, std::uint32_t position) {
  const std::uint32_t nth = position / chunk_count_, chunk = position % chunk_count_;
  const auto [k, own] = rows_differ_ ? sendings_[slot][nth] : Sending{nth, nth};
  const auto& compressed = operation_->compressed;
  Outgoing out = compressed ? sent(own).frame(compressed.encoded().chunk(chunk), own, chunk,
                                              setup_.hash_payload)
                            : sent(own).frame(operation_->at(own), own, chunk, setup_.hash_payload);
  out.k = static_cast<std::uint16_t>(k);
  if (operation_->piggyback && chunk == 0) out.piggyback = sent(own).piggyback;
  out.monitors = operation_->monitors;
  return out;
}

template <class Real>
bool MixStream<Real>::released() const {
  for (std::size_t slot = 0; slot < setup_.links.size(); ++slot)
    if (!setup_.links[slot]->acknowledged(number(), positions_on_link(slot))) return false;
  return std::none_of(sent_.begin(), sent_.end(),
                      [](const SentVector& sent) { return sent.in_flight(); });
}

template <class Real>
const Link* MixStream<Real>::waiting_for() const {
  if (next_ >= positions_ || next_ >= available()) return nullptr;
  for (const std::size_t slot : step(next_ / chunk_count_).sources)
    if (!setup_.links[slot]->front(number())) return setup_.links[slot];
  return nullptr;
}

template class MixStream<float>;
template class MixStream<double>;

}  // namespace starling::algorithm
