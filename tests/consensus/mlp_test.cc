// Layers, start point and dropout of the multilayer perceptron. objective_test.cc checks its
// gradient.
#include <gtest/gtest.h>

#include <cmath>

#include "tests/consensus/objective_fixture.h"

namespace starling::tests::mlp_test {
namespace {

ObjectiveCase mlp(const std::string& config, std::uint64_t rows = 30) {
  return {"mlp", find_objective("mlp"), config, sample_rows(rows, 5, 4, false, 4)};
}

double norm(const std::vector<double>& v) {
  double sum = 0;
  for (const double entry : v) sum += entry * entry;
  return std::sqrt(sum);
}

TEST(AnMlp, WithoutHiddenLayersIsSoftmaxWithAnIntercept) {
  const ObjectiveCase with = mlp(R"({"hidden":"","l2":0.1})");
  const ObjectiveCase without{"softmax", find_objective("softmax"), R"({"l2":0.1})", with.data};
  Objective network = with.make(), softmax = without.make();
  ASSERT_EQ(network.dimension(), softmax.dimension() + 4);
  auto x = random_point(network.dimension(), 2);
  for (std::size_t k = softmax.dimension(); k < x.size(); ++k) x[k] = 0;  // the intercept
  std::vector<double> one(x.size()), other(softmax.dimension());
  EXPECT_NEAR(network.gradient(x.data(), one.data()), softmax.gradient(x.data(), other.data()),
              1e-13);
  for (std::size_t k = 0; k < other.size(); ++k) EXPECT_NEAR(one[k], other[k], 1e-13);
}

TEST(AnMlp, StartsAlikeOnAllNodesWithTheVarianceOfItsLayers) {
  const ObjectiveCase one = mlp(R"({"hidden":"400"})"), other = mlp(R"({"hidden":"400","seed":2})");
  const auto start_of = [](const ObjectiveCase& from, std::uint32_t node) {
    Objective objective = from.make(STARLING_FLOAT64, node);
    std::vector<double> x(objective.dimension());
    objective.initial(x.data());
    return x;
  };
  const auto x = start_of(one, 0);
  EXPECT_EQ(x, start_of(one, 2));
  EXPECT_NE(x, start_of(other, 0));
  double square = 0;
  for (std::size_t k = 0; k < 2000; ++k) square += x[k] * x[k] / 2000;  // W of 5 x 400
  EXPECT_NEAR(square, 2.0 / 5, 0.05);
  for (std::size_t k = 2000; k < 2400; ++k) EXPECT_EQ(x[k], 0) << "a bias";
}

// With the mse loss, the gradient with respect to the last bias is linear in the dropped values, so
// dropout must not bias it.
TEST(AnMlp, DropsUnitsReproduciblyAndWithoutBias) {
  const ObjectiveCase dropping =
      mlp(R"({"hidden":"8","activation":"tanh","loss":"mse","dropout":0.4})");
  Objective objective = dropping.make();
  const auto x = random_point(objective.dimension(), 3);
  std::vector<double> full(x.size()), one(x.size()), again(x.size());
  objective.gradient(x.data(), full.data());
  objective.stochastic_gradient(x.data(), 5, 7, 1000, one.data());
  dropping.make().stochastic_gradient(x.data(), 5, 7, 1000, again.data());
  EXPECT_EQ(one, again);
  objective.gradient(x.data(), again.data());
  EXPECT_EQ(full, again) << "the full gradient drops nothing";
  constexpr int kDraws = 4000;
  const std::size_t bias = x.size() - 4;
  double mean = 0, square = 0;
  for (std::uint64_t draw = 0; draw < kDraws; ++draw) {
    objective.stochastic_gradient(x.data(), 5, draw, 1000, one.data());
    mean += one[bias] / kDraws;
    square += one[bias] * one[bias] / kDraws;
  }
  const double deviation = std::sqrt((square - mean * mean) / kDraws);
  EXPECT_GT(deviation, 1e-4) << "something was dropped";
  EXPECT_NEAR(mean, full[bias], 5 * deviation);
}

TEST(AnMlp, SeparatesTwoHalfCirclesAfterGradientSteps) {
  // Two interleaved half circles, which a line cannot separate.
  SampleRows data;
  data.rows = 200, data.columns = 2, data.classes = 2;
  for (std::uint64_t row = 0; row < data.rows; ++row) {
    const double t = 3.141592653589793 * static_cast<double>(row / 2) / 99;
    const bool other = row % 2 == 1;
    data.value.push_back(other ? 1 - std::cos(t) : std::cos(t));
    data.value.push_back(other ? 0.4 - std::sin(t) : std::sin(t));
    data.row_begin.push_back(data.value.size());
    data.label.push_back(other);
  }
  const ObjectiveCase moons{"mlp", find_objective("mlp"), R"({"hidden":"16,16"})", data};
  Objective objective = moons.make();
  std::vector<double> x(objective.dimension()), g(x.size());
  objective.initial(x.data());
  for (int step = 0; step < 2000; ++step) {
    objective.gradient(x.data(), g.data());
    for (std::size_t k = 0; k < x.size(); ++k) x[k] -= 0.3 * g[k];
  }
  EXPECT_LT(norm(g), 0.1);
  EXPECT_EQ(objective.correct(x.data(), data.view()), 200u);
}

TEST(AnMlp, ReportsDataWithOneClass) {
  const ObjectiveCase one{"mlp", find_objective("mlp"), "{}", sample_rows(30, 5, 1, false, 4)};
  try {
    one.make();
    FAIL() << "accepted data with one class";
  } catch (const ObjectiveError& error) {
    EXPECT_STREQ(error.what(), "mlp: needs data with 2 or more classes; this data has 1");
  }
}

TEST(AnMlp, RefusesInvalidKeys) {
  const auto complaint = [](const std::string& config) {
    try {
      mlp(config).make();
    } catch (const ObjectiveError& error) {
      return std::string(error.what());
    }
    return std::string();
  };
  EXPECT_NE(complaint(R"({"hidden":"12,,3"})").find("objective.hidden = 12,,3: must list"),
            std::string::npos);
  EXPECT_NE(complaint(R"({"hidden":"1000000,1000000"})").find("objective.hidden, objective.layers"),
            std::string::npos);
  for (const char* hidden : {"0", "-1", "3,", ",3", "3;4", "x", "99999999"})
    EXPECT_NE(complaint(R"({"hidden":")" + std::string(hidden) + "\"}"), "") << hidden;
  EXPECT_NE(complaint(R"({"activation":"sigmoid"})").find("relu, gelu or tanh"), std::string::npos);
  EXPECT_NE(complaint(R"({"loss":"hinge"})").find("cross_entropy mse"), std::string::npos);
  EXPECT_NE(complaint(R"({"dropout":1})").find("0 to 0.99"), std::string::npos);
  EXPECT_NE(complaint(R"({"layers":"3"})").find("has no such key"), std::string::npos);
  EXPECT_EQ(complaint(R"({"hidden":"3","loss":"mse","activation":"gelu","dropout":0.5})"), "");
}

}  // namespace
}  // namespace starling::tests::mlp_test
