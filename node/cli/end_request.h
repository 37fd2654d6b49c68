#pragma once

#include <csignal>
#include <cstdint>
#include <functional>

#include "node/cli/error.h"

namespace starling::cli {

// How the owner of a node wants it to end: by a signal, by `starling stop`, or by a call.
enum class EndRequest : std::uint8_t {
  none,
  leave,  // the others go on
  stop,   // the run ends on all nodes
  abort   // at once, and without a word to the others
};
// Another thread may make a request at any moment. So ask once for each decision.
using AskForEnd = std::function<EndRequest()>;

constexpr EndRequest request_of_signal(int signal) {
  return signal == 0 ? EndRequest::none : signal == SIGTERM ? EndRequest::leave : EndRequest::stop;
}
// Of a node that the request has met while it could not go on.
constexpr int exit_code(EndRequest request) {
  return signal_exit_code(request == EndRequest::leave  ? SIGTERM
                          : request == EndRequest::stop ? SIGINT
                                                        : SIGKILL);
}

}  // namespace starling::cli
