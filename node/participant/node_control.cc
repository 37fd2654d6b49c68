#include "node/participant/node_control.h"

#include <spdlog/spdlog.h>

#include <csignal>
#include <utility>

#include "node/cli/error.h"

namespace starling::participant {

NodeControl::NodeControl(const Config& config, NodeId id, const std::string& node_folder,
                         std::function<int()> signal, spdlog::logger& log)
    : signal_(std::move(signal)), log_(log), files_(node_folder), board_(config, id) {
  if (!config.local.web.empty()) {
    page_.emplace(config.local.web, config.local.web_token_file);
    const std::string url = page_->serve([this] { return snapshot(); });
    board_.set_web(url);
    log_.info("live page: {}", url);
  }
  files_.clear();  // a request to an earlier process must not end this one
  files_.answer(snapshot());
  watch_.emplace([this] { take_requests(); });
}

NodeControl::~NodeControl() {
  watch_.reset();
  page_.reset();
  files_.clear();
}

void NodeControl::attach(ParticipantOptions& options, const ClusterState& state, Network& network,
                         NetworkDriver& driver, std::function<void()> at_beats) {
  const auto observe = [this, &state, &network] { board_.observe(state, network); };
  options.signal = [this] { return signal(); };
  options.on_waiting = [this, observe] {
    observe();
    board_.begin_waiting();
  };
  options.on_view_start = [this, observe, &driver,
                           then = options.on_view_start](const ViewStart& start) {
    then(start);
    const auto lock = driver.lock();
    observe();
    board_.begin_view(start);
  };
  if (Checkpoints* const disk = options.checkpoints.get()) {
    if (!disk->held().empty()) board_.set_checkpoint(disk->held().back().step, false);
    disk->on_write = [this](std::uint64_t step) { board_.set_checkpoint(step, true); };
  }
  for (auto* const write : {&options.log, &options.warn})
    *write = [this, then = *write](const std::string& text) {
      board_.add_event(text);
      then(text);
    };
  const auto lock = driver.lock();
  network.call_at_beats([observe, at_beats = std::move(at_beats)] {
    observe();
    at_beats();
  });
}

int NodeControl::signal() {
  const int own = signal_();
  if (own == 0) return requested_;
  signaled_ = true;
  return own;
}

NodeStatus NodeControl::snapshot() const {
  NodeStatus status = board_.snapshot();
  status.stopping = signaled_ || requested_ != 0;
  return status;
}

void NodeControl::take_requests() try {
  const bool stop = files_.take(OperatorRequest::stop);
  if ((stop || files_.take(OperatorRequest::leave)) && requested_ == 0) {
    log_.info("starling stop asks this node to {}", stop ? "stop the run" : "leave");
    requested_ = stop ? SIGINT : SIGTERM;
  }
  if (files_.take(OperatorRequest::status)) files_.answer(snapshot());
} catch (const RunError& error) {
  log_.warn("cannot answer starling status: {}", error.what());
}

}  // namespace starling::participant
