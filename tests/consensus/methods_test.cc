// What is special about single methods.
#include <gtest/gtest.h>

#include "tests/consensus/scenario.h"

namespace starling::tests::methods_test {
namespace {

// The nodes have 20, 23, ... rows, so most of them have one smaller batch.
TEST(GtSaga, ReachesTheOptimumWithMiniBatchesWherePlainTrackingDoesNot) {
  const auto error = [](const char* algorithm) {
    Settings settings = settings_of(algorithm);
    settings.algorithm.batch = 4;
    Scenario<double> scenario(settings, graph_of("ring", 8),
                              R"({"kind":"least_squares","l2":0.1})");
    const Rows x = state_of(*scenario.after(3000), 8);
    return (x.rowwise() - scenario.quadratic_optimum().transpose()).norm();
  };
  EXPECT_LT(error("gt_saga"), 1e-11);
  EXPECT_GT(error("gradient_tracking"), 1e-3);
}

// From an independent program. With the own moment of each node, its error is 0.81.
TEST(DAmsgrad, HasTheBiasOfTheReference) {
  Settings settings = settings_of("d_amsgrad", 0.002, "none", 1);
  settings.optimizer.beta_2 = 0.99;
  Scenario<double> scenario(settings, graph_of("ring", 8), kQuadratic);
  const Eigen::VectorXd x = pi_mean(scenario, state_of(*scenario.after(12000), 8));
  const Eigen::VectorXd optimum = scenario.quadratic_optimum();
  EXPECT_NEAR((x - optimum).norm() / optimum.norm(), 0.027, 5e-4);
  EXPECT_NEAR(mean_gradient(scenario, x.transpose().replicate(8, 1)).norm(), 9.1e-4, 5e-6);
}

TEST(OuterOptimizers, AreDiLoCoAndFedAdamIfAMixIsTheMean) {
  for (const bool adam : {false, true}) {
    Settings settings = settings_of("dgd_atc", 0.1, "relay");
    settings.algorithm.local_steps = 5;
    settings.outer.kind = adam ? "adam" : "nesterov";
    Scenario<double> scenario(settings, graph_of("ring", 6), kQuadratic);
    Eigen::ArrayXd x = Eigen::ArrayXd::Zero(10), m = x, v = x;
    for (int t = 1; t <= 30; ++t) {  // a server
      Eigen::ArrayXd change = x;
      for (NodeId i = 0; i < 6; ++i) {
        Eigen::VectorXd z = x;
        for (int e = 0; e < 5; ++e) z -= 0.1 * scenario.gradient(i, z);
        change -= z.array() / 6;
      }
      m = 0.9 * m + change;
      v = 0.99 * v + 0.01 * change.square();
      if (adam)
        x -=
            0.01 * 0.1 * m / (1 - std::pow(0.9, t)) / ((v / (1 - std::pow(0.99, t))).sqrt() + 1e-3);
      else
        x -= 0.7 * (change + 0.9 * m);
    }
    EXPECT_LT((state_of(*scenario.after(30), 6).rowwise() - x.matrix().transpose()).norm(), 1e-12);
  }
}

TEST(OuterMomentum, ReachesTheLimitOfPlainGossipInFewerSteps) {
  Settings settings = settings_of("dgd_atc", 0.1, "none", 1);
  Scenario<double> plain(settings, graph_of("ring", 8), kQuadratic);
  settings.outer.kind = "nesterov";
  Scenario<double> outer(settings, graph_of("ring", 8), kQuadratic);
  const Rows limit = state_of(*plain.after(30000), 8);
  EXPECT_LT((state_of(*outer.after(2000), 8) - limit).norm(), 1e-8);
  EXPECT_GT((state_of(*plain.after(2000), 8) - limit).norm(), 1e-3);
}

TEST(PartialParticipation, TakesTheFullStepOnAverageForAShareOfTheGradients) {
  Settings settings = settings_of("dgd_atc", 0.1);
  Scenario<double> all(settings, graph_of("ring", 8), kQuadratic);
  settings.algorithm.participation = 0.25;
  Scenario<double> some(settings, graph_of("ring", 8), kQuadratic);
  constexpr int kSeeds = 4000;
  Rows mean = Rows::Zero(8, 10);
  double first = 0, both = 0;
  for (int seed = 0; seed < kSeeds; ++seed) {
    some.parameters.sampling.seed = static_cast<std::uint64_t>(seed);
    const auto run = some.after(1);
    mean += state_of(*run, 8) / kSeeds;
    first += run->costs(0).gradients.computed > 0;
    both += run->costs(0).gradients.computed > 0 && run->costs(1).gradients.computed > 0;
  }
  const Rows expected = state_of(*all.after(1), 8);
  EXPECT_LT((mean - expected).norm(), 0.1 * expected.norm());
  EXPECT_NEAR(first / kSeeds, 1.0 / 4, 0.03);
  EXPECT_NEAR(both / kSeeds, 1.0 / 16, 0.02);
}

}  // namespace
}  // namespace starling::tests::methods_test
