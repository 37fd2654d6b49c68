// Simulated clusters that do not wait for late neighbors (shared.synchrony.mode = "async").
#include <gtest/gtest.h>

#include <cmath>
#include <string>
#include <vector>

#include "consensus/execution/lockstep.h"
#include "node/simulation/sim_cluster.h"
#include "tools/sim/simulate.h"

namespace starling::tests::parcel_cluster_test {
namespace {

std::vector<Objective*> objectives_of(Cluster& cluster) {
  std::vector<Objective*> all;
  for (NodeId i = 0; i < cluster.nodes(); ++i) all.push_back(&cluster.objective(i));
  return all;
}

std::unique_ptr<Cluster> cluster_of(const std::vector<std::string>& set) {
  ConfigSources sources;
  sources.text = R"(
[shared.objective]
kind = "reference_quadratic"
kappa = 10
[shared.topology]
kind = "ring"
nodes = 8
[shared.algorithm]
kind = "push_diging"
[shared.synchrony]
mode = "async"
)";
  sources.set = set;
  return make_cluster(load_config(sources));
}

SimOutcome simulate(Cluster& cluster, const FaultPlan& plan, std::uint64_t seed = 1) {
  SimCluster::Options options;
  options.seed = seed;
  return SimCluster(cluster.config, cluster.experiment, objectives_of(cluster), plan, options)
      .run();
}

Eigen::Map<const Eigen::VectorXd> vector_of(const std::vector<std::byte>& model) {
  return {reinterpret_cast<const double*>(model.data()),
          static_cast<Eigen::Index>(model.size() / sizeof(double))};
}

// The largest distance of a node from the optimum, relative to the optimum.
double error_of(Cluster& cluster, const SimOutcome& outcome) {
  const std::vector<double> optimum = cluster.objective(0).optimum();
  const Eigen::Map<const Eigen::VectorXd> x(optimum.data(),
                                            static_cast<Eigen::Index>(optimum.size()));
  double worst = 0;
  for (const SimEnding& end : outcome.nodes)
    worst = std::max(worst, (vector_of(end.model) - x).norm() / x.norm());
  return worst;
}

FaultPlan uneven_plan() {
  FaultPlan plan = plain_plan(8);
  plan.speeds.gradient_s = 0.003;
  plan.link.jitter = LinkModel::Jitter::exponential;
  plan.link.jitter_s = 0.002;
  return plan;
}

Fault fault_of(Fault::Kind kind, double at_s, NodeId node) {
  Fault fault;
  fault.kind = kind;
  fault.at_s = at_s;
  fault.node = node;
  fault.other = (node + 1) % 8;
  return fault;
}

void expect_end(const SimOutcome& outcome, std::uint64_t steps) {
  EXPECT_EQ(outcome.stuck, "");
  for (const SimEnding& end : outcome.nodes) {
    EXPECT_EQ(end.code, 0) << "node " << end.node << ": " << end.reason;
    EXPECT_EQ(end.result.steps, steps) << "node " << end.node;
  }
}

// Lockstep waits for all nodes in every step.
TEST(ParcelCluster, WithEndlessPatienceMatchesLockstepUpToRounding) {
  for (const char* chunk : {"shared.chunk=262144", "shared.chunk=64"}) {
    const auto cluster =
        cluster_of({"shared.synchrony.patience=1e12", "shared.stop.steps=200",
                    "shared.synchrony.bound=0", "shared.objective.dimension=20", chunk});
    Lockstep<double> lockstep(cluster->config.shared, cluster->parameters, objectives_of(*cluster));
    lockstep.run();
    const SimOutcome outcome = simulate(*cluster, uneven_plan());
    expect_end(outcome, 200);
    for (NodeId i = 0; i < 8; ++i)
      EXPECT_LT((vector_of(outcome.nodes[i].model) - lockstep.model(i)).norm(), 1e-11) << i;
  }
}

// A lost or repeated parcel would change the sum of the trackers, and so the limit.
TEST(ParcelCluster, ReachesTheOptimumThroughCutsAndPauses) {
  const auto cluster = cluster_of({"shared.stop.steps=4000"});
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    FaultPlan plan = uneven_plan();
    plan.link.loss = 0.001;
    for (NodeId i = 0; i < 8; ++i) {
      const double at = 0.3 * static_cast<double>(i + seed);
      plan.faults.push_back(fault_of(Fault::Kind::reset, at, i));
      plan.faults.push_back(fault_of(Fault::Kind::freeze, at + 0.2, i));
      plan.faults.back().for_s = 0.2;
    }
    const SimOutcome outcome = simulate(*cluster, plan, seed);
    expect_end(outcome, 4000);
    EXPECT_GT(outcome.wire.resent, 0u);
    EXPECT_LT(error_of(*cluster, outcome), 1e-9) << "seed " << seed;
  }
}

// The nodes pause near the target, and certify it at one common point.
TEST(ParcelCluster, ReachesACertifiedTarget) {
  for (const char* trigger : {"shared.synchrony.trigger=0", "shared.synchrony.trigger=2"}) {
    const auto cluster = cluster_of({"shared.stop.steps=20000", "shared.stop.gradient_norm=1e-6",
                                     "shared.topology.kind=exponential", trigger});
    const SimOutcome outcome = simulate(*cluster, uneven_plan());
    ASSERT_EQ(outcome.stuck, "");
    std::vector<double> mean_gradient(10), part(10);
    for (NodeId i = 0; i < 8; ++i) {
      EXPECT_EQ(outcome.nodes[i].result.status, RunStatus::converged) << outcome.nodes[i].reason;
      const auto* x = reinterpret_cast<const double*>(outcome.nodes[0].model.data());
      cluster->objective(i).gradient<double>(x, part.data());
      for (std::size_t k = 0; k < part.size(); ++k) mean_gradient[k] += part[k] / 8;
    }
    double square = 0;
    for (const double g : mean_gradient) square += g * g;
    EXPECT_LE(std::sqrt(square), 1e-6) << trigger;
  }
}

// On a dense graph, most values travel in vain.
TEST(ParcelCluster, SendsFewerVectorsWithATrigger) {
  std::uint64_t bytes[2];
  for (const int trigger : {0, 2}) {
    const auto cluster = cluster_of({"shared.stop.steps=3000", "shared.topology.kind=exponential",
                                     "shared.objective.dimension=100",
                                     "shared.synchrony.trigger=" + std::to_string(trigger)});
    const SimOutcome outcome = simulate(*cluster, plain_plan(8));
    expect_end(outcome, 3000);
    EXPECT_LT(error_of(*cluster, outcome), 1e-8) << trigger;
    bytes[trigger > 0] = outcome.nodes[0].result.bytes_sent.algorithm;
  }
  EXPECT_LT(bytes[1], 0.4 * static_cast<double>(bytes[0]));
}

TEST(ParcelCluster, TakesAKilledNodeBack) {
  const auto cluster = cluster_of({"shared.stop.steps=6000"});
  FaultPlan plan = uneven_plan();
  plan.faults.push_back(fault_of(Fault::Kind::kill, 3, 2));
  plan.faults.back().restart_after_s = 2.5;
  const SimOutcome outcome = simulate(*cluster, plan);
  expect_end(outcome, 6000);
  EXPECT_EQ(outcome.nodes[2].start, 1u);
  EXPECT_EQ(outcome.nodes[0].views.back().members.size(), 8u);
  EXPECT_GE(outcome.nodes[0].views.size(), 3u);  // all nodes, without node 2, all nodes
  EXPECT_LT(error_of(*cluster, outcome), 1e-9);
}

TEST(ParcelCluster, ContinuesWithoutANodeThatLeaves) {
  const auto cluster = cluster_of({"shared.stop.steps=1000"});
  FaultPlan plan = uneven_plan();
  plan.faults.push_back(fault_of(Fault::Kind::leave, 2, 4));
  SimOutcome outcome = simulate(*cluster, plan);
  EXPECT_EQ(outcome.nodes[4].result.status, RunStatus::left);
  EXPECT_LT(outcome.nodes[4].result.steps, 1000u);
  outcome.nodes.erase(outcome.nodes.begin() + 4);
  expect_end(outcome, 1000);
}

}  // namespace
}  // namespace starling::tests::parcel_cluster_test
