// Simulated clusters whose nodes hold only their own rows, and add up their columns.
#include <gtest/gtest.h>

#include <random>
#include <set>

#include "node/data/experiment/node_rows.h"
#include "node/simulation/sim_cluster.h"
#include "tests/node/temporary_folder.h"
#include "tools/sim/seeds.h"
#include "tools/sim/simulate.h"

namespace starling::tests::column_pooling_test {
namespace {

constexpr NodeId kNodes = 5;
constexpr std::uint64_t kRowsPerNode = 12;

enum class Files { own, parts, common };

class Pooling : public ::testing::TestWithParam<Files> {
 protected:
  // The columns differ in size between the nodes, and the first is far from 0.
  void write_rows(std::uint64_t columns, std::uint64_t entries = 8) {
    std::mt19937_64 random(columns);
    std::string all;
    for (NodeId node = 0; node < kNodes; ++node) {
      std::string part;
      for (std::uint64_t row = 0; row < kRowsPerNode; ++row) {
        std::set<std::uint64_t> used{1, columns};
        while (used.size() < entries) used.insert(1 + random() % columns);
        part += std::to_string(row % 2);
        for (const std::uint64_t j : used)
          part += " " + std::to_string(j) + ":" +
                  std::to_string(static_cast<double>(50 + random() % 50) / (100 << node % 3));
        part += "\n";
      }
      folder_.write("part-" + std::to_string(node) + ".svm", part);
      all += part;
    }
    while (all.size() < kLargeFileBytes) all += "#" + std::string(1 << 16, '-') + "\n";
    folder_.write("all.svm", all);
  }

  Config config_with(const std::vector<std::string>& more) const {
    ConfigSources sources;
    sources.set = {"shared.objective.l2=0.1", "shared.topology.nodes=" + std::to_string(kNodes),
                   GetParam() == Files::own ? "local.data=" + folder_.file("part-{id}.svm")
                   : GetParam() == Files::parts
                       ? "shared.objective.data=" + folder_.file("part-*.svm")
                       : "shared.objective.data=" + folder_.file("all.svm")};
    sources.set.insert(sources.set.end(), more.begin(), more.end());
    Config config = load_config(sources);
    EXPECT_EQ(reading_of_a_node(config),
              GetParam() == Files::common ? Reading::share : Reading::own);
    return config;
  }

  static SimOutcome run(const Config& config, FaultPlan plan, const std::string& faults) {
    const auto cluster = make_cluster(config);
    if (!faults.empty()) plan.faults = read_faults(faults, cluster->experiment.graph);
    std::vector<Objective*> objectives;
    for (NodeId i = 0; i < kNodes; ++i) objectives.push_back(&cluster->objective(i));
    SimOutcome outcome = SimCluster(config, cluster->experiment, objectives, plan, {}).run();
    for (const SimEnding& end : outcome.nodes)
      EXPECT_TRUE(end.code == 0 || end.code == SimEnding::kKilled ||
                  (GetParam() == Files::own && end.result.status == RunStatus::incomplete))
          << end.reason << end.log;
    return outcome;
  }

  TemporaryFolder folder_;
};
INSTANTIATE_TEST_SUITE_P(Files, Pooling, testing::Values(Files::own, Files::parts, Files::common));

// Up the tree go 2 + 40 bytes for each column, and down 2 + 16, before they are compressed.
TEST_P(Pooling, TheColumnsCrossEachEdgeOfATreeOnceAndLaterOnlyReachANodeThatReturns) {
  constexpr double kColumns = 20'000, kRound = 60 * (kNodes - 1) * kColumns,
                   kTotals = 16 * kColumns;
  write_rows(static_cast<std::uint64_t>(kColumns), 2000);
  const Config config = config_with({"shared.algorithm.kind=dgd_atc", "shared.stop.steps=150",
                                     "shared.mixing.steps=1", "shared.topology.kind=complete"});
  FaultPlan plan = plain_plan(kNodes);
  plan.link.delay_s = 0.01;
  const auto bytes_with = [&](const std::string& faults, std::size_t members) {
    const SimOutcome outcome = run(config, plan, faults);
    EXPECT_EQ(outcome.nodes[0].views.back().members.size(), members) << faults;
    return static_cast<double>(outcome.wire.column_bytes);
  };
  const double calm = bytes_with("", kNodes);
  EXPECT_GT(calm, kRound / 3);
  EXPECT_LT(calm, 0.55 * kRound);  // without masks, about half is left
  EXPECT_EQ(bytes_with("at 0.8 node 2 change-graph", kNodes), calm);
  EXPECT_EQ(bytes_with("at 0.8 edge 1-2 reset", kNodes), calm);
  EXPECT_EQ(bytes_with("at 0.8 node 3 kill", kNodes - 1), calm);
  const double returned = bytes_with("at 0.8 node 3 kill restart 1.5", kNodes);
  EXPECT_GT(returned, calm + kTotals / 2);
  EXPECT_LT(returned, calm + 1.1 * kTotals);
}

TEST_P(Pooling, AColumnThatNoNodeUsesCostsAlmostNothing) {
  constexpr std::uint64_t kColumns = 200'000;
  write_rows(kColumns);
  const SimOutcome outcome = run(config_with({"shared.stop.steps=1"}), plain_plan(kNodes), "");
  EXPECT_LT(outcome.wire.column_bytes, (kNodes - 1) * kColumns / 5);
}

TEST_P(Pooling, ARoundThatTakesLongerThanTheStartLimitGoesOn) {
  write_rows(20'000, 2000);
  FaultPlan plan = plain_plan(kNodes);
  plan.link.bandwidth = 50e3;
  const SimOutcome outcome =
      run(config_with({"shared.stop.steps=1", "local.start_limit=3"}), plan, "");
  EXPECT_GT(outcome.nodes[0].views.at(0).at_s, 9);
}

// The judge compares with a run in lockstep, whose one process has read all rows.
TEST_P(Pooling, SurvivesFaultsInEveryMomentOfTheRound) {
  write_rows(600);
  constexpr const char* kFaults[] = {
      "node {} kill restart 0.3", "node {} kill restart 2", "node {} power-off restart 0.5",
      "node {} freeze 2.5",       "edge 0-1 reset",         "edge 3>4 truncate"};
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    std::mt19937_64 random(seed);
    const std::string graph = random() % 2 ? "ring" : "complete";
    const std::string method = random() % 2 ? "lbfgs" : "gradient_tracking";
    SeedsOptions options;
    options.configure = [&](NodeId) {
      return config_with({"shared.stop.steps=12", "shared.topology.kind=" + graph,
                          "shared.algorithm.kind=" + method,
                          "shared.membership.checkpoint_every=" + std::to_string(seed % 2 * 4)});
    };
    options.nodes = {kNodes, kNodes};
    options.recipe = find_fault_recipe("none");
    options.first = options.last = seed;
    options.conditions.latency_s = 0.01;
    options.conditions.bandwidth = 100e3;  // so the round ends after about a second
    options.faults = "";
    for (int k = 0; k < 2; ++k) {
      std::string fault = kFaults[random() % std::size(kFaults)];
      if (const auto at = fault.find("{}"); at != fault.npos)
        fault.replace(at, 2, std::to_string((seed + 2 * static_cast<unsigned>(k)) % kNodes));
      *options.faults +=
          "at " + std::to_string(static_cast<double>(random() % 150) / 100) + " " + fault + "\n";
    }
    const SimVerdict verdict = judge_seed(options).verdict;
    EXPECT_EQ(verdict.violations, std::vector<std::string>())
        << "seed " << seed << ", " << graph << ", " << method << "\n"
        << *options.faults;
  }
}

class Shares : public Pooling {};
INSTANTIATE_TEST_SUITE_P(Files, Shares, testing::Values(Files::common));

TEST_P(Shares, HaveTheRowsAndTheScalingOfTheWholeFileUnderEveryRule) {
  write_rows(30);
  std::string groups;
  for (std::uint64_t row = 0; row < kNodes * kRowsPerNode; ++row)
    groups += std::to_string(row % 11) + "\n";
  folder_.write("groups", groups);
  for (const std::string& rule :
       std::vector<std::string>{"iid", "contiguous", "sorted", "dirichlet:0.5", "sizes:powerlaw",
                                "groups:" + folder_.file("groups")})
    for (const std::string scale : {"none", "standardize", "unit_rows"}) {
      const Config config =
          config_with({"shared.objective.partition=" + rule, "shared.objective.scale=" + scale,
                       "shared.membership.on_death=adopt"});
      const Experiment whole = make_experiment(config);
      for (NodeId i = 0; i < kNodes; ++i) {
        Experiment own = make_experiment(config, i);
        ASSERT_EQ(own.rows, whole.rows) << rule;
        EXPECT_EQ(own.data.rows(), whole.rows[i].size());
        CommonRows rows(config, own, i);
        rows.local();
        for (const NodeId j : {i, (i + 1) % kNodes}) {
          const auto got = make_objective(config, own, i, own.rows[j]);
          const Dataset expected = whole.data.subset(whole.rows[j]);
          for (const auto member : {&Dataset::value, &Dataset::label})
            EXPECT_EQ(got->shard.*member, expected.*member) << rule << ", " << scale;
          EXPECT_EQ(got->shard.column, expected.column);
          EXPECT_EQ(got->shard.penalty, expected.penalty);
        }
      }
    }
}

}  // namespace
}  // namespace starling::tests::column_pooling_test
