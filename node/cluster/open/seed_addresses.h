#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "node/cluster/cluster_state.h"
#include "node/transport/transport.h"

namespace starling::cluster {

// The addresses at which another part of an open job may be, and when to knock there: all that the
// user has given, and those of the latest hosts that went missing.
class SeedAddresses {
 public:
  // given: endpoints; a name stands for all its addresses.
  SeedAddresses(Transport& transport, std::vector<std::string> given)
      : transport_(transport), given_(std::move(given)) {}

  std::optional<std::string> take();  // one that is due; a result must follow
  void hurry();                       // makes all due

  // --- the result of a knock; unknown addresses are ignored
  void answer(const std::string& address);
  void fail(const std::string& address, const Closure& closure);
  void drop(const std::string& address);  // it has led to this host
  // The host with this incarnation has answered, and is in the same part, which has this many hosts.
  void rest(const std::string& address, std::uint64_t incarnation, NodeId hosts);

  // --- the hosts of this part
  void follow(const ClusterState& state, std::span<const NodeId> missing);
  void miss(const Slot& slot);

  // --- about the given addresses
  bool all_have_answered() const;  // or have failed, for another reason than the token
  std::optional<std::string> refuses_token() const;
  std::string describe() const;

 private:
  struct Lead {
    bool is_given = false, is_open = false, is_own = false;
    Instant added_at{0}, due_at{0}, pause{0};
    std::uint64_t incarnation = 0;  // of the host that was there last
    std::string error = {};
    std::optional<Instant> refuses_since = {};  // each handshake has failed
  };
  void resolve();

  Transport& transport_;
  const std::vector<std::string> given_;
  std::map<std::string, Lead> seeds_;
  std::set<std::uint64_t> missed_;  // incarnations, as of the last follow()
  Instant resolved_at_{0};
  bool prefers_given_ = false;
};

}  // namespace starling::cluster
