#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <memory>
#include <set>
#include <vector>

#include "node/cluster/network.h"
#include "topology/generators.h"

namespace starling::tests::redial_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Two nodes with simulated connections and a simulated clock.
class Wires {
 public:
  struct End final : Transport {
    Wires* wires = nullptr;
    std::size_t side = 0;
    struct Event {
      ConnectionId connection = 0;
      enum { kOpened, kClosed, kFrame } kind = kFrame;
      std::vector<std::byte> bytes;
    };
    std::deque<Event> inbox;
    Instant dialed_at{0}, pause{0};  // before the last dial

    Instant now() const override { return wires->time; }
    ConnectionId dial(const std::string&) override {
      const ConnectionId made = ++wires->made;
      wires->dials.push_back(wires->time);
      pause = wires->time - std::exchange(dialed_at, wires->time);
      inbox.push_back({made, wires->refusing ? Event::kClosed : Event::kOpened, {}});
      return made;
    }
    void close(ConnectionId connection) override {
      if (!wires->stalled.contains(connection) && !wires->all_stalled)
        wires->ends[1 - side].inbox.push_back({connection, Event::kClosed, {}});
    }
    bool send(ConnectionId connection, std::span<const std::byte> head,
              const SharedBytes*) override {
      if (wires->first_frame.empty()) wires->first_frame = {head.begin(), head.end()};
      if (!wires->stalled.contains(connection) && !wires->all_stalled)
        wires->ends[1 - side].inbox.push_back(
            {connection, Event::kFrame, {head.begin(), head.end()}});
      return true;
    }
    void poll(Instant, TransportEvents& events) override {
      for (; !inbox.empty(); inbox.pop_front()) {
        const Event& event = inbox.front();
        if (event.kind == Event::kOpened) events.opened(event.connection);
        if (event.kind == Event::kClosed) events.closed(event.connection, "refused");
        if (event.kind != Event::kFrame) continue;
        auto bytes = std::make_shared<std::vector<std::byte>>(event.bytes);
        events.received(event.connection, {bytes->data(), bytes->size(), bytes}, {});
      }
    }
    void wake() override {}
  };

  Wires() {
    for (std::size_t side : {0u, 1u}) {
      ends[side].wires = this;
      ends[side].side = side;
    }
  }

  std::array<End, 2> ends;
  Instant time{seconds(1)};
  ConnectionId made = 0;
  std::vector<std::byte> first_frame;
  std::vector<Instant> dials;
  bool refusing = false, all_stalled = false;
  std::set<ConnectionId> stalled;  // carry nothing, without any event
};

class TwoNodes : public ::testing::Test {
 protected:
  TwoNodes() {
    for (NodeId i : {0u, 1u}) {
      NetworkOptions options;
      options.self = i;
      options.instance = std::string(32, static_cast<char>('a' + i));
      options.endpoints = {"zero", "one"};
      networks.push_back(std::make_unique<Network>(options, state[i], wires.ends[i]));
      networks.back()->start();
    }
  }
  static Graph pair() {
    GraphParameters parameters;
    parameters.nodes = 2;
    return make_graph("complete", parameters);
  }
  void run(Instant length) {
    for (const Instant end = wires.time + length; wires.time < end;) {
      wires.time += milliseconds(10);
      for (auto& network : networks) network->poll(Instant(0));
    }
  }
  void meet() {
    run(seconds(5));  // long enough to measure the gaps between heartbeats
    ASSERT_TRUE(networks[0]->in_session(1) && networks[1]->in_session(0));
    ASSERT_TRUE(state[0].edge(0).up() && state[1].edge(0).up());
    wires.dials.clear();
  }

  Wires wires;
  std::array<ClusterState, 2> state{ClusterState(pair()), ClusterState(pair())};
  std::vector<std::unique_ptr<Network>> networks;
};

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
  run(milliseconds(900));
  EXPECT_EQ(wires.dials.size(), 1u);
  run(seconds(5));
  EXPECT_TRUE(networks[0]->in_session(1) && networks[1]->in_session(0));
  EXPECT_EQ(state[0].edge(0), before);
  EXPECT_EQ(networks[0]->drops().at("a session ended: silent"), 1u);
}

TEST_F(TwoNodes, MarkTheEdgeAsSilentAfterTheGrace) {
  meet();
  wires.all_stalled = true;
  run(milliseconds(750));
  EXPECT_TRUE(state[0].edge(0).up());
  run(milliseconds(500));
  for (std::size_t side : {0u, 1u}) {
    EXPECT_FALSE(state[side].edge(0).up());
    EXPECT_EQ(state[side].edge(0).cause, Cause::silent);
  }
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
  for (auto& network : networks) network->expect_view(7);
  networks[GetParam()]->begin_view(7);
  networks[0]->end_session(1, "cut by the test");
  run(seconds(1));
  EXPECT_TRUE(networks[0]->in_session(1) && networks[1]->in_session(0));
  EXPECT_EQ(state[0].edge(0), before);
  EXPECT_EQ(state[1].edge(0), before);
}

}  // namespace
}  // namespace starling::tests::redial_test
