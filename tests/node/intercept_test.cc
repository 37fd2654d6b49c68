// The change of variables for an intercept (scale_dataset): another x, but the same objective.

#include <gtest/gtest.h>

#include <cmath>

#include "consensus/objectives/objective.h"
#include "node/data/data.h"
#include "node/data/experiment/experiment.h"
#include "node/data/statistics.h"
#include "topology/random.h"

namespace starling::tests::intercept_test {
namespace {

constexpr double kL2 = 0.3, kRidge = kL2 / 0.25;
constexpr std::uint64_t kRows = 40, kColumns = 7;

// Columns of different means and deviations; column 5 is constant, and columns 1, 3 and 6 have many
// zeros.
Dataset drawn(bool sparse) {
  RandomStream random(3, Purpose::test);
  Dataset data;
  data.columns = kColumns;
  data.classes = 2;
  data.row_begin.push_back(0);
  for (std::uint64_t row = 0; row < kRows; ++row) {
    for (std::uint32_t j = 0; j < kColumns; ++j) {
      double value = j == 5 ? 0.1 : std::pow(10, j) * (random.normal() + 3 * (j % 2 == 0));
      if ((j == 1 || j == 3 || j == 6) && random.uniform() < 0.7) value = 0;
      if (sparse && value == 0) continue;
      if (sparse) data.column.push_back(j);
      data.value.push_back(value);
    }
    data.row_begin.push_back(data.value.size());
    data.label.push_back(static_cast<double>(random.below(2)));
  }
  return data;
}

std::vector<double> row_of(const Dataset& data, std::uint64_t row) {
  std::vector<double> values(data.columns, 0.0);
  for (std::uint64_t k = data.row_begin[row]; k < data.row_begin[row + 1]; ++k)
    values[data.dense() ? k - data.row_begin[row] : data.column[k]] = data.value[k];
  return values;
}

// mean log(1 + exp(-y (a.w + b))) + l2/2 |w|^2 over the rows a
double logistic(const std::vector<std::vector<double>>& rows, const Dataset& data,
                const std::vector<double>& w, double b) {
  double sum = 0, square = 0;
  for (std::uint64_t row = 0; row < rows.size(); ++row) {
    double z = b;
    for (std::uint64_t j = 0; j < w.size(); ++j) z += rows[row][j] * w[j];
    sum += std::log1p(std::exp(data.label[row] == 1 ? -z : z));
  }
  for (const double entry : w) square += entry * entry;
  return sum / static_cast<double>(rows.size()) + kL2 / 2 * square;
}

class EveryScale : public testing::TestWithParam<std::tuple<const char*, bool>> {};
INSTANTIATE_TEST_SUITE_P(Rules, EveryScale,
                         testing::Combine(testing::Values("none", "standardize", "unit_rows",
                                                          "max:100"),
                                          testing::Bool()));

TEST_P(EveryScale, TheObjectiveIsThatOfTheScaledRowsWithAFreeIntercept) {
  const auto [rule, sparse] = GetParam();
  Dataset plain = drawn(sparse), data = drawn(sparse);
  scale_dataset(plain, rule);
  scale_dataset(data, rule, true, kRidge);
  ASSERT_EQ(data.columns, kColumns + 1);
  std::vector<std::vector<double>> rows;
  for (std::uint64_t row = 0; row < kRows; ++row) rows.push_back(row_of(plain, row));

  const starling_data view = data.view();
  Objective objective(
      *find_objective("logistic")->vtable,
      {STARLING_OBJECTIVE_ABI, 0, 1, STARLING_FLOAT64, R"({"l2": 0.3})", &view, nullptr});
  RandomStream random(4, Purpose::test);
  for (int trial = 0; trial < 5; ++trial) {
    // x = (v, beta); the coefficients of the file's columns are v / t. The rule has divided these
    // columns by `unit`, so its coefficients are larger by that factor.
    std::vector<double> x(kColumns + 1), w(kColumns);
    for (double& entry : x) entry = random.normal();
    double b = x[kColumns];
    for (std::uint64_t j = 0; j < kColumns; ++j) {
      const bool standardize = rule == std::string("standardize");
      const double unit = standardize                      ? data.deviation[j]
                          : rule == std::string("max:100") ? 100
                                                           : 1;
      w[j] = x[j] / data.deviation[j] * unit;
      if (!standardize) b -= x[j] / data.deviation[j] * data.mean[j];
    }
    const double expected = logistic(rows, plain, w, b);
    EXPECT_NEAR(objective.gradient<double>(x.data(), nullptr), expected, 1e-11 * expected);
  }
}

// The step 1/L must not shrink because the columns have different units.
TEST_P(EveryScale, TheColumnsHaveComparableSizes) {
  const auto [rule, sparse] = GetParam();
  Dataset data = drawn(sparse);
  scale_dataset(data, rule, true, 0);
  const starling_data view = data.view();
  const Objective objective(*find_objective("logistic")->vtable,
                            {STARLING_OBJECTIVE_ABI, 0, 1, STARLING_FLOAT64, "{}", &view, nullptr});
  EXPECT_LT(objective.smoothness(), 0.25 * (kColumns + 1));
}

TEST(Intercept, SparseRowsStaySparseAndGrowByLessThanTwice) {
  Dataset data = drawn(true);
  const std::uint64_t before = data.value.size();
  scale_dataset(data, "none", true, kRidge);
  EXPECT_FALSE(data.dense());
  EXPECT_LT(data.value.size(), 2 * before + kRows);
  EXPECT_EQ(data.mean[1], 0) << "mostly zeros: not centered";
  EXPECT_NE(data.mean[0], 0);
}

// Sparse rows add one value at a time, and dense ones use vector instructions.
TEST(Intercept, DenseRowsHaveTheSumsOfSparseOnes) {
  constexpr std::uint32_t kWidth = 13, kMany = 4100;
  RandomStream draw(5, Purpose::test);
  for (const bool is_narrow : {false, true}) {
    Dataset dense, sparse;
    dense.columns = sparse.columns = kWidth;
    for (std::uint64_t k = 0; k < std::uint64_t{kMany} * kWidth; ++k) {
      const auto j = static_cast<std::uint32_t>(k % kWidth);
      const double drawn = j < 3 ? (j - 1.0) * (2 - 0x1p-23)  // 0, and the largest of both signs
                                 : std::ldexp(draw.normal(), -static_cast<int>(draw.below(6 * j)));
      const double value = is_narrow ? static_cast<float>(drawn) : drawn;
      if (j == 0) dense.row_begin.push_back(k);
      is_narrow ? dense.narrow.push_back(static_cast<float>(value)) : dense.value.push_back(value);
      sparse.column.push_back(j);
      sparse.value.push_back(value);
    }
    dense.row_begin.push_back(sparse.value.size());
    sparse.row_begin = dense.row_begin;
    ASSERT_EQ(exponents_of(dense), exponents_of(sparse));
    EXPECT_EQ(sums_of(dense, exponents_of(dense)), sums_of(sparse, exponents_of(dense)));
  }
}

// Each host scales its own rows by the statistics of all rows.
TEST(Intercept, HostsWithTheirOwnRowsGetTheBitsOfTheWholeSet) {
  for (const bool sparse : {false, true})
    for (const char* rule : {"none", "standardize", "unit_rows"}) {
      Dataset whole = drawn(sparse);
      std::vector<Dataset> hosts;
      for (const auto& rows : partition_rows(whole, "iid", 3, 1))
        hosts.push_back(whole.subset(rows));
      std::vector<std::int16_t> exponents(kColumns, kNoValue);
      for (Dataset& host : hosts) {
        scale_rows(host, rule);
        const auto own = exponents_of(host);
        for (std::size_t j = 0; j < kColumns; ++j) exponents[j] = std::max(exponents[j], own[j]);
      }
      Words sums(kSumWords * kColumns);
      for (const Dataset& host : hosts) {
        const auto own = sums_of(host, exponents);
        for (std::size_t k = 0; k < sums.size(); ++k) sums[k] += own[k];
      }
      const Statistics all = statistics_of(sums, exponents, kRows);
      const auto shards = partition_rows(whole, "iid", 3, 1);
      scale_dataset(whole, rule, true, kRidge);
      for (std::size_t i = 0; i < hosts.size(); ++i) {
        scale_columns(hosts[i], all, rule, true, kRidge);
        EXPECT_EQ(hosts[i].value, whole.subset(shards[i]).value) << rule << sparse;
        EXPECT_EQ(hosts[i].penalty, whole.penalty);
      }
    }
}

// Nodes 0 and 1 have classes 0 and 1, node 2 has class 2.
TEST(ClassPresence, AViewLeavesOutTheClassesThatNoMemberHasUntilTheyReturn) {
  Dataset data;
  data.classes = 3;
  data.class_names = {"4", "5", "7.5"};
  for (const double label : {0, 1, 1, 2}) data.label.push_back(label);
  const ClassPresence classes =
      classes_in(data, std::vector<std::vector<std::uint64_t>>{{0}, {1, 2}, {3}});
  const std::vector<NodeId> all{0, 1, 2}, two{0, 1}, one{2};
  EXPECT_EQ(classes.describe(all), "");
  EXPECT_EQ(classes.describe(two), "without class \"7.5\" until node 2 returns");
  EXPECT_TRUE(classes.enough(two));
  EXPECT_FALSE(classes.enough(one));

  const std::vector<double> start{9, 9, 9, 1.5, -2, 3};  // a column, then the intercepts
  std::vector<double> x = start;
  classes.leave_out<double>(all, x);
  EXPECT_EQ(x, start);
  for (int again = 0; again < 2; ++again) {
    classes.leave_out<double>(two, x);
    EXPECT_EQ(x, (std::vector<double>{9, 9, 9, 1.5, -2, -997}));
  }
  EXPECT_EQ(std::exp(x[5] - x[3]), 0);
  classes.leave_out<double>(all, x);
  EXPECT_EQ(x, start);
}

}  // namespace
}  // namespace starling::tests::intercept_test
