#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "node/engines/algorithm/executor/sent_vector.h"
#include "node/runtime/life/node_stream.h"

namespace starling::algorithm {

// A mix by W. It works on positions in ascending order, each as soon as all sources are there:
//
//   position p = k C + c:  chunk c of y_{k+1} from chunk c of y_k, of this node and its sources
//
// So different chunks may be in different gossip steps, and every executor computes the same bits.
//
// On a static graph, y_{k+1}(c) overwrites y_{k-1}(c): a neighbor that has sent y_k(c) has already
// used our y_{k-1}(c). If libzmq still holds a frame of it, the vector moves to a new buffer first.
//
// Where the rows differ between gossip steps (on a changing graph and in a relay), the node skips
// the steps in which it receives nothing. Its positions and its y_k then count only the others.
template <class Real>
class MixStream final : public NodeStream<Real> {
 public:
  explicit MixStream(std::shared_ptr<const MixSetup<Real>> setup)
      : NodeStream<Real>(std::move(setup)),
        piggybacks_(setup_.links.size()),
        sendings_(setup_.links.size()) {}

  void begin(MixOperation<Real>& operation) override;
  bool advance() override;
  bool finished() const override { return next_ == positions_; }
  bool released() const override;
  const Link* waiting_for() const override;

  std::uint32_t ready(std::size_t slot) const override;
  Outgoing outgoing(std::size_t slot, std::uint32_t position) override;

 private:
  // The row of W for one gossip step.
  struct Step {
    std::uint32_t k = 0;                    // its number, if the rows differ
    std::vector<std::size_t> sources;       // slots
    std::vector<Real> weights;              // w_ij times the plan's scale, rounded once
    std::vector<double> piggyback_weights;  // w_ij
    double excess = 0;
  };
  // With different rows: what a neighbor gets in gossip step k.
  struct Sending {
    std::uint32_t k = 0, own = 0;  // y_own of this node
  };
  using NodeStream<Real>::setup_;
  using NodeStream<Real>::operation_;
  using NodeStream<Real>::filled_;
  using NodeStream<Real>::number;

  void read_steps();
  const Step& step(std::uint32_t k) const { return steps_[k % steps_.size()]; }
  SentVector& sent(std::uint32_t k) { return sent_[k % sent_.size()]; }
  std::uint32_t available() const;  // positions whose own values are final
  std::uint32_t positions_on_link(std::size_t slot) const;
  // What a neighbor has sent for this position.
  const Real* values_in(const Incoming& frame, const Step& now, std::size_t source, std::uint32_t k,
                        std::uint32_t chunk);
  void mix_piggyback(const Step& step, std::uint32_t k);
  void make_writable(std::uint32_t k, std::uint32_t chunk);
  template <class Value>
  void trace_nan(const Step& now, const Real* own, std::size_t count) const;
  void hand_over_result();

  Chunks chunks_;
  std::uint32_t chunk_count_ = 1, positions_ = 0, next_ = 0;
  bool rows_differ_ = false;
  std::vector<Step> steps_;       // one for all gossip steps, or one for each if the rows differ
  std::vector<SentVector> sent_;  // of y_k, in the order of the operation's buffers
  std::vector<const Real*> values_;
  std::vector<Vector<Real>> decoded_;  // with a codec: a chunk of each source
  std::vector<const Incoming*> arrived_;
  std::vector<Piggyback> piggybacks_;
  std::vector<const Piggyback*> piggyback_pointers_;
  std::vector<std::vector<Sending>> sendings_;  // on each link, if the rows differ
};

}  // namespace starling::algorithm
