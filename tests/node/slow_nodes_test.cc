// A cluster whose node 3 takes ten times as long for each gradient, in virtual time.
#include <gtest/gtest.h>

#include "consensus/execution/late_gradients.h"
#include "node/simulation/sim_cluster.h"
#include "tests/folders.h"
#include "tools/sim/seeds.h"
#include "tools/sim/simulate.h"

namespace starling::tests::slow_nodes_test {
namespace {

constexpr const char* kQuadratic = R"(
[shared.objective]
kind = "reference_quadratic"
[shared.topology]
kind = "ring"
nodes = 8
weights = "metropolis"
[shared.mixing]
acceleration = "none"
steps = 1
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
steps = 20000
)";

const std::string kCancer = R"(
[shared.objective]
kind = "logistic"
data = ")" + in_source_folder("data/breast_cancer.libsvm.gz") +
                            R"("
scale = "standardize"
partition = "contiguous"
intercept = false
l2 = 1e-3
[shared.topology]
kind = "ring"
nodes = 8
[shared.mixing]
steps = 8
[shared.algorithm]
kind = "mudag"
[shared.stop]
steps = 20000
)";

Json run(const std::string& toml, const std::string& mode, const std::string& target,
         std::vector<std::string> set = {}, const char* speeds = "constant",
         const char* slow = "3:10") {
  set.insert(set.end(), {"shared.synchrony.mode=" + mode, "shared.stop." + target});
  SeedsOptions options;
  options.configure = [=](NodeId) {
    ConfigSources sources;
    sources.text = toml;
    sources.set = set;
    return load_config(sources);
  };
  options.nodes = {8, 8};
  options.recipe = find_fault_recipe("none");
  options.conditions.speeds = speeds;
  if (speeds == std::string("constant")) options.conditions.slow = {slow};
  const Json summary = run_seed(options, std::nullopt);
  EXPECT_EQ(summary["status"], "converged") << mode << " " << target;
  EXPECT_FALSE(summary.contains("violations")) << summary["violations"];
  return summary;
}

double gain(const std::string& toml, const std::string& target,
            const std::vector<std::string>& set = {}) {
  const auto seconds = [&](const char* mode) {
    return run(toml, mode, target, set)["virtual_seconds"].get<double>();
  };
  return seconds("bsp") / seconds("ssp");
}

TEST(SlowNodes, CostLittleTimeIfNobodyWaitsForTheirGradients) {
  EXPECT_GE(gain(kQuadratic, "relative_error=1e-6"), 7);
  EXPECT_GE(gain(kQuadratic, "gradient_norm=1e-6"), 5);
}

TEST(SlowNodes, CostLittleTimeInAnAcceleratedRun) {
  EXPECT_GE(gain(kCancer, "gradient_norm=1e-6"), 4);
}

TEST(SlowNodes, ANodeThatIsAloneWaitsForEachGradient) {
  SeedsOptions options;
  options.configure = [](NodeId) {
    ConfigSources sources;
    sources.text = kQuadratic;
    sources.set = {"shared.synchrony.mode=ssp", "shared.topology.nodes=1", "shared.stop.steps=100",
                   "shared.stop.gradient_norm=0"};
    return load_config(sources);
  };
  options.nodes = {1, 1};
  options.recipe = find_fault_recipe("none");
  options.conditions.speeds = "exponential";
  EXPECT_EQ(run_seed(options, std::nullopt)["nodes_detail"][0]["gradient_age"]["max"], 0);
}

const std::vector<std::string> kPush = {"shared.algorithm.kind=push_diging",
                                        "shared.algorithm.step_size=1"};

double gain_of_parcels(const std::string& graph, const char* slow) {
  auto set = kPush;
  set.push_back("shared.topology.kind=" + graph);
  const auto seconds = [&](const char* mode) {
    return run(kQuadratic, mode, "relative_error=1e-6", set, "constant", slow)["virtual_seconds"]
        .get<double>();
  };
  return seconds("bsp") / seconds("async");
}

TEST(SlowNodes, CostLittleTimeWithParcels) { EXPECT_GE(gain_of_parcels("ring", "3:10"), 6); }

TEST(SlowLinks, CostLittleTimeWithParcels) {
  EXPECT_GE(gain_of_parcels("exponential", "3-4:50"), 3);
}

TEST(QuietLinks, SaveMostVectorsAndLoseNoTime) {
  const auto with = [](const std::string& trigger) {
    return run(kQuadratic, "async", "relative_error=1e-6",
               {"shared.algorithm.kind=push_diging", "shared.algorithm.step_size=0.5",
                "shared.topology.kind=exponential", "shared.objective.dimension=200",
                "shared.synchrony.trigger=" + trigger},
               "constant", "3:1");
  };
  const Json all = with("0"), quiet = with("2");
  EXPECT_LT(quiet["bytes_sent"], 0.4 * all["bytes_sent"].get<double>());
  EXPECT_LT(quiet["virtual_seconds"], 1.05 * all["virtual_seconds"].get<double>());
}

// A run that left out the data of the slow node would converge somewhere else.
TEST(SlowNodes, ContributeTheirDataWithFewGradients) {
  for (const Json& summary : {run(kQuadratic, "ssp", "relative_error=1e-10"),
                              run(kQuadratic, "async", "relative_error=1e-10", kPush)}) {
    const auto gradients = [&](int i) {
      return summary["nodes_detail"][i]["gradients"].get<std::uint64_t>();
    };
    for (const int i : {0, 1, 2, 4, 5, 6, 7}) EXPECT_GE(gradients(i), 6 * gradients(3)) << i;
    const Json& age = summary["nodes_detail"][3]["gradient_age"];
    EXPECT_GT(age["mean"], 5);
    EXPECT_LE(age["max"], 20);  // shared.synchrony.bound
  }
}

// The estimate of the bound uses late gradients, the test itself does not.
TEST(SlowNodes, DoNotSpoilTheCertifiedTarget) {
  for (const char* speeds : {"constant", "exponential", "heavy"})
    for (const char* algorithm : {"gradient_tracking", "exact_diffusion", "extra"}) {
      const Json summary = run(kQuadratic, "ssp", "gradient_norm=1e-7",
                               {std::string("shared.algorithm.kind=") + algorithm}, speeds);
      EXPECT_LE(summary["gradient_norm"], 1e-7) << speeds << " " << algorithm;
    }
}

// Without any patience, nodes of about equal speed are late in some of each few steps.
TEST(SlowNodes, DoNotDivergeInARhythmOfLateGradients) {
  for (const std::string algorithm : {"gradient_tracking", "exact_diffusion", "extra"})
    for (const double gradient_s : {0.01, 0.1, 0.7})
      for (const std::string slow : {"1:1", "1:1.01", "1:1.3"}) {
        SeedsOptions options;
        options.configure = [&](NodeId) {
          ConfigSources sources;
          sources.text = "[shared.objective]\nkind = \"reference_quadratic\"\nkappa = 3\n";
          sources.set = {"shared.algorithm.kind=" + algorithm,
                         "shared.topology.nodes=6",
                         "shared.synchrony.mode=ssp",
                         "shared.synchrony.patience=1",
                         "shared.stop.steps=1000",
                         "shared.stop.relative_error=1e-8"};
          return load_config(sources);
        };
        options.nodes = {6, 6};
        options.recipe = find_fault_recipe("none");
        options.conditions.gradient_s = gradient_s;
        options.conditions.latency_s = 0.001;
        options.conditions.slow = {slow};
        EXPECT_EQ(run_seed(options, std::nullopt)["status"], "converged")
            << algorithm << " " << gradient_s << " " << slow;
      }
}

// Checkpoints hold no late gradients, because they may be old when the run continues.
TEST(SlowNodes, BeginWithANewGradientAfterACheckpoint) {
  ConfigSources sources;
  sources.text = kQuadratic;
  sources.set = {"shared.synchrony.mode=ssp", "shared.stop.gradient_norm=1e-6",
                 "shared.membership.checkpoint_every=20"};
  const auto cluster = make_cluster(load_config(sources));
  std::vector<Objective*> objectives;
  for (NodeId i = 0; i < 8; ++i) objectives.push_back(&cluster->objective(i));
  FaultPlan plan = plain_plan(8);
  plan.speeds = {Speeds::Kind::constant, 0.01, {{3, 10}}};
  plan.faults = {parse_fault("at 3 node 0 kill-all 0 restart 0.5", 8)};
  const SimOutcome outcome =
      SimCluster(cluster->config, cluster->experiment, objectives, plan, {}).run();
  for (const SimEnding& end : outcome.nodes) {
    EXPECT_EQ(end.result.status, RunStatus::converged) << end.node << ": " << end.reason;
    ASSERT_TRUE(end.views.size() == 1 && end.views[0].resumed) << end.node;
    EXPECT_EQ(static_cast<unsigned>(end.result.events[0]),
              LateDecision::kBegan + LateDecision::kFinished);
  }
  EXPECT_GT(outcome.nodes[3].result.gradient_use.largest_age, 5u);
}

}  // namespace
}  // namespace starling::tests::slow_nodes_test
