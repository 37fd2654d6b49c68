// A mix on a large graph has many gossip steps, on a torus about sqrt(n). If the vectors are
// short, a step through the nodes' own buffers spends its time on cache misses and calls. So we
// copy vectors and piggybacks into arrays once, make all steps there, and copy the results back.
//
// The arithmetic repeats that of kernels/mix.h and of merge() in the same order. The tests that
// compare lockstep with nodes on a network hold both to the same bits.
#include "consensus/execution/packed_mix.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <tuple>

#include "consensus/mixing/mixing.h"
#include "consensus/program/operation.h"
#include "consensus/program/piggyback.h"
#include "topology/graph.h"

namespace starling::execution {
namespace {

constexpr int kLeastPackedSteps = 3;           // fewer do not pay for the copies
constexpr std::size_t kMostPackedBytes = 256;  // longer vectors are faster in the wide kernels

auto flags_of(const Piggyback& p) {
  // This names every member, so that a new one does not compile until this file handles it.
  const auto& [vote, requests, stopper, bound, table, probe_size, probe_high, probe_low,
               switch_least, switch_most, objective, disagreement, drift, slow, log_pace, probe,
               probe_before] = p;
  return std::tie(vote, requests, stopper, switch_least, switch_most);
}

}  // namespace

// Flags that all nodes share stay as they are. They differ in few mixes.
template <class Real>
bool PackedMix<Real>::suits(Mixes mixes) {
  const MixOperation<Real>& first = *mixes[0];
  if (first.steps < kLeastPackedSteps || first.has_words() || first.compressed ||
      static_cast<std::size_t>(first.y[0].size()) * sizeof(Real) > kMostPackedBytes)
    return false;
  return std::ranges::all_of(mixes, [&](const MixOperation<Real>* mix) {
    const bool same_plan = mix->plan == first.plan;  // not after the nodes have tuned their own
    return same_plan &&
           (!mix->piggyback || (mix->piggyback->table.empty() &&
                                flags_of(*mix->piggyback) == flags_of(*first.piggyback)));
  });
}

template <class Real>
std::span<const std::uint64_t> PackedMix<Real>::run(Gossip& gossip, Mixes mixes) {
  const MixOperation<Real>& first = *mixes[0];
  const bool rows_change = gossip.changes() || (first.plan && first.plan->relay);
  pack(mixes);
  for (std::uint32_t k = 0; k < static_cast<std::uint32_t>(first.steps); ++k) {
    if (k == 0 || rows_change) read_rows(gossip, first, k);
    mix_vectors(first.scale(), first.omega(k));
    if (first.piggyback) mix_scalars(first.scale(), first.omega(k));
    for (std::size_t i = 0; i < frames_.size(); ++i) frames_[i] += targets_[i];
  }
  unpack(mixes);
  return frames_;
}

template <class Real>
void PackedMix<Real>::pack(Mixes mixes) {
  const std::size_t n = mixes.size();
  const std::size_t bytes = static_cast<std::size_t>(mixes[0]->y[0].size()) * sizeof(Real);
  blocks_ = (bytes + kRegisterBytes - 1) / kRegisterBytes;
  now_.assign(n * blocks_, Block{});
  other_.resize(now_.size());
  frames_.assign(n, 0);
  scalars_.resize(n);
  other_scalars_.resize(n);
  for (std::size_t i = 0; i < n; ++i) {
    if (bytes > 0) std::memcpy(&now_[i * blocks_], mixes[i]->y[0].data(), bytes);
    const Piggyback* p = mixes[i]->piggyback;
    if (!p) continue;
    scalars_[i] = Scalars{{p->objective, p->drift},
                          {p->disagreement, p->slow},
                          {p->log_pace, p->probe},
                          {p->bound, p->probe_size},
                          {p->probe_high, p->probe_low}};
    other_scalars_[i].pace_probe[1] = p->probe_before;
  }
}

template <class Real>
void PackedMix<Real>::unpack(Mixes mixes) {
  const std::size_t bytes = static_cast<std::size_t>(mixes[0]->y[0].size()) * sizeof(Real);
  for (std::size_t i = 0; i < mixes.size(); ++i) {
    MixOperation<Real>& mix = *mixes[i];
    if (bytes > 0)
      std::memcpy(mix.at(static_cast<std::uint32_t>(mix.steps)).data(), &now_[i * blocks_], bytes);
    Piggyback* p = mix.piggyback;
    if (!p) continue;
    const Scalars& s = scalars_[i];
    p->objective = s.objective_drift[0];
    p->drift = s.objective_drift[1];
    p->disagreement = s.disagreement_slow[0];
    p->slow = s.disagreement_slow[1];
    p->log_pace = s.pace_probe[0];
    p->bound = s.bound_size[0];
    p->probe_size = s.bound_size[1];
    p->probe_high = s.high_low[0];
    p->probe_low = s.high_low[1];
    if (mix.scale() == 0) continue;
    p->probe = s.pace_probe[1];
    p->probe_before = other_scalars_[i].pace_probe[1];
  }
}

template <class Real>
void PackedMix<Real>::read_rows(Gossip& gossip, const MixOperation<Real>& mix, std::uint32_t k) {
  const std::size_t n = frames_.size();
  row_.resize(n + 1);
  excess_.resize(n);
  targets_.resize(n);
  sources_.clear();
  weights_.clear();
  for (NodeId i = 0; i < n; ++i) {
    const GossipRow row = gossip.row(mix.round, k, mix.plan, i);
    for (std::size_t e = 0; e < row.sources.size(); ++e) {
      sources_.push_back(row.sources[e]);
      weights_.push_back(row.weights[e]);
    }
    row_[i + 1] = sources_.size();
    excess_[i] = row.excess;
    targets_[i] = row.targets.size();
  }
}

template <class Real>
void PackedMix<Real>::mix_vectors(double scale, double omega) {
  const auto momentum = static_cast<Real>(omega);
  const std::size_t blocks = blocks_;
  const Block* const now = now_.data();
  const NodeId* const sources = sources_.data();
  const double* const weights = weights_.data();
  const auto weight = [=](std::size_t e) { return static_cast<Real>(weights[e] * scale); };
  for (std::size_t i = 0; blocks > 0 && i < frames_.size(); ++i) {
    const std::size_t begin = row_[i], end = row_[i + 1];
    const auto excess = static_cast<Real>(excess_[i]);
    Block* const out = &other_[i * blocks];
    if (omega == 0 && excess == 0 && (begin == end || (begin + 1 == end && weight(begin) == 1))) {
      std::copy_n(now + (begin == end ? i : sources[begin]) * blocks, blocks, out);
      continue;
    }
    for (std::size_t b = 0; b < blocks; ++b) {
      const Lanes own = now[i * blocks + b].lanes, previous = out[b].lanes;
      const auto pull = [&](std::size_t e) {
        return weight(e) * (now[sources[e] * blocks + b].lanes - own);
      };
      Lanes sum = begin < end ? pull(begin) : Lanes{};
      for (std::size_t e = begin + 1; e < end; ++e) sum += pull(e);
      sum = omega == 0 ? own + sum : previous + momentum * ((own - previous) + sum);
      out[b].lanes = excess == 0 ? sum : sum + excess * own;
    }
  }
  now_.swap(other_);
}

template <class Real>
void PackedMix<Real>::mix_scalars(double scale, double omega) {
  const auto larger = [](Pair a, Pair b) { return a < b ? b : a; };  // as std::max, also for NaN
  const Scalars* const now = scalars_.data();
  const Pair scales{1, scale};  // only the probe is scaled
  for (std::size_t i = 0; i < frames_.size(); ++i) {
    const Scalars& own = now[i];
    Scalars sum{{}, {}, {}, own.bound_size, own.high_low};
    for (std::size_t e = row_[i], end = row_[i + 1]; e < end; ++e) {
      const Scalars& other = now[sources_[e]];
      const double w = weights_[e];
      sum.objective_drift += w * (other.objective_drift - own.objective_drift);
      sum.disagreement_slow += w * (other.disagreement_slow - own.disagreement_slow);
      sum.pace_probe += scales * w * (other.pace_probe - own.pace_probe);
      sum.bound_size = larger(sum.bound_size, other.bound_size);
      sum.high_low = larger(sum.high_low, other.high_low);
    }
    Scalars& out = other_scalars_[i];
    const double before = out.pace_probe[1];
    Pair pace_probe = own.pace_probe + sum.pace_probe;
    if (omega != 0)
      pace_probe[1] = before + omega * ((own.pace_probe[1] - before) + sum.pace_probe[1]);
    out = Scalars{own.objective_drift + sum.objective_drift,
                  own.disagreement_slow + sum.disagreement_slow, pace_probe, sum.bound_size,
                  sum.high_low};
  }
  scalars_.swap(other_scalars_);
}

template class PackedMix<float>;
template class PackedMix<double>;

}  // namespace starling::execution
