#include "consensus/objectives/privacy.h"

#include <gtest/gtest.h>

#include "tests/consensus/scenario.h"

namespace starling::tests::privacy_test {
namespace {

// Least squares of 40 rows. Row s has one value, in column s. At 0, its gradient is -value e_s.
class OneColumnPerRow : public ::testing::Test {
 protected:
  Eigen::VectorXd gradient(const PrivacySettings& settings, std::uint64_t batch,
                           std::uint64_t draw) {
    const Eigen::VectorXd labels = Eigen::VectorXd::Ones(40), x = 0 * labels;
    starling_data data{};
    data.rows = data.columns = 40;
    data.value = values_.data();
    data.label = labels.data();
    Objective objective(*find_objective("least_squares")->vtable,
                        {STARLING_OBJECTIVE_ABI, 0, 1, STARLING_FLOAT64, "{}", &data, nullptr});
    const PrivateGradients noisy(settings, [](std::uint64_t seed, std::span<std::uint64_t> words) {
      RandomStream stream(seed, Purpose::test);
      for (std::uint64_t& word : words) word = stream.bits();
    });
    Eigen::VectorXd g(40);
    noisy.compute(objective, x.data(), draw, batch, g.data());
    return g;
  }
  Rows values_ = Rows::Identity(40, 40);
};

TEST_F(OneColumnPerRow, EachRowIsClippedByItself) {
  values_(7, 7) = 1e9;
  const Eigen::VectorXd g = gradient({.noise = 0, .clip = 3}, 40, 1);
  for (int s = 0; s < 40; ++s) EXPECT_NEAR(g[s], (s == 7 ? -3.0 : -1.0) / 40, 1e-15) << s;
}

TEST_F(OneColumnPerRow, RowsTakePartIndependently) {
  Eigen::ArrayXd sizes(2000);
  for (unsigned draw = 0; draw < sizes.size(); ++draw)
    sizes[draw] = -10 * gradient({}, 10, draw).sum();
  EXPECT_NEAR(sizes.mean(), 10, 0.25);
  EXPECT_NEAR((sizes - 10).square().mean(), 40 * 0.25 * 0.75, 1);
}

TEST_F(OneColumnPerRow, TheNoiseIsNormalWithThePromisedDeviation) {
  Eigen::ArrayXXd z(40, 1000);
  for (unsigned draw = 0; draw < z.cols(); ++draw)
    z.col(draw) = (40 * gradient({.noise = 2, .clip = 3}, 40, draw).array() + 1) / 6;
  EXPECT_NEAR(z.mean(), 0, 0.02);
  EXPECT_NEAR(z.square().mean(), 1, 0.03);
  EXPECT_NEAR(z.pow(4).mean(), 3, 0.2);
}

// If all rows take part, T gradients are one Gaussian mechanism, whose delta is known exactly.
TEST(Accountant, IsSafeAndCloseToTheExactValueWithoutSampling) {
  for (const double noise : {5.0, 20.0})
    for (const unsigned gradients : {1u, 10u, 100u}) {
      const double mu = std::sqrt(gradients) / noise;
      const auto delta = [mu](double epsilon) {
        const auto tail = [](double z) { return std::erfc(z / std::sqrt(2)) / 2; };
        return tail(epsilon / mu - mu / 2) - std::exp(epsilon) * tail(epsilon / mu + mu / 2);
      };
      const double epsilon = privacy_epsilon({.noise = noise}, 9, 9, gradients);
      EXPECT_LE(delta(epsilon), 1e-5);
      EXPECT_GT(delta(0.85 * epsilon), 1e-5);
    }
}

TEST(Accountant, AgreesWithTheIntegralsOfTheDivergences) {
  for (const auto& [noise, batch, gradients] :
       {std::tuple(1.1, 4u, 14000u), std::tuple(2.0, 100u, 200u)}) {
    const double q = batch / 1000.0;
    double expected = INFINITY;
    for (int a = 2; a <= 16; ++a) {
      double moment = 0;
      for (double z = -12; z < 30; z += 0.01)
        moment += 0.01 * std::exp(-z * z / 2) / std::sqrt(2 * M_PI) *
                  std::pow(1 - q + q * std::exp(z / noise - 0.5 / noise / noise), a);
      expected = std::min(expected, (gradients * std::log(moment) - std::log(1e-5 * a)) / (a - 1) +
                                        std::log((a - 1.0) / a));
    }
    EXPECT_NEAR(privacy_epsilon({.noise = noise}, batch, 1000, gradients), expected, 1e-6);
  }
}

}  // namespace
}  // namespace starling::tests::privacy_test
