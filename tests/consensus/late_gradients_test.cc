#include "consensus/execution/late_gradients.h"
#include "consensus/execution/gradient_pace.h"

#include <gtest/gtest.h>

namespace starling::tests::late_gradients_test {
namespace {

using Numbers = std::vector<double>;

class LastGradients : public ::testing::Test {
 protected:
  Vector<double> vector(const Numbers& values) {
    Vector<double> v(pool_, static_cast<Eigen::Index>(values.size()));
    std::copy(values.begin(), values.end(), v.data());
    return v;
  }
  void add(LateGradients<double>& late, const Numbers& at, const Numbers& g, std::uint64_t step) {
    GradientOperation<double> finished;
    finished.at = vector(at);
    finished.result = vector(g);
    finished.value = g[0];
    late.add(finished, step);
  }
  Numbers answer(const LateGradients<double>& late, const Numbers& x, std::uint64_t step,
                 std::uint64_t age, bool is_late = true) {
    GradientOperation<double> request;
    request.at = vector(x);
    request.result = vector(x);
    EXPECT_EQ(late.answer(request, step), age);
    EXPECT_EQ(request.late, is_late);
    return {request.result.data(), request.result.data() + request.result.size()};
  }
  void expect_near(const Numbers& found, const Numbers& expected) {
    ASSERT_EQ(found.size(), expected.size());
    for (std::size_t k = 0; k < found.size(); ++k) EXPECT_NEAR(found[k], expected[k], 1e-15) << k;
  }

  Pool pool_;
  const Numbers before_{0.25, 1.5, 2.0}, g_before_{0.9, -0.4, 1.1};
  const Numbers last_{1.0, 0.5, 2.5}, g_last_{0.3, -1.2, 0.8};
};

// The expected values are those of an independent implementation in Python.
TEST_F(LastGradients, AreCorrectedAlongTheWayOfTheNode) {
  LateGradients<double> late(20, true);
  add(late, before_, g_before_, 3);
  expect_near(answer(late, last_, 4, 1), g_before_);  // there is no secant yet
  add(late, last_, g_last_, 5);
  expect_near(answer(late, {1.5, -0.25, 2.0}, 9, 4),
              {0.010344827586206806, -1.5862068965517242, 0.6551724137931034});
  expect_near(answer(late, {9, -7, 4}, 9, 4), {-0.9, -2.8, 0.2});  // at most twice the secant
  expect_near(answer(late, {0, 2, 0}, 9, 4), g_last_);             // the way turned back
}

// So an algorithm that has converged stays where it is.
TEST_F(LastGradients, AreExactWhereTheyWereTaken) {
  LateGradients<double> late(20, true);
  add(late, before_, g_before_, 3);
  add(late, last_, g_last_, 5);
  EXPECT_EQ(answer(late, last_, 11, 0, false), g_last_);
}

TEST_F(LastGradients, StayAsTheyAreWithoutCorrection) {
  LateGradients<double> late(20, false);
  add(late, before_, g_before_, 3);
  add(late, last_, g_last_, 5);
  EXPECT_EQ(answer(late, {9, -7, 4}, 6, 1), g_last_);
}

TEST_F(LastGradients, ExpireAfterTheBound) {
  LateGradients<double> late(4, true);
  EXPECT_FALSE(late.usable(0));
  add(late, last_, g_last_, 10);
  EXPECT_TRUE(late.usable(14));
  EXPECT_FALSE(late.usable(15));
}

// One step of all nodes on a ring, whose gradients take these times.
void step(std::vector<GradientPace>& paces, std::vector<Piggyback>& piggybacks,
          const Numbers& seconds) {
  const std::size_t n = paces.size();
  for (std::size_t i = 0; i < n; ++i) {
    paces[i].observe(seconds[i]);
    paces[i].enter(piggybacks[i]);
  }
  const std::vector<Piggyback> sent = piggybacks;
  for (std::size_t i = 0; i < n; ++i) {
    const Piggyback* const neighbors[] = {&sent[(i + n - 1) % n], &sent[(i + 1) % n]};
    const double weights[] = {1.0 / 3, 1.0 / 3};
    merge(piggybacks[i], neighbors, weights);
  }
}

TEST(GradientPaces, FindTheTimeOfHalfOfTheNodes) {
  for (const Numbers& seconds :
       {Numbers{1, 1, 1, 10, 1, 1, 1, 1}, Numbers{1, 9, 1, 30, 1, 1, 1, 90},
        Numbers{1e-3, 2e-3, 3e-3, 3e-3, 3e-3, 4e-3, 5e-3}}) {
    Numbers sorted = seconds;
    std::sort(sorted.begin(), sorted.end());
    const double median = sorted[(sorted.size() - 1) / 2];
    std::vector<GradientPace> paces(seconds.size());
    std::vector<Piggyback> piggybacks(seconds.size());
    EXPECT_EQ(paces[0].median(), std::numeric_limits<double>::infinity());
    for (int k = 0; k < 400; ++k) {
      step(paces, piggybacks, seconds);
      for (std::size_t i = 0; k >= 200 && i < paces.size(); ++i)
        EXPECT_NEAR(paces[i].median() / median, 1, 0.2) << "step " << k << " node " << i;
    }
  }
}

}  // namespace
}  // namespace starling::tests::late_gradients_test
