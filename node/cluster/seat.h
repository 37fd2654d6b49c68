#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "topology/graph.h"

namespace starling::cluster {

// The ids of an open job are seats. A host that arrives takes a free one, so the ids, and all
// that a node keeps per id, depend only on how many hosts were ever there at once.
inline constexpr NodeId kSeats = 1024;

// Who has a seat. Of two copies, the larger one is the later one.
struct Seat {
  // Names the host. The upper bits count the holders of this seat, and the others are random, so
  // that of two claims one wins. 0: the seat was never taken.
  std::uint64_t ticket = 0;
  bool is_gone = false;        // the others have given the host up; it cannot take this back
  std::uint64_t revision = 0;  // of the fields below; only the host raises it
  bool has_model = false;
  std::string address = {};  // its endpoints, separated by spaces; empty: it only dials
  std::uint32_t origin = 0;  // the same for a process and those that are started in its place

  static constexpr int kRandomBits = 24;
  std::uint64_t next_ticket(std::uint64_t random) const {
    return ((ticket >> kRandomBits) + 1) << kRandomBits | random % (1 << kRandomBits);
  }
  bool is_taken() const { return ticket != 0 && !is_gone; }
  bool belongs_to(std::uint64_t holder) const { return is_taken() && ticket == holder; }
  auto operator<=>(const Seat&) const = default;
};
using Seats = std::map<NodeId, Seat>;

// The host in seat `self` dials the seats with the lowest of these numbers. They are as good as
// random, so the graph is an expander, and a replacement gets the neighbors of its predecessor.
std::uint64_t distance_of(NodeId self, NodeId other);

}  // namespace starling::cluster
