#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "consensus/objectives/objective.h"
#include "consensus/program/context.h"
#include "consensus/program/gradient_use.h"
#include "node/engines/algorithm/executor/mix_stream.h"
#include "node/engines/algorithm/executor/parcel_stream.h"
#include "node/engines/algorithm/executor/patience.h"
#include "node/engines/algorithm/executor/robust_mix_stream.h"
#include "node/network/cluster/network_driver.h"

namespace starling::algorithm {

// Runs the mixes of one live node over its links, and its gradients on the driver's
// GradientExecutor. With shared.synchrony, an algorithm does not wait for late gradients.
//
// Threads   The thread of the node. Call advance() with the lock of the driver.
template <class Real>
class NetworkExecutor final : public Executor<Real> {
 public:
  NetworkExecutor(const Settings& settings, const RunParameters& parameters, const View& view,
                  NodeId self, Objective& objective, Network& network, NetworkDriver& driver,
                  Pool& pool);
  void bind(Context<Real>& context) { context_ = &context; }
  // Stops all access to operations. Call this before the context, which owns them, is destroyed.
  void detach();

  void start_mix(MixOperation<Real>& operation) override;
  void filled(MixOperation<Real>& operation, std::size_t count) override;
  void start_gradient(GradientOperation<Real>& operation) override;
  Objective* taker_of_steps() const override {
    return objective_.has_local_steps() ? &objective_ : nullptr;
  }
  starling_data data() const override { return objective_.data(); }
  CellLimits cell_limits() const override { return objective_.cell_limits(); }
  unsigned timed(unsigned value) override {
    record_event(events_, Event::round, value);
    return value;
  }
  MixingTime mixing_time() const override;

  // At the start of a step, before its first mix, which carries the piggyback.
  void begin_step(Piggyback& piggyback) {
    if (patience_ && !parcels_) patience_->pace().enter(piggyback);
  }
  // Uses everything that has arrived or finished. Returns whether an operation finished.
  bool advance();
  // How long advance() has nothing to do unless a frame arrives or a job finishes; at most `most`.
  Instant idle_time(Instant most) const;
  // The neighbor whose chunk is missing, or null.
  const Link* waiting_for() const;
  // The same for mixes that cannot continue without it. Parcels can.
  const Link* needs_frame_of() const;
  // What the time has decided in this view (events.h). The caller may take the events away.
  std::string& events() { return events_; }
  // Whether a gradient or a robust rule is being computed.
  bool computing() const { return gradient_ || computed_stream_; }
  // The number of mixes that all nodes begin together. Parcels do not count.
  std::uint32_t streams() const { return parcels_ ? num_common_mixes_ : context_->streams(); }
  std::optional<NodeId> first_non_finite() const { return first_non_finite_; }  // MixSetup
  // From now on, a LoneNan stops all mixes. source_of_nan() then names its node.
  void stop_at_nan() { stops_at_nan_ = true; }
  std::optional<NodeId> source_of_nan() const { return source_of_nan_; }
  // Of this view.
  const GradientUse& gradient_use() const { return gradient_use_; }

 private:
  using Streams = std::vector<std::unique_ptr<NodeStream<Real>>>;
  void adopt(const RunParameters& parameters);
  Streams& spare_for(const MixOperation<Real>& operation);
  void begin(GradientOperation<Real>& operation);
  void compute(NodeStream<Real>& stream);
  void finish(GradientOperation<Real>& operation);
  void answer(GradientOperation<Real>& operation);
  void begin_waiting_gradients();
  bool finish_job();
  bool exchange_parcels();
  void recycle();

  Objective& objective_;
  Network& network_;
  NetworkDriver& driver_;
  Context<Real>* context_ = nullptr;
  const View view_;
  const NodeId rank_;
  Pool& pool_;
  const std::uint64_t chunk_bytes_;
  const bool hash_payload_;
  Gossip gossip_;
  const double objective_scale_;
  const RunParameters* adopted_ = nullptr;
  const RunParameters* before_penalty_ = nullptr;  // null: the run does not choose one
  std::shared_ptr<const MixSetup<Real>> setup_;

  // A stream is active until all neighbors have its frames.
  struct Active {
    std::unique_ptr<NodeStream<Real>> stream;
    Instant began{0};
    bool finished = false;  // the context knows that the mix has finished
  };
  std::deque<Active> active_;     // by stream number
  Streams spare_, spare_robust_;  // released streams, for other mixes

  const SynchronySettings synchrony_;
  const std::uint64_t num_steps_;
  std::string events_;
  bool stops_at_nan_ = false;
  std::optional<NodeId> first_non_finite_, source_of_nan_;
  std::unique_ptr<ParcelStream<Real>> parcels_;  // null: mixes wait for all neighbors
  std::uint32_t num_common_mixes_ = 0;
  const Instant created_ = driver_.now();
  Instant mixing_{0};

  const bool robust_;  // vectors need a robust mix
  RobustMix<Real> rule_;
  const std::unique_ptr<SendOverride<Real>> send_override_;  // null on an honest node

  // At most one of these is being computed.
  GradientOperation<Real>* gradient_ = nullptr;
  NodeStream<Real>* computed_stream_ = nullptr;
  std::deque<GradientOperation<Real>*> waiting_gradients_;
  GradientUse gradient_use_;
  Instant asked_{0};                        // when the algorithm last asked for a gradient
  Instant began_{0};                        // when the latest gradient began
  std::optional<Patience<Real>> patience_;  // nothing: waits for every gradient
  GradientExecutor::Duration last_gradient_{0}, last_rule_{0};
};

}  // namespace starling::algorithm
