#include <gtest/gtest.h>

#include "consensus/execution/derive_parameters.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::switch_test {
namespace {

template <class Real>
std::shared_ptr<const PlannedSwitch> switch_to(Scenario<Real>& scenario, std::string_view kind,
                                               const Settings& settings, std::uint64_t at_step) {
  const Graph graph = graph_of(kind, scenario.nodes());
  const std::vector<double> samples(scenario.nodes(), 1.0);
  const Mixing mixing = make_mixing(settings, graph, nullptr, samples);
  std::vector<NodeRecord> records;
  for (NodeId i = 0; i < scenario.nodes(); ++i)
    records.push_back(propose(settings, mixing, scenario.parameters.constants, i));
  auto planned = std::make_shared<PlannedSwitch>();
  planned->digest = at_step + 1;
  planned->at_step = at_step;
  planned->parameters = agree(settings, mixing, records);
  planned->settings = settings;
  return planned;
}

// Plans a switch to another graph and weight rule.
template <class Real>
std::shared_ptr<const PlannedSwitch> switch_to(Scenario<Real>& scenario, std::string_view kind,
                                               const std::string& weights, std::uint64_t at_step) {
  Settings settings = scenario.settings;
  settings.topology.weights = weights;
  return switch_to(scenario, kind, settings, at_step);
}

Rows random_rows(NodeId nodes, Eigen::Index d) {
  RandomStream draw(5, Purpose::test);
  Rows rows(nodes, d);
  for (Eigen::Index i = 0; i < rows.size(); ++i) rows.data()[i] = draw.normal();
  return rows;
}

TEST(ASwitch, PreservesTheMeanUpToRounding) {
  Settings settings;
  settings.algorithm.kind = "average";
  settings.topology.weights = "metropolis";
  settings.mixing.acceleration = "chebyshev";
  settings.mixing.steps = 2;
  const Rows inputs = random_rows(16, 8);
  Scenario<double> scenario(settings, graph_of("ring", 16), R"({"kind":"vectors"})", {}, &inputs);
  for (const std::uint64_t steps : {9u, 13u, 17u, 25u, 29u, 60u}) {
    scenario.settings.stop.steps = steps;
    auto executor = scenario.start();
    executor->plan_switches({switch_to(scenario, "torus", "metropolis", 6),
                             switch_to(scenario, "hypercube", "best_constant", 20)});
    executor->run();
    ASSERT_TRUE(executor->runner(7).switched()) << steps;
    EXPECT_EQ(executor->runner(7).switched()->at_step, steps < 25 ? 6u : 20u) << steps;
    for (Eigen::Index k = 0; k < inputs.cols(); ++k) {
      double mean = 0;
      for (NodeId i = 0; i < 16; ++i) mean += executor->model(i)[k] / 16;
      EXPECT_NEAR(mean, inputs.col(k).mean(), 1e-14) << steps;
    }
  }
}

TEST(ASwitch, ChangesTheContractionToThatOfTheNewGraph) {
  Settings settings;
  settings.algorithm.kind = "average";
  settings.topology.weights = "metropolis";
  settings.mixing.acceleration = "none";
  settings.mixing.steps = 1;
  settings.stop.steps = 200;
  const Rows inputs = random_rows(16, 4);
  Scenario<double> scenario(settings, graph_of("ring", 16), R"({"kind":"vectors"})", {}, &inputs);
  auto executor = scenario.start();
  executor->plan_switches({switch_to(scenario, "path", "metropolis", 40)});
  executor->run();
  std::vector<std::vector<ContractionRecorder::Record>> records;
  for (NodeId i = 0; i < 16; ++i) records.push_back(executor->context(i).recorder().records());
  const double promised = executor->context(0).parameters().mix.contraction;
  EXPECT_NE(promised, scenario.parameters.mix.contraction);
  const double measured =
      measured_contraction(records, scenario.parameters.matrix.stationary, 1e-9);
  EXPECT_LE(measured, promised + 1e-12);
  EXPECT_GT(measured, 0.99 * promised);
}

// The oracle is a run that has begun with the settings of the switch.
TEST(ASwitch, MixesByItsOwnSettings) {
  std::vector<Settings> all;
  for (const char* spectrum : {"edges", "gossip"})
    for (const char* acceleration : {"none", "chebyshev"})
      for (const int steps : {0, 3}) {
        Settings& settings = all.emplace_back();
        settings.algorithm.kind = "gradient_tracking";
        settings.topology.weights = "metropolis";
        settings.topology.spectrum = spectrum;
        settings.mixing.acceleration = acceleration;
        settings.mixing.steps = steps;
        settings.stop.steps = 12;
      }
  const char* const objective = R"({"kind":"reference_quadratic","kappa":3})";
  for (const Settings& then : all) {
    Scenario<double> direct(then, graph_of("path", 6), objective);
    const auto oracle = direct.start();
    oracle->run();
    const auto expected = oracle->runner(0).mixing();
    for (const Settings& first : all) {
      Scenario<double> scenario(first, graph_of("ring", 6), objective);
      const auto executor = scenario.start();
      executor->plan_switches({switch_to(scenario, "path", direct.settings, 2)});
      executor->run();
      const auto found = executor->runner(0).mixing();
      SCOPED_TRACE(testing::Message() << &first - all.data() << " to " << &then - all.data());
      EXPECT_EQ(found.estimate.has_value(), expected.estimate.has_value());
      EXPECT_EQ(found.steps, expected.steps);
      EXPECT_NEAR(found.contraction_promised, expected.contraction_promised, 1e-9);
      EXPECT_NEAR(found.step_size, expected.step_size, 1e-9);
    }
  }
}

// One gossip step suits the complete graph, and is too weak for most of the later ones.
TEST(ASwitch, GetsMoreGossipStepsIfTheNodesFlyApartWithTheOldNumber) {
  int diverging = 0;
  for (const char* algorithm : {"mudag", "quasi_global"})
    for (const char* spectrum : {"edges", "gossip"})
      for (const char* graph : {"path", "ring", "star", "barbell"})
        for (const int steps : {1, 2, 3}) {
          SCOPED_TRACE(testing::Message() << algorithm << spectrum << graph << steps);
          const auto run = [&](const char* on_mismatch) {
            Settings settings;
            settings.algorithm.kind = algorithm;
            settings.topology.spectrum = spectrum;
            settings.mixing.steps = steps;
            settings.mixing.on_mismatch = on_mismatch;
            settings.stop.steps = 2000;
            Scenario<double> scenario(settings, graph_of("complete", 8),
                                      R"({"kind":"reference_quadratic","kappa":30})");
            const auto executor = scenario.start();
            executor->plan_switches({switch_to(scenario, graph, settings, 5)});
            const RunStatus status = executor->run();
            const Eigen::VectorXd optimum = scenario.quadratic_optimum();
            return std::tuple(status, executor->runner(0).mixing(),
                              (executor->model(0) - optimum).norm() / optimum.norm());
          };
          const bool diverges = std::get<RunStatus>(run("stop")) == RunStatus::failed;
          const auto [status, mixing, error] = run("safe");
          diverging += diverges;
          EXPECT_EQ(status, RunStatus::stopped);
          EXPECT_EQ(mixing.steps > steps, diverges);
          EXPECT_EQ(mixing.mismatches.size(), diverges ? 1u : 0u);
          if (diverges && find_algorithm(algorithm)->exact) {
            EXPECT_LT(error, 1e-8);
          }
        }
  EXPECT_GE(diverging, 10);
}

// Algorithms continue, and their invariants still hold.
TEST(ASwitch, LetsEveryExactAlgorithmReachTheOptimum) {
  for (const AlgorithmEntry& entry : gossip_algorithms()) {
    if (!entry.exact || entry.needs_inputs || entry.needs == GraphNeed::column_stochastic) continue;
    Settings settings;
    settings.algorithm.kind = entry.name;
    settings.stop.steps = 20'000;
    settings.stop.gradient_norm = 1e-11;
    Scenario<double> scenario(settings, graph_of("ring", 16),
                              R"({"kind":"reference_quadratic","kappa":30})");
    auto executor = scenario.start();
    executor->plan_switches({switch_to(scenario, "torus", "metropolis", 30),
                             switch_to(scenario, "barbell", "metropolis", 60)});
    EXPECT_EQ(executor->run(), RunStatus::converged) << entry.name;
    EXPECT_TRUE(executor->runner(3).switched()) << entry.name;
    const Eigen::VectorXd optimum = scenario.quadratic_optimum();
    for (NodeId i = 0; i < 16; ++i)
      EXPECT_LT((executor->model(i) - optimum).norm(), 1e-8) << entry.name << " node " << i;
  }
}

}  // namespace
}  // namespace starling::tests::switch_test
