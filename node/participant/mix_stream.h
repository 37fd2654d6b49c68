#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include <algorithm>
#include <cmath>
#include <optional>
#include "consensus/mixing/mixing.h"
#include "consensus/program/context.h"
#include "node/cluster/link.h"

namespace starling::participant {

// What all mixes of one node share until the graph changes. Nodes are ranks in the view.
template <class Real>
struct MixSetup {
  NodeId self = 0;
  NodeId id = 0;              // of this node in the configuration
  Gossip& gossip;             // the rows of W
  std::vector<NodeId> ranks;  // ascending: the neighbors in any round
  std::vector<Link*> links;   // to these neighbors
  Pool& pool;                 // for additional buffers
  std::uint64_t chunk_bytes = 0;
  bool hash_payload = true;
  std::optional<NodeId>& first_non_finite;  // the first node whose values were not finite

  void check_finite(NodeId from, const Real* values, std::size_t count) const {
    if (!first_non_finite &&
        !std::all_of(values, values + count, [](Real v) { return std::isfinite(v); }))
      first_non_finite = from;
  }
};

// One mix on one node: sends the own vector and combines it with those of the neighbors.
template <class Real>
class NodeStream : public StreamSource {
 public:
  explicit NodeStream(std::shared_ptr<const MixSetup<Real>> setup)
      : shared_(std::move(setup)), setup_(*shared_) {}

  // A finished stream can begin again with another operation, if the setup is still the same.
  virtual void begin(MixOperation<Real>& operation) = 0;
  bool made_for(const MixSetup<Real>& setup) const { return &setup == &setup_; }
  // The first `count` values of y_0 are final.
  void filled(std::size_t count) { filled_ = count; }
  // Uses the frames that have arrived. Returns whether there was progress.
  // Errors    ProtocolError for a frame of the wrong shape.
  virtual bool advance() = 0;
  virtual bool finished() const = 0;
  // The first neighbor whose next frame is missing, or null.
  virtual const Link* waiting_for() const = 0;
  // Whether all neighbors have everything and the transport holds no frame of this stream.
  virtual bool released() const = 0;
  void forget() {
    for (Link* link : setup_.links) link->forget_source(number());
  }
  MixOperation<Real>& operation() { return *operation_; }
  std::uint32_t number() const { return operation_->stream; }

  // For a mix that computes for a long time after all frames have arrived. As soon as
  // ready_to_compute(), any thread calls compute(), and then the thread of the node complete().
  virtual bool ready_to_compute() const { return false; }
  virtual void compute() {}
  virtual void complete(Context<Real>&) {}

 protected:
  // Link j of the setup identifies itself as slot j.
  void open() {
    for (std::size_t slot = 0; slot < setup_.links.size(); ++slot)
      setup_.links[slot]->open(operation_->stream, *this, slot);
  }

  const std::shared_ptr<const MixSetup<Real>> shared_;
  const MixSetup<Real>& setup_;
  MixOperation<Real>* operation_ = nullptr;
  std::size_t filled_ = 0;
};

// A neighbor sent an invalid frame. Its session ends, and the run continues.
class ProtocolError : public std::runtime_error {
 public:
  ProtocolError(NodeId from, const std::string& what) : std::runtime_error(what), peer(from) {}
  NodeId peer;
};

// The values of a frame.
// Errors    ProtocolError if it is not chunk `chunk` of gossip step k with `count` values.
template <class Real>
const Real* values_of(const Incoming& frame, NodeId from, std::uint32_t k, std::uint32_t chunk,
                      std::size_t count) {
  if (frame.k != k || frame.chunk != chunk || frame.values.size() != count * sizeof(Real))
    throw ProtocolError(from, "a chunk of the wrong shape");
  return reinterpret_cast<const Real*>(frame.values.data());
}

// Errors    ProtocolError if the piggyback block is invalid.
inline void decode_piggyback(const Incoming& frame, NodeId from, std::size_t table_size,
                             Piggyback& piggyback) {
  if (!decode(frame.piggyback, table_size, piggyback))
    throw ProtocolError(from, "an invalid piggyback block");
}

// The frames of one vector: their hashes, and which chunks the transport still holds.
//
// Threads   the thread of the node; the transport returns frames on its own thread.
class SentVector {
 public:
  void begin(const Chunks& chunks);
  // Chunk `chunk` of y, which belongs to gossip step k. The frame refers to y and keeps its buffer
  // alive, unless the chunk is small enough to be copied.
  template <class Real>
  Outgoing frame(const Vector<Real>& y, std::uint32_t k, std::uint32_t chunk, bool hash);
  // The same for bytes that the caller keeps until they are sent.
  Outgoing frame(std::span<const std::byte> values, std::uint32_t k, std::uint32_t chunk,
                 bool hash);
  bool in_flight(std::uint32_t chunk) const {
    return (*counts_)[chunk].load(std::memory_order_acquire) != 0;
  }
  bool in_flight() const;
  // The vector has a new buffer. Frames of the old buffer do not matter any more.
  void forget();

  std::vector<std::byte> piggyback;  // of the gossip step that the vector belongs to

 private:
  // For each chunk, the number of frames that the transport holds.
  using Counts = std::shared_ptr<std::vector<std::atomic<int>>>;
  Chunks chunks_;
  Counts counts_;
  std::vector<std::uint64_t> hashes_;
  std::vector<std::uint32_t> hashed_steps_;  // the gossip step of each hash
};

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

}  // namespace starling::participant
