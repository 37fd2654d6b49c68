// Compares the predicted convergence rates, which `plan` relies on, with real runs.
#include <gtest/gtest.h>

#include "tests/consensus/scenario.h"
#include "tests/sweeps.h"

namespace starling::tests::convergence_rate_test {
namespace {

std::vector<AlgorithmEntry> algorithms_with_modes() {
  std::vector<AlgorithmEntry> found;
  for (const AlgorithmEntry& entry : all_algorithms())
    if (entry.modes) found.push_back(entry);
  return found;
}

TEST(StepModes, AreGivenForEveryExactOptimizerWithOneGradientPerStepOnUndirectedGraphs) {
  for (const AlgorithmEntry& entry : all_algorithms())
    EXPECT_EQ(entry.modes.has_value(), entry.exact && !entry.needs_inputs && entry.gradients == 1 &&
                                           !entry.reads_all_rows && !entry.ends_by_itself &&
                                           entry.needs != GraphNeed::column_stochastic)
        << entry.name;
}

class EveryStepModes : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryStepModes, ::testing::ValuesIn(algorithms_with_modes()),
                         [](const auto& entry) { return std::string(entry.param.name); });

TEST_P(EveryStepModes, CountTheVectorsOfAStep) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("ring", 8), kQuadratic);
  EXPECT_EQ(scenario.after(10)->context(0).streams(),
            10u * static_cast<unsigned>(GetParam().modes->mixes));
}

// With one common Hessian the modes are exact, and so is the rate, for any number of local steps.
// The rate is measured between two small errors.
TEST_P(EveryStepModes, GiveTheMeasuredRateWhereTheHessiansAreEqual) {
  const char* objective = R"({"kind":"reference_quadratic","spread":0,"kappa":30})";
  struct Case {
    const char* graph;
    std::uint32_t nodes;
    const char* acceleration;
    int steps, local_steps;
  };
  for (const auto& [graph, nodes, acceleration, mixing_steps, local_steps] :
       {Case{"ring", 8, "none", 1, 1}, Case{"ring", 32, "none", 1, 1},
        Case{"star", 8, "none", 1, 1}, Case{"ring", 8, "chebyshev", 0, 1},
        Case{"complete", 7, "none", 1, 1}, Case{"ring", 8, "none", 1, 4},
        Case{"star", 8, "chebyshev", 0, 10}}) {
    if (local_steps > 1 && !GetParam().local_steps) continue;
    if (nodes > 8 && !full_sweeps()) continue;
    Settings settings = settings_of(GetParam().name, 0, acceleration, mixing_steps);
    settings.algorithm.local_steps = local_steps;
    Settings with_step = settings;  // mudag refuses its automatic step with a weak mix
    with_step.algorithm.step_size = 0.01;
    const Scenario<double> mix(with_step, graph_of(graph, nodes), objective);
    if (mix.parameters.mix.contraction > GetParam().modes->weakest_mix) {
      EXPECT_EQ(GetParam().name, "mudag") << graph << nodes;
      continue;
    }
    settings.stop.steps = 100'000;
    std::uint64_t steps[2] = {};
    double rate = 0;
    for (const int i : {0, 1}) {
      settings.stop.relative_error = i ? 1e-11 : 1e-6;
      Scenario<double> scenario(settings, graph_of(graph, nodes), objective);
      rate = rate_per_step(*GetParam().modes, scenario.parameters);
      ASSERT_LT(rate, 1) << graph << nodes;
      const auto executor = scenario.start();
      ASSERT_EQ(executor->run(), RunStatus::converged) << graph << nodes;
      steps[i] = executor->runner(0).progress().step;
    }
    const double measured = std::log(1e-5) / static_cast<double>(steps[1] - steps[0]);
    // Nesterov's double eigenvalue adds a factor k to its power; step counts are integers.
    const double slack = GetParam().name == "mudag" ? 0.12 : 0.04;
    EXPECT_NEAR(std::log(rate) / measured, 1, slack) << graph << nodes << " " << acceleration;
  }
}

// The measured counts of reference_counts_test.cc, with kappa of the mean objective (61.693 for
// n = 8). The start has its error in faster modes, which the rate ignores: the prediction is too
// high for all plain methods, and too low for Nesterov's double eigenvalue. Both errors are small
// compared with the differences that `plan` ranks.
TEST(PredictedSteps, AreBetweenAFifthBelowAndAHalfAboveTheMeasuredOnes) {
  struct Count {
    const char* graph;
    std::uint32_t nodes;
    const char* algorithm;
    double step_size;
    const char* acceleration;
    int mixing_steps, steps;
  };
  const Count counts[] = {
      {"ring", 8, "exact_diffusion", 1, "none", 1, 710},
      {"ring", 8, "exact_diffusion", 1.9, "none", 1, 399},
      {"ring", 16, "exact_diffusion", 1, "none", 1, 665},
      {"ring", 32, "exact_diffusion", 1, "none", 1, 1570},
      {"path", 16, "exact_diffusion", 1, "none", 1, 1641},
      {"torus", 16, "exact_diffusion", 1, "none", 1, 737},
      {"complete", 8, "exact_diffusion", 1, "none", 1, 687},
      {"star", 8, "exact_diffusion", 1, "none", 1, 761},
      {"ring", 8, "extra", 1.0 / 3, "none", 1, 2051},
      {"ring", 8, "extra", .95, "none", 1, 751},
      {"ring", 8, "gradient_tracking", .4, "none", 1, 1713},
      {"ring", 8, "gradient_tracking", 1, "none", 1, 729},
      {"ring", 16, "gradient_tracking", 0, "none", 1, 2835},
      {"ring", 32, "gradient_tracking", 0, "none", 1, 11189},
      {"ring", 8, "gradient_tracking", 1, "chebyshev", 5, 675},
      {"ring", 8, "mudag", 0, "chebyshev", 5, 97},
      {"ring", 32, "mudag", 0, "auto", 0, 107},
      {"torus", 16, "mudag", 0, "auto", 0, 106},
  };
  for (const Count& c : counts) {
    const Settings settings = settings_of(c.algorithm, c.step_size, c.acceleration, c.mixing_steps);
    Scenario<double> scenario(settings, graph_of(c.graph, c.nodes), kQuadratic);
    RunParameters parameters = scenario.parameters;
    parameters.constants.strong_convexity = parameters.constants.global_strong_convexity;
    const double rate = rate_per_step(*find_algorithm(c.algorithm)->modes, parameters);
    const double predicted = std::log(1e-6) / std::log(rate);
    EXPECT_GE(predicted / c.steps, 0.8) << c.graph << c.nodes << " " << c.algorithm;
    EXPECT_LE(predicted / c.steps, 1.5) << c.graph << c.nodes << " " << c.algorithm;
  }
}

TEST(PredictedRate, ExceedsOneExactlyWhereAnAlgorithmDiverges) {
  // EXTRA is stable below (5 + 3 lambda_n) / (4 L), which is 1 on a ring of 8; exact diffusion
  // below 2 / L on every graph. Both bounds are sharp.
  struct Edge {
    const char* algorithm;
    double limit;
  };
  for (const auto& [algorithm, limit] : {Edge{"extra", 1}, Edge{"exact_diffusion", 2}})
    for (const double factor : {0.99, 1.01}) {
      Scenario<double> scenario(settings_of(algorithm, factor * limit, "none", 1),
                                graph_of("ring", 8), kQuadratic);
      const double rate = rate_per_step(*find_algorithm(algorithm)->modes, scenario.parameters);
      EXPECT_EQ(rate < 1, factor < 1) << algorithm << " " << factor;
    }
}

}  // namespace
}  // namespace starling::tests::convergence_rate_test
