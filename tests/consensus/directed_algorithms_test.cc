// The algorithms for directed graphs. Step counts come from an independent program.
#include <gtest/gtest.h>

#include "consensus/execution/derive_parameters.h"
#include "consensus/objectives/reproducible.h"
#include "tests/consensus/directed_cluster.h"
#include "tests/topology/digraphs.h"
#include "topology/directed_matrix.h"
#include "topology/schedule.h"

namespace starling::tests::directed_algorithms_test {
namespace {

const char* kVectors = R"({"kind":"vectors"})";

DirectedMatrix columns_of(const Digraph& graph) {
  return make_directed_matrix("column_stochastic", graph);
}

// Given vectors on a directed graph: the objectives, and push_sum over them.
template <class Real>
struct Averaging {
  Averaging(const DirectedMatrix& c, const Rows& inputs, int steps = 1)
      : scenario(settings_of("average"), c.graph.links(), kVectors, {}, &inputs),
        cluster(c, *find_algorithm("push_sum"), scenario.pointers, 1, steps) {}
  Scenario<Real> scenario;
  DirectedCluster<Real> cluster;
};

Rows random_inputs(NodeId nodes, Eigen::Index d) {
  Rows inputs(nodes, d);
  RandomStream draw(21, Purpose::test);
  for (Eigen::Index i = 0; i < inputs.rows(); ++i)
    for (Eigen::Index k = 0; k < d; ++k) inputs(i, k) = draw.normal();
  return inputs;
}

double worst_error(const Rows& x, const Rows& inputs) {
  return (x.rowwise() - inputs.colwise().mean()).cwiseAbs().maxCoeff();
}

// Inputs in [-1, 1) from SplitMix64 with seed 6.
TEST(PushSum, NeedsSixtyTwoRoundsToTenDigitsOnTheReferenceDigraph) {
  SplitMix64 draw(6);
  Rows inputs(8, 1);
  for (Eigen::Index i = 0; i < 8; ++i) inputs(i, 0) = draw.symmetric();
  Averaging<double> run(columns_of(d8()), inputs);
  int rounds = 0;
  while (rounds < 100 && worst_error(run.cluster.state(), inputs) > 1e-10) {
    run.cluster.step();
    ++rounds;
  }
  EXPECT_EQ(rounds, 62);
}

TEST(PushSum, PreservesBothSumsAndEndsAtTheMeanOfTheInputs) {
  for (const DigraphSample& sample : digraph_samples()) {
    const Digraph graph = sample.graph();
    const DirectedMatrix c = columns_of(graph);
    const Rows inputs = random_inputs(graph.nodes(), 3);
    Averaging<double> run(c, inputs, 2);
    const double n = graph.nodes();
    const auto steps = static_cast<int>(rounds_to(directed_spectrum(c), 1e-16) / 2) + 20;
    for (int k = 0; k < steps; ++k) {
      run.cluster.step();
      const Rows z = run.cluster.state("z");
      EXPECT_LT((z.leftCols(3).colwise().sum() - inputs.colwise().sum()).norm(), 1e-12 * n)
          << sample.text() << " step " << k;
      EXPECT_NEAR(z.col(3).sum(), n, 1e-13 * n) << sample.text() << " step " << k;
    }
    EXPECT_LT(worst_error(run.cluster.state(), inputs), 1e-12) << sample.text();
  }
}

// The error shrinks like slem^k. Many rounds average out the oscillation of complex eigenvalues.
TEST(PushSum, ErrorShrinksByTheSecondEigenvalueModulus) {
  GraphParameters p;
  p.nodes = 12;
  p.probability = 0.25;
  for (const Digraph& graph : {d8(), make_digraph("directed_erdos_renyi", p)}) {
    const DirectedMatrix c = columns_of(graph);
    const double slem = directed_spectrum(c).slem();
    const Rows inputs = random_inputs(graph.nodes(), 4);
    Averaging<double> run(c, inputs);
    const auto at = [&](double target) {
      return static_cast<int>(std::log(target) / std::log(slem));
    };
    const int first = at(1e-3), last = at(1e-11);
    double early = 0, late = 0;
    for (int k = 1; k <= last + 4; ++k) {
      run.cluster.step();
      const double error = worst_error(run.cluster.state(), inputs);
      if (k > first && k <= first + 4) early = std::max(early, error);
      if (k > last) late = std::max(late, error);
    }
    EXPECT_NEAR(std::pow(late / early, 1.0 / (last - first)), slem, 0.015);
  }
}

// If only the columns sum to one, plain mixing converges to unequal values. Therefore `average` is
// refused there.
TEST(PushSum, FindsTheMeanWherePlainMixingDoesNot) {
  const Rows inputs = random_inputs(8, 1);
  const DirectedMatrix c = columns_of(d8());
  Scenario<double> scenario(settings_of("average"), c.graph.links(), kVectors, {}, &inputs);
  DirectedCluster<double> plain(c, *find_algorithm("average"), scenario.pointers, 1);
  for (int k = 0; k < 200; ++k) plain.step();
  const std::vector<double> perron = directed_spectrum(c).perron;
  for (NodeId i = 0; i < 8; ++i)
    EXPECT_NEAR(plain.state()(i, 0), perron[i] * inputs.sum(), 1e-12) << i;
  EXPECT_GT(worst_error(plain.state(), inputs), 0.05 * std::abs(inputs.mean()));
}

TEST(PushSum, IsPlainAveragingBitForBitWhereRowsSumToOneToo) {
  GraphParameters p;
  p.nodes = 16;
  const DirectedMatrix w =
      make_directed_matrix("doubly_stochastic", make_digraph("directed_exponential", p));
  DirectedMatrix exact = w;  // weights of 1/8 and a diagonal of 1/2 cause no rounding
  exact.weights.assign(w.weights.size(), 0.125);
  exact.diagonal.assign(16, 0.5);
  const Rows inputs = random_inputs(16, 3);
  Averaging<double> run(exact, inputs);
  Scenario<double> scenario(settings_of("average"), w.graph.links(), kVectors, {}, &inputs);
  DirectedCluster<double> plain(exact, *find_algorithm("average"), scenario.pointers, 1);
  for (int k = 0; k < 30; ++k) {
    run.cluster.step();
    plain.step();
    EXPECT_EQ(run.cluster.state(), plain.state()) << k;
    EXPECT_EQ(run.cluster.state("z").col(3), Eigen::VectorXd::Ones(16)) << k;
  }
}

TEST(PushSum, ReachesFloatPrecisionInFloat) {
  const Rows inputs = random_inputs(8, 5);
  Averaging<float> run(columns_of(d8()), inputs);
  for (int k = 0; k < 100; ++k) run.cluster.step();
  EXPECT_LT(worst_error(run.cluster.state(), inputs), 1e-6);
}

struct Optimizing {
  Optimizing(const DirectedMatrix& c, std::string_view algorithm, double step_size, int steps = 1)
      : scenario(settings_of("gradient_tracking"), c.graph.links(), kQuadratic),
        cluster(c, *find_algorithm(algorithm), scenario.pointers, step_size, steps) {}
  double error(const Eigen::VectorXd& optimum) {
    return (cluster.state().rowwise() - optimum.transpose()).norm() /
           (std::sqrt(static_cast<double>(scenario.nodes())) * optimum.norm());
  }
  int steps_to(double target, const Eigen::VectorXd& optimum, int most) {
    int steps = 0;
    while (steps < most && !(error(optimum) <= target)) {
      cluster.step();
      ++steps;
    }
    return steps;
  }
  Scenario<double> scenario;
  DirectedCluster<double> cluster;
};

// The reference runs Push-Pull with the same R: C with each row divided by its sum.
TEST(DirectedTracking, NeedsTheReferenceStepsOnTheReferenceDigraph) {
  struct {
    const char* algorithm;
    int to_six_digits, to_ten_digits;
  } const cases[] = {{"push_diging", 6794, 12898}, {"push_pull", 6749, 12813}};
  for (const auto& [algorithm, to_six_digits, to_ten_digits] : cases) {
    Optimizing run(columns_of(d8()), algorithm, 0.1);
    const Eigen::VectorXd optimum = run.scenario.quadratic_optimum();
    const int six = run.steps_to(1e-6, optimum, 20000);
    EXPECT_NEAR(six, to_six_digits, 1) << algorithm;
    EXPECT_NEAR(six + run.steps_to(1e-10, optimum, 20000), to_ten_digits, 1) << algorithm;
  }
}

TEST(DirectedTracking, NeedsTheReferenceStepsOfLogisticRegression) {
  Scenario<double> scenario(settings_of("gradient_tracking"), graph_of("ring", 8), kLogistic);
  DirectedCluster<double> cluster(columns_of(d8()), *find_algorithm("push_diging"),
                                  scenario.pointers,
                                  0.3 / scenario.parameters.constants.smoothness);
  const std::vector<double> x = scenario.objectives[0]->optimum();
  const Rows optimum = Eigen::RowVectorXd::Map(x.data(), std::ssize(x)).replicate(8, 1);
  int steps = 0;
  for (const auto& [target, expected] : {std::pair(1e-6, 201), std::pair(1e-10, 339)}) {
    for (; steps < 999 && (cluster.state() - optimum).norm() > target * optimum.norm(); ++steps)
      cluster.step();
    EXPECT_NEAR(steps, expected, 1);
  }
}

TEST(Sgp, HasTheBiasOfTheReference) {
  Optimizing run(columns_of(d8()), "gradient_push", 0.05);
  const Eigen::VectorXd optimum = run.scenario.quadratic_optimum();
  for (int k = 0; k < 3000; ++k) run.cluster.step();
  EXPECT_NEAR(run.error(optimum), 0.13285, 6e-6);
}

class EveryDirectedTracking : public ::testing::TestWithParam<const char*> {};
INSTANTIATE_TEST_SUITE_P(Algorithms, EveryDirectedTracking,
                         ::testing::Values("push_diging", "push_pull"),
                         [](const auto& name) { return std::string(name.param); });

TEST_P(EveryDirectedTracking, SumOfTrackersIsTheSumOfGradientsInEveryStep) {
  for (const DigraphSample& sample : digraph_samples()) {
    const Digraph graph = sample.graph();
    Optimizing run(columns_of(graph), GetParam(), 0.05);
    for (int k = 0; k < 25; ++k) {
      run.cluster.step();
      const Rows x = run.cluster.state();
      Eigen::VectorXd sum = Eigen::VectorXd::Zero(x.cols());
      for (NodeId i = 0; i < graph.nodes(); ++i)
        sum += run.scenario.gradient(i, x.row(i).transpose());
      EXPECT_LT((run.cluster.state("y").colwise().sum().transpose() - sum).norm(),
                1e-12 * (1 + sum.norm()))
          << sample.text() << " step " << k;
    }
  }
}

// With the step size that follows from the spectrum of one mix.
TEST_P(EveryDirectedTracking, ReachesTheOptimumWithItsAutomaticStepSize) {
  for (const DigraphSample& sample : digraph_samples()) {
    const DirectedMatrix c = columns_of(sample.graph());
    const double slem = directed_spectrum(c).slem();
    for (const double target : {0.5, 0.05}) {
      const int steps =
          slem > 0 ? std::max(1, static_cast<int>(std::ceil(std::log(target) / std::log(slem))))
                   : 1;
      RunParameters parameters;
      parameters.mix = plain_mix({}, steps);
      parameters.mix.high = std::pow(slem, steps);
      parameters.mix.low = -parameters.mix.high;
      Optimizing run(c, GetParam(), 1, steps);
      parameters.constants = run.scenario.parameters.constants;
      const double step = find_algorithm(GetParam())->step_size(parameters);
      Optimizing tuned(c, GetParam(), step, steps);
      const Eigen::VectorXd optimum = tuned.scenario.quadratic_optimum();
      EXPECT_LT(tuned.steps_to(1e-9, optimum, 20000), 20000)
          << sample.text() << " slem " << slem << " steps " << steps << " step " << step;
    }
  }
}

// Lockstep adds weighted differences and the excess of a row; DirectedCluster multiplies by W. Both
// are equal up to rounding.
TEST(Lockstep, MixesByTheDirectedMatrixItself) {
  for (const DigraphSample& sample : digraph_samples()) {
    const DirectedMatrix c = columns_of(sample.graph());
    if (c.graph.nodes() < 3) continue;
    for (const int steps : {1, 3})
      for (const char* algorithm : {"push_sum", "push_diging", "push_pull", "gradient_push"}) {
        Scenario<double> scenario(settings_of("gradient_tracking"), c.graph.links(), kQuadratic);
        Settings settings = settings_of(algorithm, 0.05, "none", steps);
        settings.topology.nodes = c.graph.nodes();
        settings.stop.steps = 40;
        const std::vector<double> samples(c.graph.nodes(), 1.0);
        const Mixing mixing =
            make_mixing(settings, c.graph.links(), std::make_shared<StaticSchedule>(c), samples);
        const std::vector<NodeRecord> records(c.graph.nodes(),
                                              propose(settings, mixing, Constants{1, .01, 1, .01}));
        Lockstep<double> lockstep(settings, agree(settings, mixing, records), scenario.pointers);
        lockstep.run();
        DirectedCluster<double> cluster(c, *find_algorithm(algorithm), scenario.pointers, 0.05,
                                        steps);
        for (int k = 0; k < 40; ++k) cluster.step();
        EXPECT_LT((state_of(lockstep, c.graph.nodes()) - cluster.state()).cwiseAbs().maxCoeff(),
                  1e-12)
            << sample.text() << " " << algorithm << " K " << steps;
      }
  }
}

// One-way links leave some nodes a small weight for good. A shorter step of these nodes would move
// the limit of gradient_push.
TEST(Lockstep, TakesTheWholeAutomaticStepWithASmallWeight) {
  int num_small = 0;
  for (const DigraphSample& sample : digraph_samples()) {
    const DirectedMatrix c = columns_of(sample.graph());
    const NodeId nodes = c.graph.nodes();
    if (nodes < 3) continue;
    for (const char* algorithm : {"push_diging", "gradient_push"}) {
      Scenario<double> scenario(settings_of("gradient_tracking"), c.graph.links(), kQuadratic);
      Settings settings = settings_of(algorithm, 0, "none", 0);
      settings.topology.nodes = nodes;
      settings.stop.steps = 20;
      const Mixing mixing = make_mixing(
          settings, c.graph.links(), std::make_shared<StaticSchedule>(c), std::vector(nodes, 1.0));
      const std::vector records(nodes, propose(settings, mixing, Constants{1, .01, 1, .01}));
      RunParameters parameters = agree(settings, mixing, records);
      ASSERT_TRUE(parameters.has_automatic_step);
      Lockstep<double> automatic(settings, parameters, scenario.pointers);
      automatic.run();
      parameters.has_automatic_step = false;
      Lockstep<double> given(settings, parameters, scenario.pointers);
      given.run();
      EXPECT_EQ(state_of(automatic, nodes), state_of(given, nodes)) << sample.text() << algorithm;
      const double least_weight = nodes * std::ranges::min(directed_spectrum(c).perron);
      num_small += parameters.step_size > 2 * least_weight;
    }
  }
  EXPECT_GT(num_small, 0);
}

}  // namespace
}  // namespace starling::tests::directed_algorithms_test
