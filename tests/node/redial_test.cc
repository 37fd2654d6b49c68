#include <gtest/gtest.h>

#include "tests/node/two_nodes.h"

namespace starling::tests::redial_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

TEST_F(TwoNodes, DialACutLinkOftenWithinTheGraceAndALostLinkRarely) {
  meet();
  wires.refusing = true;
  for (std::size_t side : {0u, 1u})
    wires.ends[side].inbox.push_back({wires.made, Wires::End::Event::kClosed, {}});
  run(milliseconds(790));
  // Whenever the network recovers, the next attempt follows within a fifth of the grace.
  ASSERT_GE(wires.dials.size(), 5u);
  for (std::size_t k = 1; k < wires.dials.size(); ++k)
    EXPECT_LE(wires.dials[k] - wires.dials[k - 1], milliseconds(200)) << k;
  EXPECT_TRUE(state[0].edge(0).up());
  run(seconds(60));
  EXPECT_FALSE(state[0].edge(0).up());
  EXPECT_EQ(state[0].edge(0).cause, Cause::closed);
  for (const Wires::End& end : wires.ends) EXPECT_GT(end.pause, seconds(3));
}

TEST_F(TwoNodes, ReplaceAStalledConnectionBeforeTheEdgeGoesDown) {
  meet();
  const EdgeState before = state[0].edge(0);
  wires.stalled.insert(wires.made);
  run(milliseconds(2900));
  EXPECT_EQ(wires.dials.size(), 2u) << "after so long a silence, both ends call";
  run(seconds(10));
  EXPECT_TRUE(networks[0]->in_session(1) && networks[1]->in_session(0));
  EXPECT_EQ(state[0].edge(0), before);
  EXPECT_EQ(networks[0]->drops().at("a session ended: silent"), 1u);
}

TEST_F(TwoNodes, MarkTheEdgeAsSilentAfterItsLimit) {
  meet();
  wires.all_stalled = true;
  run(milliseconds(750));
  EXPECT_FALSE(networks[0]->is_suspect(1));
  run(milliseconds(500));
  EXPECT_TRUE(networks[0]->is_suspect(1) && networks[1]->is_suspect(0));
  run(milliseconds(3500));
  EXPECT_TRUE(state[0].edge(0).up());
  run(milliseconds(500));
  for (std::size_t side : {0u, 1u}) {
    EXPECT_FALSE(state[side].edge(0).up());
    EXPECT_EQ(state[side].edge(0).cause, Cause::silent);
  }
}

TEST_F(TwoNodes, KeepASilentConnectionThatNoNewOneOvertakes) {
  meet();
  wires.holding = true;
  run(milliseconds(4500));
  EXPECT_FALSE(wires.dials.empty());
  wires.holding = false;
  run(seconds(10));
  for (const auto& network : networks) EXPECT_EQ(network->drops(), DropCounts{});
  EXPECT_TRUE(state[0].edge(0).up() && networks[0]->in_session(1));
}

// Another address of the host, or its firewall, may refuse while the process is only stalled.
TEST_F(TwoNodes, BelieveNoRefusalWhileTheConnectionIsOpen) {
  meet();
  wires.all_stalled = wires.refusing = true;
  run(milliseconds(4500));
  EXPECT_TRUE(state[0].edge(0).up() && state[1].edge(0).up());
}

class FullLine : public TwoNodes {
 protected:
  void SetUp() override {
    meet();
    acknowledge_after(seconds(2));
  }
  void acknowledge_after(Instant wait) {
    for (const Instant so_far : {wait, Instant(0)}) {
      for (Wires::End& end : wires.ends)
        end.reported = {.bytes_received = 1, .unacknowledged_for = so_far};
      run(milliseconds(100));
    }
  }
  void cut() {
    wires.refusing = true;
    for (Wires::End& end : wires.ends)
      end.inbox.push_back({wires.made, Wires::End::Event::kClosed, {}});
  }
  int num_ends_up() const { return state[0].edge(0).up() + state[1].edge(0).up(); }
};

TEST_F(FullLine, ExcusesSilenceUpToTheLongestGrace) {
  wires.all_stalled = true;
  run(seconds(14));
  EXPECT_TRUE(wires.dials.empty());
  EXPECT_TRUE(networks[0]->is_suspect(1));
  run(seconds(15));
  EXPECT_EQ(num_ends_up(), 2);
  run(seconds(2));
  EXPECT_EQ(num_ends_up(), 0);
}

TEST_F(FullLine, IsForgotten) {
  run(seconds(125));
  wires.all_stalled = true;
  run(milliseconds(5200));
  EXPECT_EQ(num_ends_up(), 0);
}

TEST_F(FullLine, ExcusesAConnectionThatTcpGivesUpAndCallsThatGetNoAnswer) {
  wires.timing_out = true;
  cut();
  run(seconds(15));
  EXPECT_EQ(num_ends_up(), 2);
  wires.refusing = false;
  run(seconds(5));
  EXPECT_TRUE(networks[0]->in_session(1));
  EXPECT_EQ(state[0].edge(0).counter, 2u);
}

TEST_F(FullLine, DoesNotDelayTheNewsOfAKillAtEitherEnd) {
  cut();
  run(milliseconds(1100));
  EXPECT_EQ(num_ends_up(), 0);
}

TEST_F(FullLine, CarriesFewerHeartbeats) {
  const auto frames_with = [this](Instant round_trip) {
    wires.ends[0].reported.round_trip = round_trip;
    wires.ends[0].num_frames = 0;
    run(seconds(20));
    return wires.ends[0].num_frames;
  };
  EXPECT_GE(frames_with(milliseconds(40)), 100u);
  EXPECT_LE(frames_with(milliseconds(300)), 30u);
  EXPECT_GE(frames_with(seconds(60)), 10u);
  EXPECT_EQ(networks[1]->drops(), DropCounts{}) << "the other end knows nothing of these queues";
}

TEST_F(TwoNodes, IgnoreARepeatedHelloAndKeepTheSession) {
  meet();
  wires.ends[1].inbox.push_back({99, Wires::End::Event::kFrame, wires.first_frame});
  run(milliseconds(300));
  EXPECT_EQ(networks[1]->drops().at("a repeated HELLO"), 1u);
  EXPECT_TRUE(wires.dials.empty());
  EXPECT_TRUE(networks[0]->in_session(1) && networks[1]->in_session(0));
}

// The records of both nodes have arrived at one node, but not at the other one yet.
class TwoNodesOfWhichOneHasStarted : public TwoNodes,
                                     public ::testing::WithParamInterface<NodeId> {};
INSTANTIATE_TEST_SUITE_P(First, TwoNodesOfWhichOneHasStarted, ::testing::Values(0u, 1u));

TEST_P(TwoNodesOfWhichOneHasStarted, ResumeACutSessionAndLeaveTheEdgeUp) {
  meet();
  const EdgeState before = state[0].edge(0);
  for (auto& network : networks) network->rewiring.expect_view(7);
  networks[GetParam()]->begin_view(7);
  networks[0]->end_session(1, "cut by the test");
  run(seconds(1));
  EXPECT_TRUE(networks[0]->in_session(1) && networks[1]->in_session(0));
  EXPECT_EQ(state[0].edge(0), before);
  EXPECT_EQ(state[1].edge(0), before);
}

}  // namespace
}  // namespace starling::tests::redial_test
