#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "topology/graph.h"

namespace starling::execution {

inline constexpr std::size_t kMaxRequestBytes =
    std::size_t{64} * 1024;  // one control frame holds it

// What has become of one request for another graph, as far as one node knows.
struct SwitchReport {
  enum class State : std::uint8_t { waiting, made, refused, replaced };

  std::uint64_t request = 0;  // secure_word() of its text
  State state = State::waiting;
  std::vector<NodeId> waits_for = {};  // empty: it waits only for a step
  std::string reason = {};             // of a refusal; or a doubt about the new step size

  // --- once it is made
  std::uint64_t step = 0;
  std::string what = {};  // "kind = torus, weights = fdla"
  NodeId members = 0;
  std::optional<double> spectral_gap = {};  // nothing: the nodes have not computed it
  int gossip_steps = 0;
  std::string algorithm = {};
  bool restarts = false;  // the algorithm has started again from the current models
};

}  // namespace starling::execution
