#pragma once

// A child of fork() may live longer than its parent, as the workers of a PyTorch DataLoader do. It
// must not hold the locks, ports and connections of a node: the node could not start again, and its
// neighbors would not see its end. So in a child, such descriptors become /dev/null.
//
// Threads   any

#include <cstdint>
#include <string>

#include "modules.h"

namespace starling::cli {

void keep_from_children(int descriptor);
// Closes such a descriptor.
void close_kept(int descriptor);

// The same for the sockets of a library that tells no descriptors, as long as this object lives.
class KeptSockets {
 public:
  // local: a listener and all that it accepts. remote: all connections to a listener.
  enum class Side { local, remote };
  // endpoint  tcp://ADDRESS:PORT or ipc://PATH; another text stands for no socket
  KeptSockets(Side side, const std::string& endpoint);
  ~KeptSockets();
  KeptSockets(const KeptSockets&) = delete;
  KeptSockets& operator=(const KeptSockets&) = delete;

 private:
  std::uint64_t number_;
};

}  // namespace starling::cli
