#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "node/cluster/cluster_state.h"
#include "node/participant/last_mean_hosts.h"
#include "node/transport/transport.h"

namespace starling::embedding {

// Which hosts of an open job this one has lost, and how.
//
// A job has no majority, so each partition can make a last mean of its own. A host that has seen
// the other processes end knows that it has the only model. One that has lost them by silence, or
// during its own pause, cannot know that. So it must remember its losses until its end, across
// views and partitions. A host counts as back when a process with its Slot::origin is.
class Attendance {
 public:
  // Call it again and again while this host is a member. at_end: its program waits there, so it
  // also misses a host that leaves in good order.
  void follow(const ClusterState& state, NodeId self, bool at_end, Instant now);
  void leave_partition(Instant now);  // its hosts may not follow
  // Call it after follow(). It asks when each missing host was last heard, if that may still live.
  // The last answer stays, because the network forgets a host when its slot is free.
  void follow_doubts(const ClusterState& state,
                     const std::function<std::optional<Instant>(NodeId)>& heard_at);

  std::size_t present() const { return present_.size(); }  // with this one
  std::uint64_t view_id() const { return view_.id; }       // that these hosts would have
  // Since when this host is alone, if silence has made it so.
  const std::optional<Instant>& cut_off_at() const { return cut_off_at_; }
  const std::optional<Instant>& loss_at_end() const { return loss_at_end_; }  // the latest one
  // Whether hosts that were lost only with their neighbors still have their slots, and may be
  // dialing. Fewer than the present ones do not count, so that they cannot delay most of a job.
  bool expects_host(const ClusterState& state) const;
  LastMeanHosts hosts() const;
  std::vector<LastMeanHosts::Host> heard_since(Instant moment) const;  // missing, but may live

 private:
  struct Present {
    std::uint32_t origin = 0;
    std::uint64_t incarnation = 0;
    LastMeanHosts::Host host;
    std::vector<NodeId> neighbors = {};    // whose edges to it were up last
    std::optional<Instant> heard_at = {};  // of a missing one that may live
  };
  void miss(Present one, const char* why);

  std::map<std::uint64_t, Present> present_;  // by incarnation and slot
  std::deque<Present> missing_;               // the latest ones
  View view_;
  NodeId self_ = 0;
  std::optional<std::uint64_t> version_, generation_;  // of the state
  std::optional<Instant> cut_off_at_, loss_at_end_;
};

// "node 2 (silent), node 5 (ended)"
std::string describe_missing_hosts(const std::vector<LastMeanHosts::Host>& hosts);

}  // namespace starling::embedding
