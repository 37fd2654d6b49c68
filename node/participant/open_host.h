#pragma once

#include <functional>
#include <optional>
#include <string>

#include "node/cluster/open/join_handshake.h"
#include "node/experiment/experiment.h"
#include "node/files/run_folder.h"
#include "node/transport/zmq_transport.h"

namespace starling::participant {

// What a host of an open job keeps when it moves from one part of the job to another: its port,
// and its door.
class OpenHost {
 public:
  // options: completed with all that follows from the configuration.
  // Errors    ConfigError without a usable token; TransportError.
  OpenHost(const Config& config, JoinHandshake::Options options);

  Pool& pool() { return pool_; }
  ZmqTransport& transport() { return transport_; }
  JoinHandshake& door() { return door_; }

 private:
  Pool pool_;  // must outlive the transport, because frames refer to its buffers
  ZmqTransport transport_;
  JoinHandshake door_;
};

// Slots change, so the processes of one machine number their folders by themselves: each takes the
// first one that is not in use. A process that starts again thus finds its checkpoints.
// Returns the number.
std::uint32_t take_free_folder(const std::string& out, std::optional<NodeFolder>& folder);

// Slot::origin: a process that starts again has the same machine and folder. An address would not
// do, because containers may have equal private ones, and the hosts behind a hub share that of it.
std::uint32_t origin_of(const NodeFolder& folder);

// Gives the rows of an experiment for one node to this slot.
void move_to_slot(Experiment& experiment, NodeId slot);

}  // namespace starling::participant
