#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "topology/links.h"

namespace starling::topology {

// The machines that the nodes run on, all alike: node i runs on machine i / processes.
struct Machines {
  NodeId processes = 1;     // nodes per machine
  double cores = 2;         // per machine; a node uses one for messages and one for gradients
  bool full_duplex = true;  // a network card sends and receives at the same time
  double gossip_s = 10e-6;  // a node's own work per gossip step: waking up, mixing
  double message_s = 5e-6;  // per message to or from a neighbor
  double byte_s = 0.4e-9;   // per byte of a message: checksum, copy, one pass of the mix
};

// What one gossip step sends over each link in each direction.
struct GossipLoad {
  double bytes = 0;         // all frames with their headers
  double messages = 1;      // frames
  double pieces = 1;        // chunks of a vector; each is mixed and forwarded by itself
  double window = 1 << 20;  // bytes of a vector that may be unacknowledged
  double vectors = 1;       // mixed at the same time, each with its own window
};

// The duration of a gossip step, in seconds.
struct GossipTime {
  double period = 0;  // from one gossip step to the next
  double busy = 0;    // the part in which the cores and the card of the busiest machine work
  double work = 0;    // core-seconds of the machine with the most work
};

// The period of gossip steps in which each node waits only for its neighbors.
//
//   cpu_i  = gossip + degree_i (messages m + bytes b)
//   cores  = sum of cpu_i on the machine / cores, at least its largest cpu_i
//   wire   = the longest time of a connection or line that the machine sends over (WireLoads)
//   busy   = cores + wire for whole vectors, max(cores, wire) for a vector in pieces
//   period = max(busy, latency_ij + (busy_i + busy_j) / (2 pieces), 2 latency_ij bytes / window)
//
// The middle term is the mean weight of the cycle i -> j -> i. If latencies are equal in both
// directions, no longer cycle has a larger mean. So this is the cycle time of the whole graph, the
// largest cycle mean of its max-plus matrix. Latency and bandwidth within a machine count as free.
// The period is infinite if a link cannot connect.
// Requires  links.nodes = graph.nodes().
// Source    [BaccelliEtAl1992], chapter 3.
GossipTime gossip_time(const Graph& graph, const Links& links, const Machines& machines,
                       const GossipLoad& load);

// For how long the links of a gossip step keep the connections and lines busy.
class WireLoads {
 public:
  WireLoads(const Links& links, const Machines& machines, const GossipLoad& load)
      : links_(links), machines_(machines), load_(load), lines_(links), cards_(links.nodes) {}

  void add(Edge link);
  // The longest of these times on the way from one node to another.
  //
  // is_added  false: as it would be with this link
  double seconds(NodeId from, NodeId to, bool is_added = true);

 private:
  double alone(NodeId from, NodeId to) const;

  const Links& links_;
  const Machines& machines_;
  const GossipLoad& load_;
  LineTimes lines_;
  std::vector<double> cards_;  // of the machines that send over their links in turn
};

// The other terms of that formula: cpu_i, `busy`, and the least period of a link whose ends are
// busy for `both_busy_s` together.
double node_work(const Machines& machines, const GossipLoad& load, std::size_t degree);
double busy_time(const GossipLoad& load, double cores_s, double wire_s);
double link_period(const Links& links, const GossipLoad& load, Edge link, double both_busy_s);

// Reads a matrix of n rows with n values between blanks or commas; "#" begins a comment. The
// diagonal is ignored ("-" will do). `read` converts one value.
// Errors    GraphError "line 3: ..." with the value, or for another number of rows or columns.
std::vector<double> read_link_matrix(std::string_view text, NodeId nodes,
                                     std::optional<double> (*read)(std::string_view));

// Times and bandwidths as people write them; empty for other text and for values that are not above
// 0 (a time may be 0).
//
//   seconds           0.002, 2ms, 50us, 800ns, 1.5s, 2min          without a unit: seconds
//   bytes_per_second  1e9, 1.25GB, 1.2GiB, 10Gbit, 100Mbit/s       without a unit: bytes per second
//
// k, M, G, T are powers of 1000, and Ki, Mi, Gi, Ti of 1024. B means bytes, bit means bits; "/s"
// may follow a bandwidth.
std::optional<double> parse_seconds(std::string_view text);
std::optional<double> parse_bytes_per_second(std::string_view text);

}  // namespace starling::topology
