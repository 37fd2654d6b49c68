// CONTRIBUTING.md shows how to add an algorithm. CMake extracts its code into
// lazy_dgd.cc.
#include <gtest/gtest.h>

#include "tests/consensus/scenario.h"

namespace starling::algorithms {
extern const AlgorithmEntry lazy_dgd_entry;
}

namespace starling::tests::contributing_example_test {

// The page states: mean x_{t+1} = mean x_t - eta mean grad f_i(x_t).
TEST(TheExampleForContributors, RunsAndKeepsTheInvariantThatItStates) {
  const double eta = 0.05;
  Scenario<double> scenario(settings_of("dgd_atc", eta), graph_of("ring", 6), kQuadratic);
  const auto after = [&](std::uint64_t steps) {
    scenario.settings.stop.steps = steps;
    const auto executor = scenario.start(&algorithms::lazy_dgd_entry);
    EXPECT_EQ(executor->run(), RunStatus::stopped);
    return state_of(*executor, scenario.nodes());
  };
  for (const std::uint64_t step : {0, 1, 7}) {
    const Rows x = after(step), next = after(step + 1);
    const Eigen::VectorXd expected = pi_mean(scenario, x) - eta * mean_gradient(scenario, x);
    EXPECT_LT((pi_mean(scenario, next) - expected).norm(), 1e-12) << "step " << step;
    EXPECT_GT((next - x).norm(), 1e-3) << "the model must move";
  }
}

}  // namespace starling::tests::contributing_example_test
