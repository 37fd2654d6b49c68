#include <gtest/gtest.h>

#include <cstdio>
#include "tests/consensus/scenario.h"
#include "topology/schedules/schedules.h"

namespace starling::tests::reference_counts_test {
namespace {

// Step counts from an independent program: reference_quadratic (n = 8, d = 10, kappa = 100) on a
// ring with Metropolis weights, from 0 to the first step at which |X - 1 x*'|_F is `target` of its
// start.
struct Count {
  const char* algorithm;
  double step_size;  // 0: auto
  const char* acceleration;
  int mixing_steps;
  double target;
  int steps;
  int local_steps = 1;
  const char* weights = "auto";
  const char* optimizer = "sgd";
};
void PrintTo(const Count& c, std::ostream* out) {
  *out << c.algorithm << " " << c.step_size << " K=" << c.mixing_steps << " E=" << c.local_steps
       << " " << c.weights << " " << c.optimizer << " to " << c.target;
}

// Compares, and prints a row of a table (docs/internals/benchmarks.md).
void expect_steps(const std::string& what, Lockstep<double>& executor, int reference) {
  EXPECT_EQ(executor.run(), RunStatus::converged) << what;
  const auto steps = static_cast<int>(executor.runner(0).progress().step);
  std::printf("| %s | %d | %d |\n", what.c_str(), steps, reference);
  EXPECT_NEAR(steps, reference, 1) << what;
}

class StepsOnARing : public ::testing::TestWithParam<Count> {};
const Count kCounts[] = {
    {"exact_diffusion", 1, "none", 1, 1e-6, 710},
    {"exact_diffusion", 1, "none", 1, 1e-10, 1310},
    {"exact_diffusion", 1.9, "none", 1, 1e-6, 399},
    {"exact_diffusion", 1.9, "none", 1, 1e-10, 700},
    {"extra", 1.0 / 3, "none", 1, 1e-6, 2051},
    {"extra", 1.0 / 3, "none", 1, 1e-10, 3876},
    {"extra", .95, "none", 1, 1e-6, 751},
    {"extra", .95, "none", 1, 1e-10, 1382},
    {"gradient_tracking", .4, "none", 1, 1e-6, 1713},
    {"gradient_tracking", .4, "none", 1, 1e-10, 3232},
    {"gradient_tracking", 1, "none", 1, 1e-6, 729},
    {"gradient_tracking", 1, "none", 1, 1e-10, 1323},
    {"mudag", 0, "chebyshev", 5, 1e-6, 97},
    {"mudag", 0, "chebyshev", 5, 1e-10, 167},
    // Local steps; the reference runs K-GT with a lazy W.
    {"exact_diffusion", .5, "none", 1, 1e-6, 338, 5},
    {"exact_diffusion", .5, "none", 1, 1e-10, 548, 5},
    {"exact_diffusion", 1, "none", 1, 1e-6, 388, 2},
    {"exact_diffusion", .25, "none", 1, 1e-6, 338, 10},
    {"exact_diffusion", .125, "none", 1, 1e-6, 338, 20},
    {"exact_diffusion", .5, "none", 1, 1e-6, 617, 10},
    {"k_gt", .1, "none", 1, 1e-6, 1492, 5, "lazy_metropolis"},
    {"k_gt", .1, "none", 1, 1e-10, 2680, 5, "lazy_metropolis"},
    {"gradient_tracking", 1, "none", 1, 1e-6, 1384, 1, "lazy_metropolis"},
    {"gradient_tracking", 1, "none", 1, 1e-10, 2350, 1, "lazy_metropolis"},
    {"acc_gt", .05, "none", 1, 1e-6, 522},
    {"acc_gt", .05, "none", 1, 1e-10, 900},
    {"opapc", 1, "none", 1, 1e-6, 368},
    {"opapc", 1, "none", 1, 1e-10, 652},
    {"opapc", 1, "chebyshev", 2, 1e-6, 238},
    {"opapc", 1, "chebyshev", 2, 1e-10, 380},
    {"opapc", 1, "chebyshev", 3, 1e-6, 238},
    {"opapc", 1, "chebyshev", 3, 1e-10, 408},
    {"network_giant", .1, "none", 1, 1e-6, 165},
    {"network_giant", .1, "none", 1, 1e-10, 278},
    // EDM, exact diffusion with momentum: its step size is (1 - b) times that of the reference.
    {"exact_diffusion", .1, "none", 1, 1e-6, 612, 1, "auto", "momentum"},
    {"exact_diffusion", .1, "none", 1, 1e-10, 1107, 1, "auto", "momentum"},
    {"exact_diffusion", .4, "none", 1, 1e-6, 573, 1, "auto", "momentum"},
    {"exact_diffusion", .4, "none", 1, 1e-10, 978, 1, "auto", "momentum"},
    // Momentum Tracking: the momentum of tracked gradients is the tracked momentum.
    {"gradient_tracking", .05, "none", 1, 1e-6, 1291, 1, "auto", "momentum"},
    {"gradient_tracking", .05, "none", 1, 1e-10, 2412, 1, "auto", "momentum"},
};
INSTANTIATE_TEST_SUITE_P(Reference, StepsOnARing, ::testing::ValuesIn(kCounts));

TEST_P(StepsOnARing, AreThoseOfTheReference) {
  const Count& c = GetParam();
  Settings settings = settings_of(c.algorithm, c.step_size, c.acceleration, c.mixing_steps);
  settings.algorithm.local_steps = c.local_steps;
  settings.topology.weights = c.weights;
  settings.optimizer.kind = c.optimizer;
  settings.stop.steps = 5000;
  settings.stop.relative_error = c.target;
  Scenario<double> scenario(settings, graph_of("ring", 8), kQuadratic);
  expect_steps(::testing::PrintToString(c), *scenario.start(), c.steps);
}

// The same problem on other graphs.
struct GraphCount {
  const char* graph;
  std::uint32_t nodes;
  const char* algorithm;
  double step_size;
  const char* acceleration;
  int mixing_steps, steps;
};
void PrintTo(const GraphCount& c, std::ostream* out) {
  *out << c.graph << c.nodes << " " << c.algorithm << " " << c.acceleration;
}
class StepsOnOtherGraphs : public ::testing::TestWithParam<GraphCount> {};
const GraphCount kGraphCounts[] = {
    {"complete", 8, "exact_diffusion", 1, "none", 1, 687},
    {"ring", 16, "exact_diffusion", 1, "none", 1, 665},
    {"ring", 32, "exact_diffusion", 1, "none", 1, 1570},
    {"path", 16, "exact_diffusion", 1, "none", 1, 1641},
    {"torus", 16, "exact_diffusion", 1, "none", 1, 737},
    {"hypercube", 16, "exact_diffusion", 1, "none", 1, 738},
    {"star", 8, "exact_diffusion", 1, "none", 1, 761},
    {"ring", 8, "gradient_tracking", 1, "chebyshev", 5, 675},
    {"ring", 16, "gradient_tracking", 1, "auto", 0, 743},
    {"path", 16, "gradient_tracking", 1, "auto", 0, 743},
    {"ring", 8, "mudag", 0, "auto", 0, 97},
    {"ring", 16, "mudag", 0, "auto", 0, 106},
    {"ring", 32, "mudag", 0, "auto", 0, 107},
    {"path", 16, "mudag", 0, "auto", 0, 107},
    {"torus", 16, "mudag", 0, "auto", 0, 106},
    {"star", 8, "mudag", 0, "auto", 0, 98},
    {"complete", 8, "gradient_tracking", 0, "none", 1, 674},
    {"ring", 8, "gradient_tracking", 0, "none", 1, 744},
    {"ring", 16, "gradient_tracking", 0, "none", 1, 2835},
    {"ring", 32, "gradient_tracking", 0, "none", 1, 11189},
    {"path", 16, "gradient_tracking", 0, "none", 1, 11711},
    {"torus", 16, "gradient_tracking", 1, "none", 1, 738},
    {"hypercube", 16, "gradient_tracking", 1, "none", 1, 740},
    {"star", 8, "gradient_tracking", 0, "none", 1, 1231},
    {"ring", 32, "gradient_tracking", 1, "chebyshev", 19, 722},
    {"torus", 16, "gradient_tracking", 1, "chebyshev", 4, 743},
    {"hypercube", 16, "gradient_tracking", 1, "chebyshev", 4, 743},
    {"star", 8, "gradient_tracking", 1, "chebyshev", 5, 675},
    {"complete", 8, "mudag", 0, "chebyshev", 1, 96},
    {"hypercube", 16, "mudag", 0, "chebyshev", 4, 106},
    {"complete", 8, "opapc", 1, "none", 1, 234},
    {"ring", 16, "opapc", 1, "chebyshev", 5, 248},
    {"ring", 32, "opapc", 1, "chebyshev", 10, 244},
    {"path", 16, "opapc", 1, "chebyshev", 10, 248},
    {"torus", 16, "opapc", 1, "chebyshev", 2, 251},
    {"hypercube", 16, "opapc", 1, "chebyshev", 2, 251},
    {"star", 8, "opapc", 1, "chebyshev", 2, 246},
};
INSTANTIATE_TEST_SUITE_P(Reference, StepsOnOtherGraphs, ::testing::ValuesIn(kGraphCounts));

TEST_P(StepsOnOtherGraphs, AreThoseOfTheReference) {
  const GraphCount& c = GetParam();
  Settings settings = settings_of(c.algorithm, c.step_size, c.acceleration, c.mixing_steps);
  settings.stop.steps = 20000;
  settings.stop.relative_error = 1e-6;
  Scenario<double> scenario(settings, graph_of(c.graph, c.nodes), kQuadratic);
  expect_steps(::testing::PrintToString(c), *scenario.start(), c.steps);
}

// The second problem, reference_logistic. A step size is a multiple of 1 / L.
TEST(StepsOfLogisticRegression, AreThoseOfTheReference) {
  const double gap = 2 * (1 - std::sqrt(0.5)) / 3;
  const std::pair<Count, int> cases[] = {
      {{"exact_diffusion", 1, "none", 1, 1e-6, 62}, 111},
      {{"extra", 1.0 / 3, "none", 1, 1e-6, 180}, 303},
      {{"mudag", 0, "chebyshev", 5, 1e-6, 30}, 48},
      {{"opapc", 1, "chebyshev", 2, 1e-6, 68}, 114},
      {{"network_giant", .5, "none", 1, 1e-6, 225}, 409},  // a multiple of Newton's step
      {{"gradient_tracking", 3 * gap, "none", 1, 1e-6, 472, 1, "lazy_metropolis"}, 856}};
  for (const auto& [c, to_ten_digits] : cases) {
    Settings settings = settings_of(c.algorithm, c.step_size, c.acceleration, c.mixing_steps);
    settings.topology.weights = c.weights;
    Scenario<double> scenario(settings, graph_of("ring", 8), kLogistic);
    if (c.step_size > 0 && settings.algorithm.kind != "network_giant")
      scenario.parameters.step_size /= scenario.parameters.constants.smoothness;
    const std::string what = std::string("logistic, ") + c.algorithm;
    scenario.settings.stop.relative_error = c.target;
    expect_steps(what + " to 1e-06", *scenario.start(), c.steps);
    scenario.settings.stop.relative_error = 1e-10;
    expect_steps(what + " to 1e-10", *scenario.start(), to_ten_digits);
  }
}

// Graphs that change, with one gossip step per mix.
TEST(StepsOnChangingGraphs, AreThoseOfTheReference) {
  const auto ring = [](NodeId stride) {
    WeightedArcs arcs(8);
    for (NodeId i = 0; i < 8; ++i) arcs.pair(i, (i + stride) % 8, 1.0 / 3);
    return arcs.matrix();
  };
  GraphParameters eight, one_neighbor;
  eight.nodes = one_neighbor.nodes = 8;
  one_neighbor.degree = 1;
  struct {
    const char* algorithm;
    double step_size;
    std::shared_ptr<const Schedule> schedule;
    int steps;
  } const cases[] = {
      {"gradient_tracking", .3, make_schedule("one_peer_exponential", eight), 2245},
      {"gradient_tracking", .8, make_schedule("base_graph", one_neighbor), 1005},
      {"acc_gt", .05, listed_schedule({ring(1), ring(3)}), 513},
  };
  for (const auto& c : cases) {
    Settings settings = settings_of(c.algorithm, c.step_size, "none", 1);
    settings.topology.nodes = 8;
    settings.stop.steps = 5000;
    settings.stop.relative_error = 1e-6;
    const Graph links = c.schedule->links();
    Scenario<double> scenario(settings, links, kQuadratic);
    const std::vector<double> samples(8, 1.0);
    const Mixing mixing = make_mixing(settings, links, c.schedule, samples);
    const std::vector<NodeRecord> records(8,
                                          propose(settings, mixing, scenario.parameters.constants));
    Lockstep<double> executor(settings, agree(settings, mixing, records), scenario.pointers);
    expect_steps(std::string("changing graph, ") + c.algorithm, executor, c.steps);
  }
}

// The reference penalizes each edge of the ring by c = 0.1. This is a W with weights of 1/2, and a
// step size of 1 / (4 c).
TEST(DAdmm, NeedsTheStepsOfTheReference) {
  const Graph ring = graph_of("ring", 8);
  for (const auto& [target, steps] : {std::pair(1e-6, 319), std::pair(1e-10, 549)}) {
    Settings settings = settings_of("d_admm", 2.5, "none", 1);
    settings.topology.weights = "file";
    settings.topology.weighted_edges = ring.edge_list();
    settings.topology.edge_weights.assign(ring.edges(), 0.5);
    settings.stop.relative_error = target;
    Scenario<double> scenario(settings, ring, kQuadratic);
    const auto executor = scenario.start();
    EXPECT_EQ(executor->run(), RunStatus::converged);
    EXPECT_NEAR(static_cast<double>(executor->runner(0).progress().step), steps, 1);
  }
}

// With fifteen seeds, the reference needs 326 to 332 mixes.
TEST(Scaffnew, NeedsTheMixesOfTheReferenceForAnySeed) {
  for (const std::uint64_t seed : {1, 2, 3, 4, 5}) {
    Settings settings = settings_of("scaffnew", 1, "none", 1);
    settings.seed = seed;
    settings.algorithm.local_steps = 4;
    settings.stop.relative_error = 1e-6;
    Scenario<double> scenario(settings, graph_of("ring", 8), kQuadratic);
    const auto executor = scenario.start();
    EXPECT_EQ(executor->run(), RunStatus::converged);
    EXPECT_NEAR(static_cast<double>(executor->runner(0).progress().step), 329, 4) << seed;
  }
}

// The relative error after 1, 10 and 100 steps.
TEST(FirstSteps, HaveTheErrorsOfTheReference) {
  struct {
    const char* algorithm;
    double step_size, at_1, at_10, at_100;
  } const cases[] = {{"exact_diffusion", 1, 1.01525561, .58041534, .05862467},
                     {"gradient_tracking", .4, .95653184, .70791669, .23727352}};
  for (const auto& c : cases) {
    Scenario<double> scenario(settings_of(c.algorithm, c.step_size, "none", 1), graph_of("ring", 8),
                              kQuadratic);
    const Eigen::VectorXd optimum = scenario.quadratic_optimum();
    const std::pair<std::uint64_t, double> points[] = {{1, c.at_1}, {10, c.at_10}, {100, c.at_100}};
    for (const auto& [step, expected] : points) {
      const Rows x = state_of(*scenario.after(step), 8);
      const double error =
          (x.rowwise() - optimum.transpose()).norm() / (std::sqrt(8.0) * optimum.norm());
      EXPECT_NEAR(error, expected, 6e-9) << c.algorithm << " step " << step;
    }
  }
}

}  // namespace
}  // namespace starling::tests::reference_counts_test
