#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/cli/error.h"
#include "node/data/experiment/common_rows.h"
#include "node/data/experiment/experiment.h"
#include "node/data/experiment/own_rows.h"
#include "node/network/cluster/network_driver.h"
#include "node/runtime/life/live_cluster.h"
#include "node/simulation/fiber.h"
#include "node/simulation/probe_record.h"
#include "node/simulation/sim_disk.h"
#include "node/simulation/speeds.h"
#include "topology/random.h"

namespace starling::simulation {

// Computes a gradient at once, but reports it later in virtual time. The node mixes meanwhile, as
// with the worker thread of a process.
class VirtualGradients final : public GradientExecutor {
 public:
  // rows: that a gradient reads, relative to the rows that the configuration gives this node
  VirtualGradients(SimTransport& transport, GradientTimes times, std::function<double()> rows)
      : transport_(transport), times_(std::move(times)), rows_(std::move(rows)) {}

  bool start(std::function<void()> job, Duration&) override {
    job();
    const auto span = std::chrono::duration_cast<Instant>(times_.next(transport_.now()) * rows_());
    if (span <= Instant(0)) return true;
    ends_ = transport_.now() + span;
    transport_.wake_after(span);
    return false;
  }
  bool poll() override {
    if (!ends_ || transport_.now() < *ends_) return false;
    ends_.reset();
    return true;
  }
  void wait() override { ends_.reset(); }

 private:
  SimTransport& transport_;
  GradientTimes times_;
  const std::function<double()> rows_;
  std::optional<Instant> ends_;
};

// A view at the moment in which a node began it.
struct SimView {
  std::uint64_t id = 0;  // 0: the node has begun without an agreed view
  std::vector<NodeId> members;
  std::vector<std::uint64_t> paces;  // View
  std::uint64_t step = 0;
  std::shared_ptr<const RunParameters> parameters;
  std::shared_ptr<const Settings> settings;
  std::vector<std::byte> model;     // x
  std::optional<Snapshot> resumed;  // the checkpoint from which the node continued
  double at_s = 0;
  double until_s = 0;  // the last report of the node in this view
  // With rows of its own: f_i of this node, and the hash of the scaling that the members agreed on.
  std::shared_ptr<Objective> own_objective{};
  std::uint64_t scaling = 0;
  std::uint64_t progress = 0;  // ViewStart::progress
};

// The result of one start of a node.
struct SimEnding {
  NodeId node = 0;
  std::uint32_t start = 0;                            // 0 for the first start of this node
  NodeId configured = 0;                              // the nodes in its address book
  bool has_later_book = false, brings_model = false;  // from the cluster of the earlier book
  double started_s = 0;
  struct {
    std::uint64_t step = 0, interval = 0;  // of its newest checkpoint; since the one before
    std::uint64_t progress = 0;            // of that checkpoint, in pairwise gossip
  } disk;                                  // at the start
  static constexpr int kKilled = -1, kGrown = -2;
  int code = kKilled;                // exit code
  std::optional<double> signaled_s;  // the first SIGTERM
  std::uint64_t signaled_step = 0;
  double sent_s = 0;   // when the node last reported that it had sent vectors
  std::string reason;  // the error message
  ParticipantResult result;
  std::vector<std::byte> model;
  std::map<std::string, std::vector<double>> states;  // of the algorithm, with parcels
  std::vector<ContractionRecorder::Record> mixes;
  DropCounts drops;
  std::string log;
  std::vector<std::vector<std::byte>> offered, fetched;  // models for guests, and as a guest
  std::vector<SimView> views;                            // all that this node began
  std::shared_ptr<const Growth> growth;                  // with kGrown
  std::vector<std::uint64_t> rows;  // of the last view, if rows can move (adoption.h)
  double most_relative_rows = 1;    // in any gradient, over its own; the time grows with them
  struct Step {
    double at_s = 0;
    std::uint64_t step = 0;
    std::size_t lines = 0;  // in the log before it; the clock may stand still for many steps
  };
  std::vector<Step> steps;       // each change of its step
  std::vector<double> logged_s;  // the times of all lines in its log file
  double keeps_out_until_s = 0;  // a node that flaps, as it has announced
  std::vector<std::pair<double, SwitchReport>> switch_reports;  // with their times
  ProbeRecord probe;                                            // of a program
  double at_s = 0;
};

// One start of a simulated node: the parts of a node process, on a fiber and a simulated transport.
class SimNode : public NodeEvents {
 public:
  struct Options {
    NodeId self = 0;
    std::string instance;
    SimTransport::Options transport;
    Speeds speeds;
    std::uint64_t seed = 1;
    std::uint32_t start = 0;  // 0 for the first start of this node
    bool has_later_book = false;
  };
  // objective: null for a program, which is a ProbeProgram.
  SimNode(Options options, const Config& config, const Experiment& experiment, Objective* objective,
          EventQueue& events, SimNetwork& network, FrameCounter& frame_counter);

  void start() { fiber_.resume(); }
  // Like kill -9, or like a power failure if silent.
  void kill(bool silent);
  void ask(EndRequest request);
  // Until then, it sends only heartbeats once it has written a checkpoint.
  void hang_disk(Instant until) { disk_hangs_until_ = until; }
  bool ended() const { return fiber_.done(); }
  SimTransport& transport() { return transport_; }
  const SimEnding& ending() const { return ending_; }
  NodeId id() const { return options_.self; }

  // From the last report of the node.
  std::uint64_t step() const { return step_; }
  const std::optional<NodeId>& waiting_for() const { return waiting_for_; }
  Instant moved_at() const { return moved_at_; }  // when the step last changed

 protected:
  // Changes the options that follow from the configuration.
  virtual void customize(NetworkOptions&, ParticipantOptions&) = 0;
  virtual void on_report(const ParticipantReport&) = 0;
  virtual void on_growth() = 0;  // the node has ended with kGrown

 private:
  void on_text(Level level, const std::string& text) override;
  void on_waiting() override { in_view_ = false; }
  void on_view_start(const ViewStart& view) override;
  void on_switch(const SwitchReport& report) override {
    ending_.switch_reports.emplace_back(seconds_since_start(), report);
  }
  void on_transfer(std::span<const std::byte> model, bool received) override {
    (received ? ending_.fetched : ending_.offered).emplace_back(model.begin(), model.end());
  }
  EndRequest end_request() override { return request_; }
  void live();
  void note_start(const ParticipantOptions& setup);
  ParticipantOptions options_with_rows();
  double seconds_since_start() const;
  template <class Real>
  void take_part(const LiveCluster& cluster, std::uint64_t& step);
  void mix_in_place(LiveCluster cluster);
  void note(const ParticipantReport& now);
  void conclude();

  const Options options_;
  const Config& config_;
  const Experiment& experiment_;
  Objective* const objective_;
  EventQueue& events_;
  SimNetwork& network_;
  FrameCounter& frame_counter_;
  Pool pool_;
  Fiber fiber_;
  SimTransport transport_;
  SimEnding ending_;
  std::shared_ptr<OwnRows> own_rows_;        // null: all nodes read the same data
  std::shared_ptr<CommonRows> common_rows_;  // null: this node holds all of those
  bool silent_ = false, in_view_ = false;
  EndRequest request_ = EndRequest::none;
  std::uint64_t step_ = 0, bytes_sent_ = 0;
  std::optional<NodeId> waiting_for_;
  Instant moved_at_{0}, disk_hangs_until_{0};
};

}  // namespace starling::simulation
