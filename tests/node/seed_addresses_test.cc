// When a host of an open job knocks at which address.
#include "node/cluster/open/seed_addresses.h"

#include <gtest/gtest.h>

namespace starling::tests::seed_addresses_test {
namespace {

struct Clock final : Transport {
  Instant now() const override { return time; }
  ConnectionId dial(const std::string&) override { return 0; }
  void close(ConnectionId) override {}
  bool send(ConnectionId, std::span<const std::byte>, const SharedBytes*) override { return false; }
  void poll(Instant, TransportEvents&) override {}
  void wake() override {}

  Instant time = std::chrono::seconds(100);
};

constexpr const char* kAddress = "tcp://10.0.0.1:7000";

TEST(SeedAddresses, AnAddressGetsOneKnockAtATime) {
  Clock clock;
  SeedAddresses leads(clock, {kAddress});
  EXPECT_EQ(leads.take(), kAddress);
  clock.time += std::chrono::minutes(1);
  EXPECT_EQ(leads.take(), std::nullopt);
  leads.fail(kAddress, {"refused"});
  EXPECT_EQ(leads.take(), std::nullopt) << "a pause follows";
  clock.time += std::chrono::seconds(1);
  EXPECT_EQ(leads.take(), kAddress);
}

TEST(SeedAddresses, AMissingHostIsCalledAtOnceAndThenAfterPauses) {
  Clock clock;
  SeedAddresses leads(clock, {});
  const ClusterState state = ClusterState::of_open_job(
      0, {{0, {.incarnation = 1, .has_model = true}},
          {1, {.incarnation = 2, .has_model = true, .address = kAddress}},
          {2, {.incarnation = 3, .has_model = false, .address = "tcp://10.0.0.2:7000"}}});
  const std::vector<NodeId> missing = {1, 2};
  leads.follow(state, missing);
  EXPECT_EQ(leads.take(), kAddress);
  EXPECT_EQ(leads.take(), std::nullopt) << "a host without a model is no part of the job";
  leads.fail(kAddress, {"refused"});
  leads.follow(state, missing);
  EXPECT_EQ(leads.take(), std::nullopt);
  clock.time += std::chrono::seconds(1);
  EXPECT_EQ(leads.take(), kAddress);
}

}  // namespace
}  // namespace starling::tests::seed_addresses_test
