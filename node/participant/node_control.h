#pragma once

#include <spdlog/fwd.h>

#include <atomic>
#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "node/participant/address_watch.h"
#include "node/participant/status_board.h"
#include "node/status/control_files.h"
#include "node/status/web_page.h"

namespace starling::participant {

// What an operator sees of a live node: `starling status`, `stop`, `switch`, and local.web.
class NodeControl {
 public:
  // signal    of the process or the program, as ParticipantOptions::signal
  // Errors    ConfigError for local.web; RunError if the folder cannot be written.
  NodeControl(const Config& config, NodeId id, const std::string& node_folder,
              std::function<int()> signal);
  ~NodeControl();

  void use_log(spdlog::logger& log);  // it must outlive this object
  StatusBoard& board() { return board_; }
  // That signal, or else the one that `starling stop` stands for. Only for the thread of the node.
  int signal();
  std::string take_switch();  // the request of `starling switch`; empty: none

 private:
  NodeStatus snapshot() const;
  void answer();  // starling status
  void take_requests();

  std::function<int()> signal_;
  std::atomic<spdlog::logger*> log_{nullptr};
  ControlFiles files_;
  StatusBoard board_;
  std::atomic<int> requested_{0};
  std::atomic<bool> signaled_{false};
  std::mutex mutex_;
  std::string switch_;  // until the node takes it
  std::optional<WebPage> page_;
  std::optional<Regularly> watch_;
};

}  // namespace starling::participant
