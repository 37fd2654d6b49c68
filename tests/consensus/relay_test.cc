#include "consensus/mixing/relay.h"

#include <gtest/gtest.h>

#include "tests/consensus/scenario.h"

namespace starling::tests::relay_test {
namespace {

Relay relay_on(const Graph& graph) { return Relay(make_mixing_matrix("metropolis", graph)); }

// Whatever a node receives in a round, another node sends in this round.
TEST(Relay, SendsOneVectorPerEdgeOfATreeAndDirection) {
  for (const auto& [name, graph] : spread_of_graphs()) {
    const Relay relay = relay_on(graph);
    std::vector<Arc> sent, received;
    for (int k = 0; k < relay.rounds(); ++k)
      for (NodeId i = 0; i < graph.nodes(); ++i) {
        const GossipRow row = relay.row(static_cast<std::uint32_t>(k), i);
        for (const NodeId j : row.targets) sent.push_back({i, j});
        for (const NodeId j : row.sources) {
          received.push_back({j, i});
          const auto there = relay.row(static_cast<std::uint32_t>(k), j).targets;
          EXPECT_EQ(std::count(there.begin(), there.end(), i), 1) << name << " round " << k;
          EXPECT_TRUE(graph.adjacent(i, j)) << name;
        }
      }
    EXPECT_EQ(sent.size(), 2 * (graph.nodes() - 1)) << name;
    const Digraph tree = Digraph::from_arcs(graph.nodes(), sent);  // refuses an arc given twice
    EXPECT_EQ(Digraph::from_arcs(graph.nodes(), received).arc_list(), tree.arc_list()) << name;
    EXPECT_EQ(tree.links().edges(), graph.nodes() - 1) << name;
    EXPECT_TRUE(connected(tree.links())) << name;
  }
}

TEST(Relay, NeedsTwiceTheRadiusInRounds) {
  struct Case {
    const char* kind;
    NodeId nodes;
    int rounds;
  };
  for (const auto& [kind, nodes, rounds] :
       {Case{"ring", 8, 8}, Case{"ring", 64, 64}, Case{"torus", 64, 16}, Case{"exponential", 64, 6},
        Case{"path", 9, 8}, Case{"star", 9, 2}, Case{"complete", 7, 2}, Case{"grid", 25, 8}})
    EXPECT_EQ(relay_on(graph_of(kind, nodes)).rounds(), rounds) << kind << " " << nodes;
}

template <class Real>
void all_nodes_get_the_mean_with_equal_bits() {
  for (const auto& [name, graph] : spread_of_graphs()) {
    Rows inputs(graph.nodes(), 40);
    RandomStream draw(5, Purpose::test);
    for (Eigen::Index k = 0; k < inputs.size(); ++k)
      inputs.data()[k] = static_cast<Real>(draw.normal());
    Scenario<Real> scenario(settings_of("average", 0, "relay"), graph, R"({"kind":"vectors"})",
                            uneven_samples(graph.nodes()), &inputs);
    const Rows mixed = state_of(*scenario.after(1), graph.nodes());
    EXPECT_EQ(mixed, mixed.row(0).replicate(graph.nodes(), 1)) << name;
    EXPECT_LT((mixed.row(0).transpose() - pi_mean(scenario, inputs)).cwiseAbs().maxCoeff(),
              8 * std::numeric_limits<Real>::epsilon())
        << name;
  }
}
TEST(Relay, GivesAllNodesTheWeightedMeanWithEqualBits) {
  all_nodes_get_the_mean_with_equal_bits<float>();
  all_nodes_get_the_mean_with_equal_bits<double>();
}

TEST(Relay, RefusesWhatATreeCannotDo) {
  const auto refused = [](const std::function<void(Settings&)>& change) {
    Settings settings = settings_of("gradient_tracking", 0, "relay");
    settings.topology.nodes = 5;
    change(settings);
    try {
      require_runnable(settings, make_mixing_matrix("metropolis", graph_of("complete", 5)));
    } catch (const SettingsError& error) {
      return std::string(error.what());
    }
    return std::string("accepted");
  };
  EXPECT_EQ(refused([](Settings&) {}), "accepted");
  EXPECT_EQ(refused([](Settings& s) { s.mixing.steps = 3; }),
            "shared.mixing.steps = 3 with shared.mixing.acceleration = \"relay\": the number of "
            "gossip steps follows from the spanning tree; use \"auto\"");
  const std::pair<const char*, std::function<void(Settings&)>> others[] = {
      {"shared.topology.spectrum", [](Settings& s) { s.topology.spectrum = "gossip"; }},
      {"shared.mixing.lambda_2", [](Settings& s) { s.mixing.lambda_2 = 0.5; }},
      {"shared.mixing.acceleration",
       [](Settings& s) {
         s.algorithm.kind = "dgd_atc";
         s.mixing.aggregator = "trimmed_mean";
       }},
      {"shared.mixing.acceleration", [](Settings& s) {
         s.algorithm.kind = "push_diging";
         s.synchrony.mode = "async";
       }}};
  for (const auto& [key, change] : others) {
    const std::string text = refused(change);
    EXPECT_TRUE(text.starts_with(key)) << text;
    EXPECT_NE(text.find("\"relay\""), std::string::npos) << text;
  }
  for (const GraphNature nature :
       {GraphNature::changing_symmetric, GraphNature::static_doubly_stochastic}) {
    const auto text = way_refusal(settings_of("gradient_tracking", 0, "relay"), nature);
    ASSERT_TRUE(text);
    EXPECT_NE(text->find("spanning tree"), std::string::npos) << *text;
  }
}

}  // namespace
}  // namespace starling::tests::relay_test
