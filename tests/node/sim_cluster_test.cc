// node/simulation: fibers, the language of faults, and runs that equal lockstep bit for bit.
#include <gtest/gtest.h>

#include <cstring>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

#include "consensus/execution/lockstep.h"
#include "node/cli/error.h"
#include "node/simulation/sim_cluster.h"
#include "tools/sim/simulate.h"
#include "topology/generators.h"

namespace starling::tests::sim_cluster_test {
namespace {

TEST(Fibers, TakeTurnsWhereTheySuspend) {
  std::string turns;
  const auto writer = [&turns](char name) {
    return [&turns, name] {
      for (int k = 0; k < 3; ++k) {
        turns += name;
        Fiber::suspend();
      }
    };
  };
  Fiber a(writer('a')), b(writer('b'));
  while (!a.done() || !b.done()) {
    if (!a.done()) a.resume();
    if (!b.done()) b.resume();
  }
  EXPECT_EQ(turns, "ababab");
}

// Both fibers are in a catch block at the same time and leave it in the order in which they
// entered. With one shared list of exceptions, each would remove the exception of the other.
TEST(Fibers, HandleTheirExceptionsIndependently) {
  std::vector<std::string> caught;
  const auto handler = [&caught](const std::string& name) {
    return [&caught, name] {
      try {
        throw std::runtime_error(name);
      } catch (const std::exception&) {
        Fiber::suspend();
        try {
          throw;
        } catch (const std::exception& again) {
          Fiber::suspend();
          caught.push_back(name + again.what());
        }
      }
      EXPECT_EQ(std::uncaught_exceptions(), 0);
      EXPECT_FALSE(std::current_exception());
    };
  };
  Fiber a(handler("a")), b(handler("b"));
  for (int turn = 0; turn < 3; ++turn) {
    a.resume();
    b.resume();
  }
  EXPECT_TRUE(a.done() && b.done());
  EXPECT_EQ(caught, (std::vector<std::string>{"aa", "bb"}));
}

TEST(Fibers, UnwindTheirStacksAndPassOnExceptions) {
  struct Guard {
    int& open;
    explicit Guard(int& count) : open(++count) {}
    ~Guard() { --open; }
  };
  int open = 0;
  bool end = false;
  Fiber fiber([&] {
    const Guard outer(open);
    const auto wait = [&] {
      const Guard inner(open);
      Fiber::suspend();
      if (end) throw std::runtime_error("killed");
    };
    for (;;) wait();
  });
  fiber.resume();
  fiber.resume();
  EXPECT_EQ(open, 2);
  end = true;
  EXPECT_THROW(fiber.resume(), std::runtime_error);
  EXPECT_TRUE(fiber.done());
  EXPECT_EQ(open, 0);
}

TEST(Fibers, AreCheapEnoughForThousands) {
  std::vector<std::unique_ptr<Fiber>> fibers;
  int running = 0;
  for (int i = 0; i < 2000; ++i)
    fibers.push_back(std::make_unique<Fiber>([&running] {
      char stack[100'000];  // several pages, but not the whole stack
      stack[sizeof stack - 1] = 1;
      volatile char* const touched = stack;
      ++running;
      Fiber::suspend();
      running -= touched[sizeof stack - 1];
    }));
  for (auto& fiber : fibers) fiber->resume();
  EXPECT_EQ(running, 2000);
  for (auto& fiber : fibers) fiber->resume();
  EXPECT_EQ(running, 0);
}

TEST(Faults, AreReadAsTheyArePrinted) {
  GraphParameters parameters;
  parameters.nodes = 6;
  const Graph graph = make_graph("ring", parameters);
  std::set<Fault::Kind> kinds;
  for (std::uint64_t seed = 1; seed <= 60; ++seed)
    for (const char* recipe :
         {"mixed", "cuts", "switches", "lies", "growth", "disks", "books", "backups", "hangs"})
      for (const Fault& fault : draw_plan(*find_fault_recipe(recipe), graph, seed, 1, {}).faults) {
        const std::string line = describe(fault);
        EXPECT_EQ(describe(parse_fault(line, 6)), line);
        kinds.insert(fault.kind);
      }
  EXPECT_EQ(kinds.size(), static_cast<std::size_t>(kFaultKinds));
}

// Also valid in tools/cluster --faults (docs/failures.md).
TEST(Faults, FollowTheLanguageOfTheFaultProxy) {
  for (const auto& [line, same] :
       {std::pair("at 2 edge 0-3 reset", "at 2.000 edge 0-3 reset"),
        std::pair(" at 250ms  edge 0>3 half-open 5s ", "at 0.250 edge 0>3 half-open 5.000"),
        std::pair("node 2 refuse 1", "at 0.000 node 2 refuse 1.000")})
    EXPECT_EQ(describe(parse_fault(line, 6)), same);
}

TEST(Faults, WithErrorsAreRefused) {
  for (const char* line :
       {"edge 1-2", "at 1 edge 1 reset", "at 1 edge 1-1 reset", "at 1 edge 1-6 reset",
        "at 1 edge 1-2 hack", "at 1 edge 1-2 half-open", "at 1 node 1 kill 2", "at 1 node 3 reset",
        "at 1 node 1 partition 1", "at -1 edge 1-2 reset", "at 1 edge 1-2 reset restart 1",
        "at 1e3 edge 1-2 reset", "at 99999999999 edge 1-2 reset", "every 1s all freeze 0.3",
        "at 1 all freeze 0..0.3", "0.5 s: cut 1-2"})
    EXPECT_THROW(parse_fault(line, 6), ConfigError) << line;
}

Config config_of(const std::string& toml, const std::vector<std::string>& set = {}) {
  ConfigSources sources;
  sources.text = toml;
  sources.set = set;
  return load_config(sources);
}

std::vector<Objective*> objectives_of(Cluster& cluster) {
  std::vector<Objective*> all;
  for (NodeId i = 0; i < cluster.nodes(); ++i) all.push_back(&cluster.objective(i));
  return all;
}

SimOutcome simulate(const Config& config, const FaultPlan& plan, std::uint64_t seed = 1) {
  const auto cluster = make_cluster(config);
  SimCluster::Options options;
  options.seed = seed;
  return SimCluster(config, cluster->experiment, objectives_of(*cluster), plan, options).run();
}

template <class Real>
std::vector<std::vector<std::byte>> lockstep_bytes(Cluster& cluster) {
  Lockstep<Real> lockstep(cluster.config.shared, cluster.parameters, objectives_of(cluster));
  lockstep.run();
  std::vector<std::vector<std::byte>> models;
  for (NodeId i = 0; i < cluster.nodes(); ++i) {
    const auto& x = lockstep.model(i);
    const auto bytes =
        std::as_bytes(std::span<const Real>(x.data(), static_cast<std::size_t>(x.size())));
    models.emplace_back(bytes.begin(), bytes.end());
  }
  return models;
}

std::vector<std::vector<std::byte>> lockstep_bytes(const Config& config) {
  const auto cluster = make_cluster(config);
  return config.shared.precision == Precision::float32 ? lockstep_bytes<float>(*cluster)
                                                       : lockstep_bytes<double>(*cluster);
}

// The other nodes report that this edge is up before its own WELCOME has arrived.
TEST(SimCluster, ConnectsOverALinkThatIsSlowerThanTheWayAroundIt) {
  const Config config = config_of(R"(
[shared.objective]
kind = "reference_quadratic"
[shared.topology]
kind = "exponential"
nodes = 8
[shared.algorithm]
kind = "mudag"
[shared.stop]
steps = 10
)");
  FaultPlan plan = plain_plan(8);
  plan.link.slow[{3, 4}] = 200;  // 0.2 s in each direction
  for (const SimEnding& end : simulate(config, plan).nodes) {
    EXPECT_EQ(end.result.status, RunStatus::stopped) << end.node << ": " << end.reason;
    EXPECT_EQ(end.views.size(), 1u) << end.node;
  }
}

struct Case {
  const char* name;
  const char* toml;
};
void PrintTo(const Case& c, std::ostream* out) { *out << c.name; }

// Covers vectors of one frame, of several chunks, and of chunks that are sent without a copy; one
// and several gossip steps; plain, accelerated and compressed gossip; static, changing and directed
// graphs.
const Case kCases[] = {
    {"tracking_ring_chebyshev", R"(
[shared]
chunk = 128
[shared.objective]
kind = "reference_quadratic"
dimension = 57
[shared.topology]
kind = "ring"
nodes = 5
[shared.mixing]
acceleration = "chebyshev"
steps = 4
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
steps = 12
gradient_norm = 1e-300
)"},
    {"exact_diffusion_float32", R"(
[shared]
precision = "float32"
[shared.objective]
kind = "reference_quadratic"
dimension = 10
[shared.topology]
kind = "star"
nodes = 6
[shared.mixing]
acceleration = "none"
steps = 1
[shared.algorithm]
kind = "exact_diffusion"
[shared.stop]
steps = 20
)"},
    {"mudag_to_its_target", R"(
[shared.objective]
kind = "reference_logistic"
[shared.topology]
kind = "torus"
nodes = 9
[shared.algorithm]
kind = "mudag"
[shared.stop]
gradient_norm = 1e-6
)"},
    {"relay_in_chunks", R"(
[shared]
chunk = 128
[shared.objective]
kind = "reference_quadratic"
dimension = 57
[shared.topology]
kind = "barabasi_albert"
degree = 2
nodes = 9
[shared.mixing]
acceleration = "relay"
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
steps = 12
gradient_norm = 1e-300
)"},
    {"average_of_large_vectors", R"(
[shared]
chunk = 65536
[shared.objective]
kind = "vectors"
random = 100003
[shared.topology]
kind = "barabasi_albert"
degree = 2
seed = 3
nodes = 8
[shared.mixing]
steps = 3
[shared.algorithm]
kind = "average"
[shared.stop]
steps = 3
)"},
    {"one_peer_exponential", R"(
[shared]
chunk = 128
[shared.objective]
kind = "reference_quadratic"
dimension = 57
[shared.topology]
kind = "one_peer_exponential"
nodes = 6
[shared.mixing]
acceleration = "none"
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
steps = 15
gradient_norm = 1e-300
)"},
    {"base_graph", R"(
[shared.objective]
kind = "reference_logistic"
[shared.topology]
kind = "base_graph"
degree = 1
nodes = 7
[shared.mixing]
acceleration = "none"
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
steps = 15
gradient_norm = 1e-300
)"},
    {"push_diging", R"(
[shared.objective]
kind = "reference_logistic"
[shared.topology]
kind = "directed_ring"
weights = "column_stochastic"
nodes = 4
[shared.algorithm]
kind = "push_diging"
[shared.stop]
steps = 15
)"},
    {"dithered_float32", R"(
[shared]
precision = "float32"
chunk = 128
[shared.objective]
kind = "reference_quadratic"
dimension = 157
[shared.topology]
kind = "star"
nodes = 6
[shared.compression]
codec = "dither"
[shared.stop]
steps = 15
gradient_norm = 1e-300
)"},
    {"random_values_of_large_vectors", R"(
[shared]
chunk = 65536
[shared.objective]
kind = "vectors"
random = 100003
[shared.topology]
kind = "ring"
nodes = 5
[shared.compression]
codec = "random_k"
[shared.stop]
steps = 5
)"},
    {"alone", R"(
[shared.objective]
kind = "reference_quadratic"
[shared.topology]
kind = "complete"
nodes = 1
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
steps = 5
)"},
};

class SimulatedNetwork : public ::testing::TestWithParam<Case> {};
INSTANTIATE_TEST_SUITE_P(All, SimulatedNetwork, ::testing::ValuesIn(kCases),
                         [](const auto& test) { return std::string(test.param.name); });

// No gradient is late then, whatever each of them takes.
TEST_P(SimulatedNetwork, GivesTheSameModelsWithEndlessPatience) {
  Config config = config_of(GetParam().toml);
  if (find_algorithm(config.shared.algorithm.kind)->needs_inputs) return;
  const auto expected = lockstep_bytes(config);
  FaultPlan slow = plain_plan(static_cast<NodeId>(expected.size()));
  slow.speeds.gradient_s = 0.003;
  config.shared.synchrony.mode = "ssp";
  for (const auto& [patience, bound] : {std::pair(1e9, 20u), std::pair(1.0, 0u)}) {
    config.shared.synchrony.patience = patience;
    config.shared.synchrony.bound = bound;
    const SimOutcome outcome = simulate(config, slow);
    EXPECT_EQ(outcome.stuck, "");
    for (NodeId i = 0; i < expected.size(); ++i)
      EXPECT_TRUE(outcome.nodes[i].model == expected[i]) << "node " << i << ", bound " << bound;
  }
}

TEST_P(SimulatedNetwork, GivesEveryNodeTheModelOfLockstep) {
  const Config config = config_of(GetParam().toml);
  const auto expected = lockstep_bytes(config);
  FaultPlan slow = plain_plan(static_cast<NodeId>(expected.size()));
  slow.speeds.gradient_s = 0.003;
  for (const FaultPlan& plan : {plain_plan(static_cast<NodeId>(expected.size())), slow}) {
    const SimOutcome outcome = simulate(config, plan);
    EXPECT_EQ(outcome.stuck, "");
    for (NodeId i = 0; i < expected.size(); ++i) {
      EXPECT_NE(outcome.nodes[i].code, 4) << outcome.nodes[i].reason;
      EXPECT_EQ(outcome.nodes[i].reason, "") << "node " << i;
      EXPECT_TRUE(outcome.nodes[i].model == expected[i]) << "node " << i;
    }
  }
}

std::vector<double> values_of(const SimOutcome& outcome, NodeId node) {
  const auto& bytes = outcome.nodes[node].model;
  std::vector<double> values(bytes.size() / sizeof(double));
  std::memcpy(values.data(), bytes.data(), bytes.size());
  return values;
}

const char* kCompressed = R"(
[shared.objective]
kind = "reference_quadratic"
dimension = 300
kappa = 10
[shared.topology]
kind = "complete"
nodes = 5
[shared.algorithm]
kind = "exact_diffusion"
[shared.compression]
codec = "dither"
[shared.stop]
steps = 600
)";

// Every difference arrives once and in order, whatever happens to the connections.
TEST(CompressedVectors, SurviveLostAndRepeatedFrames) {
  const Config config = config_of(kCompressed);
  const auto expected = lockstep_bytes(config);
  FaultPlan plan = plain_plan(5);
  plan.link.loss = 0.02;
  for (const char* fault : {"at 0.3 edge 0-1 reset", "at 0.4 edge 2>3 duplicate",
                            "at 0.5 edge 3>1 flip-bit", "at 0.6 edge 4>0 truncate"})
    plan.faults.push_back(parse_fault(fault, 5));
  const SimOutcome outcome = simulate(config, plan);
  EXPECT_EQ(outcome.stuck, "");
  EXPECT_GT(outcome.network.resets, 0u);
  for (NodeId i = 0; i < 5; ++i) EXPECT_TRUE(outcome.nodes[i].model == expected[i]) << "node " << i;
}

// After a death, all copies begin at 0 again.
TEST(CompressedVectors, LeadTheOtherNodesToTheirOptimumAfterADeath) {
  FaultPlan plan = plain_plan(5);
  plan.faults.push_back(parse_fault("at 0.3 node 2 kill", 5));
  const SimOutcome with = simulate(config_of(kCompressed), plan),
                   without =
                       simulate(config_of(kCompressed, {"shared.compression.codec=none"}), plan);
  for (const NodeId i : {0u, 1u, 3u, 4u}) {
    const std::vector<double> x = values_of(with, i), optimum = values_of(without, i);
    ASSERT_EQ(x.size(), 300u);
    for (std::size_t k = 0; k < x.size(); ++k) ASSERT_NEAR(x[k], optimum[k], 1e-9) << i;
  }
}

TEST(SimulationSeed, DeterminesTheTrace) {
  const Config config = config_of(kCases[0].toml);
  FaultPlan plan = plain_plan(5);
  plan.link.jitter = LinkModel::Jitter::exponential;
  plan.link.jitter_s = 0.002;
  plan.link.loss = 0.01;
  const SimOutcome one = simulate(config, plan, 17), again = simulate(config, plan, 17),
                   other = simulate(config, plan, 18);
  EXPECT_EQ(one.trace_hash, again.trace_hash);
  EXPECT_EQ(one.virtual_s, again.virtual_s);
  EXPECT_NE(one.trace_hash, other.trace_hash);
  EXPECT_TRUE(one.nodes[3].model == other.nodes[3].model) << "delays must not change models";
}

}  // namespace
}  // namespace starling::tests::sim_cluster_test
