#include <gtest/gtest.h>

#include "tests/node/cluster_of_threads.h"
#include "tests/sweeps.h"
#include "topology/generators.h"

namespace starling::tests::executor_equality_test {
namespace {

struct Case {
  const char* algorithm;
  const char* acceleration;
  Precision precision;
  std::uint32_t nodes;
  std::uint64_t dimension;
};

std::string name_of_case(const Case& c) {
  return std::string(c.algorithm) + "_" + c.acceleration +
         (c.precision == Precision::float32 ? "_f32" : "_f64") + "_n" + std::to_string(c.nodes) +
         "_d" + std::to_string(c.dimension);
}
std::string name_of(const ::testing::TestParamInfo<Case>& info) { return name_of_case(info.param); }
void PrintTo(const Case& c, std::ostream* out) { *out << name_of_case(c); }

// A slow test compiles this file again, with a million coordinates.
std::vector<std::uint64_t> dimensions() {
#ifdef STARLING_LARGE_DIMENSION
  return {STARLING_LARGE_DIMENSION};
#else
  return {1, 57, 100'003};
#endif
}

std::vector<Case> cases() {
  std::vector<Case> all;
#ifndef STARLING_LARGE_DIMENSION
  for (const AlgorithmEntry& entry : all_algorithms())
    if (!entry.needs_inputs && !entry.uses_sums())  // masked_sums_test.cc has these
      all.push_back({entry.name.data(), "auto", Precision::float64, 4, 58});
#endif
  for (const char* algorithm : {"gradient_tracking", "exact_diffusion", "mudag"})
    for (const char* acceleration : {"none", "chebyshev", "relay"})
      for (const Precision precision : {Precision::float32, Precision::float64})
        for (const std::uint32_t nodes : {1u, 2u, 5u, 8u})
          for (const std::uint64_t dimension : dimensions()) {
            const bool sampled = precision == Precision::float32 && nodes == 5;
            if (dimension == 100'003 && !sampled && !full_sweeps()) continue;
            all.push_back({algorithm, acceleration, precision, nodes, dimension});
          }
  return all;
}

// A ring, or with eight nodes a graph of uneven degrees.
Graph graph_of(std::uint32_t nodes) {
  GraphParameters parameters;
  parameters.nodes = nodes;
  if (nodes < 8) return make_graph(nodes > 2 ? "ring" : "complete", parameters);
  parameters.degree = 2;
  parameters.seed = 3;
  return make_graph("barabasi_albert", parameters);
}

class LockstepAndSockets : public ::testing::TestWithParam<Case> {};
INSTANTIATE_TEST_SUITE_P(All, LockstepAndSockets, ::testing::ValuesIn(cases()), name_of);

TEST_P(LockstepAndSockets, GiveEveryNodeTheSameBytes) {
  const Case& c = GetParam();
  Settings settings;
  settings.precision = c.precision;
  settings.topology.nodes = c.nodes;
  settings.mixing.acceleration = c.acceleration;
  const std::string acceleration = c.acceleration;
  settings.mixing.steps = acceleration == "none" ? 1 : acceleration == "relay" ? 0 : 5;
  settings.algorithm.kind = c.algorithm;
  settings.objective.kind = "plugin";
  settings.stop.steps = 7;
  settings.stop.gradient_norm = 1e-300;  // so there are also mixes of the monitor, and piggybacks
  settings.chunk = 64 * 1024;
  const Graph graph = graph_of(c.nodes);
  const auto expected = c.precision == Precision::float32
                            ? lockstep_models<float>(settings, graph, c.dimension)
                            : lockstep_models<double>(settings, graph, c.dimension);
  ThreadCluster cluster(settings, graph, c.dimension);
  // This test compares bits, not times, so a loaded machine must not cause a timeout.
  cluster.customize = [](NodeId, NetworkOptions& network, ParticipantOptions& participant) {
    network.grace = std::chrono::seconds(60);
    participant.start_limit_s = 120;
  };
  const auto outcomes = cluster.run();
  for (std::uint32_t i = 0; i < c.nodes; ++i) {
    EXPECT_EQ(outcomes[i].error, "") << "node " << i;
    EXPECT_EQ(outcomes[i].result.steps, 7u) << "node " << i;
    EXPECT_TRUE(outcomes[i].model == expected[i]) << "node " << i;
  }
}

}  // namespace
}  // namespace starling::tests::executor_equality_test
