// Compares L-BFGS with BFGS, which updates the inverse Hessian as a matrix. torch_test.py compares
// it with PyTorch.
#include <gtest/gtest.h>

#include <cmath>
#include <deque>

#include "consensus/optimizers/optimizer.h"
#include "tests/consensus/alone.h"

namespace starling::tests::lbfgs_test {
namespace {

constexpr double kEta = 0.05;  // the step size in Alone

Eigen::VectorXd drawn(std::uint32_t seed) {
  const auto values = random_point(10, seed);
  return Eigen::Map<const Eigen::VectorXd>(values.data(), 10);
}

// H from the last `history` pairs of positive curvature:
//   H_0 = (s.y / y.y) I of the newest,  H <- (I - r s y^T) H (I - r y s^T) + r s s^T,  r = 1 / s.y
class DenseBfgs {
 public:
  explicit DenseBfgs(std::size_t history) : history_(history) {}
  Eigen::VectorXd direction(const Eigen::VectorXd& x, const Eigen::VectorXd& g) {
    if (last_x_.size() > 0) {
      const Eigen::VectorXd s = x - last_x_, y = g - last_g_;
      if (s.dot(y) > 1e-10 * s.norm() * y.norm()) pairs_.emplace_back(s, y);
      if (pairs_.size() > history_) pairs_.pop_front();
    }
    last_x_ = x, last_g_ = g;
    if (pairs_.empty()) return g * std::min(1.0, 1 / g.lpNorm<1>());
    const Eigen::MatrixXd one = Eigen::MatrixXd::Identity(10, 10);
    const auto& [newest_s, newest_y] = pairs_.back();
    Eigen::MatrixXd H = newest_s.dot(newest_y) / newest_y.dot(newest_y) * one;
    for (const auto& [s, y] : pairs_) {
      const double r = 1 / s.dot(y);
      H = ((one - r * s * y.transpose()) * H * (one - r * y * s.transpose()) +
           r * s * s.transpose())
              .eval();
    }
    return H * g;
  }
  std::size_t pairs() const { return pairs_.size(); }

 private:
  std::size_t history_;
  std::deque<std::pair<Eigen::VectorXd, Eigen::VectorXd>> pairs_;
  Eigen::VectorXd last_x_, last_g_;
};

OptimizerSettings lbfgs_of(int history) {
  OptimizerSettings optimizer;
  optimizer.kind = "lbfgs";
  optimizer.history = history;
  return optimizer;
}

// x moves freely between two steps. Every fifth gradient has the wrong sign, so these pairs have a
// negative curvature.
template <class Real>
void expect_dense(int history, double tolerance) {
  Alone<Real> alone(lbfgs_of(history));
  DenseBfgs dense(static_cast<std::size_t>(history));
  const Eigen::VectorXd scale = drawn(99).cwiseAbs().array() + 0.1;
  for (std::uint32_t t = 0; t < 40; ++t) {
    const Eigen::VectorXd x = drawn(t).cast<Real>().template cast<double>();
    const Eigen::VectorXd g = (t % 5 == 4 ? -1 : 1) * scale.cwiseProduct(x);
    auto at = alone.vector({x.data(), x.data() + 10}),
         along = alone.vector({g.data(), g.data() + 10});
    const auto to = descend(alone.context, at, along);
    const Eigen::VectorXd rounded = along.template cast<double>();
    const Eigen::VectorXd wanted = x - kEta * dense.direction(x, rounded);
    const double size = 1 + wanted.norm();
    EXPECT_LT((to.template cast<double>() - wanted).norm() / size, tolerance)
        << "step " << t << " history " << history;
  }
  EXPECT_EQ(dense.pairs(), static_cast<std::size_t>(history));
}

TEST(Lbfgs, StepsAlongTheInverseHessianOfItsPairs) {
  for (const int history : {1, 3, 10}) {
    expect_dense<double>(history, 1e-11);
    expect_dense<float>(history, 1e-3);
  }
}

TEST(Lbfgs, KeepsOnlyPairsOfPositiveCurvature) {
  Alone<double> alone(lbfgs_of(5));
  for (std::uint32_t t = 0; t < 5; ++t) {
    const Eigen::VectorXd x = drawn(t), g = -x;  // concave
    auto at = alone.vector({x.data(), x.data() + 10}),
         along = alone.vector({g.data(), g.data() + 10});
    const auto to = descend(alone.context, at, along);
    const double share = std::min(1.0, 1 / g.lpNorm<1>());
    EXPECT_LT((to - (x - kEta * share * g)).norm(), 1e-14) << "a gradient step as the first";
  }
  for (const auto& state : alone.context.states())
    EXPECT_FALSE(state.name.starts_with("optimizer.s.")) << state.name;
}

// With kappa = 100, gradient descent would still be half the way from the optimum.
TEST(Lbfgs, ReachesTheOptimumOfAQuadraticInFewSteps) {
  Settings settings = settings_of("dgd_atc", 1);
  settings.optimizer = lbfgs_of(10);
  Scenario<double> scenario(settings, graph_of("path", 1), kQuadratic);
  const Rows x = state_of(*scenario.after(60), 1);
  const Eigen::VectorXd optimum = scenario.quadratic_optimum();
  EXPECT_LT((x.row(0).transpose() - optimum).norm(), 1e-8 * optimum.norm());
}

// With the automatic step size.
TEST(Lbfgs, BringsAllNodesToTheOptimumAlongTheTrackedGradient) {
  Settings settings = settings_of("gradient_tracking");
  settings.optimizer = lbfgs_of(10);
  Scenario<double> scenario(settings, graph_of("ring", 8), kQuadratic);
  EXPECT_DOUBLE_EQ(scenario.parameters.step_size, 0.1);
  const Rows x = state_of(*scenario.after(400), 8);
  const Eigen::VectorXd optimum = scenario.quadratic_optimum();
  EXPECT_LT((x.rowwise() - optimum.transpose()).norm(), 1e-10 * optimum.norm());
}

TEST(Lbfgs, ReachesTheOptimumAlongAGradientThatHasPassedACodec) {
  for (const char* const codec : {"float32", "bfloat16", "random_k", "top_k", "qsgd"})
    for (const NodeId nodes : {3, 4, 6})
      for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        Settings settings = settings_of("gradient_tracking");
        settings.optimizer = lbfgs_of(10);
        settings.compression = {.codec = codec, .keep = 0.5};
        settings.seed = seed;
        Scenario<double> scenario(settings, graph_of("ring", nodes), kQuadratic);
        const int steps = settings.compression.codec == "qsgd" ? 6000 : 1500;  // it mixes slowly
        const Rows x = state_of(*scenario.after(steps), nodes);
        const Eigen::VectorXd optimum = scenario.quadratic_optimum();
        EXPECT_LT((x.rowwise() - optimum.transpose()).norm(), 1e-4 * optimum.norm())
            << codec << ", " << nodes << " nodes, seed " << seed;
      }
}

TEST(Lbfgs, UsesTheGradientAfterClippingAndWeightDecay) {
  OptimizerSettings optimizer = lbfgs_of(2);
  optimizer.weight_decay = 0.5;
  optimizer.clip_value = 2;
  Alone<double> alone(optimizer);
  DenseBfgs dense(2);
  for (std::uint32_t t = 0; t < 6; ++t) {
    const Eigen::VectorXd x = drawn(t), g = 3 * x;
    auto at = alone.vector({x.data(), x.data() + 10}),
         along = alone.vector({g.data(), g.data() + 10});
    const auto to = descend(alone.context, at, along);
    const Eigen::VectorXd seen = g.cwiseMax(-2).cwiseMin(2) + 0.5 * x;
    EXPECT_LT((to - (x - kEta * dense.direction(x, seen))).norm(), 1e-12) << t;
  }
}

// The gradients at the start are far above the limit, and those at the optimum are below it. On
// a sparse graph, mixing also changes the tracked gradient, and can still spoil the pairs.
TEST(Lbfgs, ReachesTheOptimumWithClipping) {
  for (const auto limit : {&OptimizerSettings::clip_norm, &OptimizerSettings::clip_value})
    for (const double most : {0.1, 0.3, 1.0})
      for (const NodeId nodes : {1u, 4u}) {
        Settings settings = settings_of("gradient_tracking");
        settings.optimizer = lbfgs_of(10);
        settings.optimizer.*limit = most;
        Scenario<double> scenario(settings, graph_of("complete", nodes), kQuadratic);
        const Rows x = state_of(*scenario.after(2000), nodes);
        const Eigen::VectorXd optimum = scenario.quadratic_optimum();
        EXPECT_LT((x.rowwise() - optimum.transpose()).norm(), 1e-8 * optimum.norm())
            << "limit " << most << ", " << nodes << " nodes";
      }
}

}  // namespace
}  // namespace starling::tests::lbfgs_test
