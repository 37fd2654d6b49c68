// What makes large linear models fast: narrow rows, copies of columns, and sampled Hessians.
#include <gtest/gtest.h>

#include <cmath>

#include "consensus/descent/low_rank.h"
#include "consensus/descent/used_columns.h"
#include "consensus/execution/sum_method.h"
#include "consensus/objectives/sampled_hessian.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::large_fits_test {

namespace {

// Columns of float32 that share a factor, far from 0; and the same rows, scaled, in double.
struct BothForms {
  BothForms(std::uint64_t rows, std::uint64_t stored, std::uint64_t classes, std::uint32_t seed)
      : wide(sample_rows(rows, stored + 1, classes, false, seed)) {
    RandomStream draw(seed, Purpose::test, 1);
    for (std::uint64_t j = 0; j < stored; ++j) {
      mean.push_back(1000 + static_cast<double>(j));
      factor.push_back(1 / (1 + static_cast<double>(j % 7)));
    }
    for (std::uint64_t row = 0; row < rows; ++row) {
      double* const a = &wide.value[row * (stored + 1)];
      for (std::uint64_t j = 0; j < stored; ++j) {
        if (j > 0) a[j] = 0.98 * a[j - 1] + 0.2 * draw.normal();
        narrow.push_back(static_cast<float>(mean[j] + a[j] / factor[j]));
        a[j] = (narrow.back() - mean[j]) * factor[j];
      }
      a[stored] = 1;
      const double score = a[0] - a[stored / 2] + draw.normal();
      wide.label[row] =
          classes == 0 ? std::round(std::abs(score))
                       : std::clamp(std::floor(score + 1), 0.0, static_cast<double>(classes - 1));
    }
    wide.penalty.assign(stored + 1, 1);
    wide.penalty.back() = 0;
  }

  starling_data view(bool is_narrow) const {
    starling_data data = wide.view();
    if (!is_narrow) return data;
    data.value = nullptr;
    data.narrow = narrow.data();
    data.mean = mean.data();
    data.factor = factor.data();
    return data;
  }

  SampleRows wide;
  std::vector<float> narrow;
  std::vector<double> mean, factor;
};

constexpr std::pair<const char*, std::uint64_t> kModels[] = {
    {"least_squares", 0}, {"poisson", 0}, {"logistic", 2}, {"softmax", 3}};

std::unique_ptr<Objective> objective_of(const char* kind, const starling_data& data,
                                        bool may_copy = false, NodeId node = 0, NodeId nodes = 1) {
  const starling_objective_request request{STARLING_OBJECTIVE_ABI, node,  nodes, STARLING_FLOAT64,
                                           "{\"l2\":1e-5}",        &data, "{}"};
  auto objective = std::make_unique<Objective>(*find_objective(kind)->vtable, request, false);
  if (may_copy) objective->allow_copies();
  return objective;
}

Column some_point(std::uint64_t size) {
  return Column::LinSpaced(static_cast<Index>(size), 0, 999).array().sin() / 50;
}

// The value and the gradient by each way to them, and the Hessian.
Column all_results(Objective& f) {
  const auto d = static_cast<Index>(f.dimension());
  const Column x = some_point(f.dimension());
  Column all = Column::Zero(4 * (d + 1) + d * d);
  const auto way = [&](Index k) { return &all[k * (d + 1)]; };
  *way(0) = f.gradient(x.data(), way(0) + 1);
  *way(1) = f.stochastic_gradient(x.data(), 1, 2, 13, way(1) + 1);
  f.derivatives<double>({x.data(), nullptr, way(2), way(2) + 1, nullptr});
  f.derivatives<double>({x.data(), nullptr, way(3), way(3) + 1, way(4)});
  return all;
}

TEST(NarrowRows, GiveTheResultsOfTheirScaledValuesWithEqualBitsOnAllThreads) {
  for (const auto& [kind, classes] : kModels)
    for (const std::uint64_t stored : {1, 8, 37}) {
      const BothForms rows(20'003, stored, classes, 1);
      const Column right = all_results(*objective_of(kind, rows.view(false)));
      const Column found = all_results(*objective_of(kind, rows.view(true)));
      EXPECT_LT((found - right).norm(), 1e-13 * right.norm()) << kind << stored;
      const Team team(3);
      EXPECT_TRUE(all_results(*objective_of(kind, rows.view(true))) == found) << kind << stored;
    }
}

TEST(NarrowRows, HaveTheSameBitsOnEveryInstructionSet) {
  constexpr std::size_t kRows = 11, kStored = 37;
  const BothForms rows(kRows, kStored, 0, 1);
  std::vector<const float*> each;
  for (std::size_t r = 0; r < kRows; ++r) each.push_back(&rows.narrow[r * kStored]);
  const Column x = some_point(kStored), units = Column::Constant(kStored, 0x1p50);
  std::vector<Column> results;
  for (const RowBlockKernels& kernels : row_block_kernels()) {
    Column& all = results.emplace_back(Column::Zero(kRows + (2 + kLimbSums) * kStored));
    kernels.narrow_dots(each.data(), kRows, kStored, rows.mean.data(), x.data(), all.data());
    kernels.narrow_add(each.data(), kRows, kStored, rows.mean.data(), x.data(), &all[kRows]);
    kernels.widen(each[0], kStored, rows.mean.data(), rows.factor.data(), &all[kRows + kStored]);
    kernels.narrow_limbs(each[0], kRows, kStored, kStored, units.data(), &all[kRows + 2 * kStored]);
    EXPECT_TRUE(all == results[0]) << kernels.name;
  }
}

TEST(ColumnParts, EqualTheWholeModelWithZerosElsewhere) {
  constexpr std::uint32_t kColumns = 30;
  const std::vector<std::vector<std::uint32_t>> parts = {
      {29}, {0, 3, 4, 17, 29}, {1, 29}, {2, 28, 29}, {0, 3, 4, 17, 29}};
  for (const auto& [kind, classes] : kModels) {
    const BothForms dense(200, kColumns - 1, classes, 2);
    SampleRows sparse = sample_rows(200, kColumns, classes, true, 2);
    sparse.label = dense.wide.label;
    for (const starling_data& data : {dense.view(false), dense.view(true), sparse.view()}) {
      const auto copying = objective_of(kind, data, true), widening = objective_of(kind, data);
      for (const std::vector<std::uint32_t>& columns : parts) {
        const Column x = some_point(columns.size() * copying->dimension() / kColumns).array() + 0.1;
        Column found(x.size() + 1), right(x.size() + 1);
        copying->derivatives<double>({x.data(), nullptr, found.data(), &found[1], nullptr},
                                     columns);
        widening->derivatives<double>({x.data(), nullptr, right.data(), &right[1], nullptr},
                                      columns);
        EXPECT_LT((found - right).norm(), 1e-13 * right.norm()) << kind << columns.size();
      }
    }
  }
}

TEST(LowRank, InvertsAMatrixOfItsRankWithASmallDiagonal) {
  constexpr Index kColumns = 90, kRank = 12;
  RandomStream draw(4, Purpose::test);
  Rows factors = Rows::NullaryExpr(kColumns, 7, [&] { return draw.normal(); });
  factors.rowwise().normalize();
  const Column ridge = Column::Constant(kColumns, 0.01);
  const Rows data = 0.99 * factors * factors.transpose();
  const std::vector<float> signs = LowRank::probes(kColumns, kRank);
  const Rows probes =
      Eigen::Map<const Eigen::MatrixXf>(signs.data(), kRank, kColumns).cast<double>();
  const Rows products = probes * data;
  const LowRank guess(products.reshaped<Eigen::RowMajor>(), ridge);
  const Column x = some_point(kColumns), b = data * x + ridge.cwiseProduct(x);
  EXPECT_LT((guess.solve(b) - x).norm(), 0.1 * x.norm());
}

TEST(SampledHessians, AreExactWithAllRowsAndFindARareColumnWithFew) {
  constexpr Index kColumns = 6;
  BothForms rows(20'000, kColumns - 1, 2, 3);
  for (std::uint64_t row = 0; row < 20'000; ++row)
    rows.wide.value[row * kColumns + 1] = row % 7000 == 1 ? 80 : 0;
  const starling_data data = rows.view(false);
  const auto f = objective_of("logistic", data);
  const Column x = some_point(kColumns);
  const Rows right = all_results(*f).tail(kColumns * kColumns).reshaped(kColumns, kColumns);
  const DataRows all(data);
  for (const auto& [wanted, error] : {std::pair(20'000.0, 1e-12), {1000.0, 0.2}}) {
    const auto found =
        SampledHessians(all, RowLoss::logistic, 0, x.data(), wanted, false).diagonal(0);
    for (Index j = 0; j < kColumns; ++j)
      EXPECT_NEAR(found[static_cast<std::size_t>(j)] / (right(j, j) - 1e-5 * all.penalty(j)), 1,
                  error);
  }
}

TEST(SampledHessians, HaveEveryEntryForAnyWidthWithEqualBitsOnAllThreads) {
  for (const Index d : {2, 95, 96, 97, 250}) {
    const BothForms rows(1003, d - 1, 2, 5);
    const Column x = some_point(d), units = 2 + x.array();
    Rows right = all_results(*objective_of("logistic", rows.view(false)))
                     .tail(d * d)
                     .reshaped<Eigen::RowMajor>(d, d);
    right.diagonal().head(d - 1).array() -= 1e-5;
    const DataRows all(rows.view(true));
    const SampledHessians hessians(all, RowLoss::logistic, 0, x.data(), 1003, false);
    const std::vector<double> found = hessians.packed(0, units.data());
    for (Index j = 0; j < d; ++j)
      for (Index k = 0; k <= j; ++k)
        ASSERT_NEAR(found[packed_at(j, k)], right(j, k) * units[j] * units[k], 2e-6) << d;
    const Team team(3);
    EXPECT_EQ(hessians.packed(0, units.data()), found) << d;
  }
}

// An indicator may also stand for the common case, and a reference level has no column at all.
TEST(SampledHessians, TakeAllPrivateRowsUnlessEveryColumnIsAMeasurement) {
  constexpr std::uint64_t kColumns = 6, kRows = 20'000;
  const std::pair<std::function<double(std::uint64_t, double)>, bool> columns[] = {
      {[](std::uint64_t, double value) { return value; }, true},
      {[](std::uint64_t, double value) { return std::max(value, 0.0); }, true},
      {[](std::uint64_t row, double value) { return row % 2000 == 1 ? value : 0; }, false},
      {[](std::uint64_t row, double) { return row % 2000 == 1 ? 0 : 1; }, false},
      {[](std::uint64_t row, double) { return row % 2 == 1 ? 0 : 1; }, false}};
  for (const auto& [value_of, is_sampled] : columns) {
    BothForms rows(kRows, kColumns - 1, 2, 3);
    for (std::uint64_t row = 0; row < kRows; ++row) {
      double& value = rows.wide.value[row * kColumns + 1];
      value = value_of(row, value);
    }
    const DataRows all(rows.view(false));
    const Column x = some_point(kColumns);
    const auto diagonal = [&](double wanted, bool is_private) {
      return SampledHessians(all, RowLoss::logistic, 0, x.data(), wanted, is_private).diagonal(0);
    };
    EXPECT_NE(diagonal(1000, false), diagonal(kRows, false));
    EXPECT_EQ(diagonal(1000, true), diagonal(is_sampled ? 1000 : kRows, false));
  }
}

// Two nodes fit by lbfgs.
struct Pair {
  Pair(const char* kind, std::uint64_t classes, std::uint64_t rows, std::uint64_t stored, double l1)
      : settings(settings_of("lbfgs")) {
    settings.precision = Precision::float64;
    settings.topology.nodes = 2;
    settings.objective.kind = kind;
    settings.objective.l2 = 1e-5;
    settings.objective.l1 = l1;
    settings.stop.steps = 3000;
    const MixingMatrix matrix = make_mixing_matrix("metropolis", graph_of("path", 2));
    std::vector<NodeRecord> records(2, propose(settings, matrix, {1, 1, 1, 1}));
    for (NodeId i = 0; i < 2; ++i) {
      const starling_data data = shards.emplace_back(rows / 2, stored, classes, i + 1).view(true);
      pointers.push_back(objectives.emplace_back(objective_of(kind, data, true, i, 2)).get());
      records[i].constants.size = size_of(*pointers.back());
    }
    parameters = agree(settings, matrix, records);
  }

  // Fits, and again from the first snapshot that has this state. Returns the first fit.
  std::unique_ptr<Lockstep<double>> fit_twice(std::string_view state) {
    auto first = std::make_unique<Lockstep<double>>(settings, parameters, pointers);
    std::optional<Snapshot> kept[2];
    for (NodeId i = 0; i < 2; ++i)
      first->runner(i).keep_snapshots(2, [&, i](const Snapshot& snapshot) {
        if (!kept[i] && std::ranges::contains(snapshot.states, state, &Snapshot::State::name))
          kept[i] = snapshot;
      });
    EXPECT_EQ(first->run(), RunStatus::converged);
    Lockstep<double> again(settings, parameters, pointers);
    for (NodeId i = 0; i < 2; ++i) again.runner(i).resume(kept[i].value());
    EXPECT_EQ(again.run(), RunStatus::converged);
    EXPECT_TRUE(again.model(0) == first->model(0));
    return first;
  }

  // The shortest subgradient, from the rows in double with all their columns.
  Column slope_at(const Column& x) const {
    Column g = Column::Zero(x.size()), part(x.size());
    for (const BothForms& rows : shards) {
      objective_of(settings.objective.kind.c_str(), rows.view(false))
          ->gradient(x.data(), part.data());
      g += part / 2;
    }
    const double l1 = settings.objective.l1;
    const Index outputs = x.size() / static_cast<Index>(shards[0].wide.columns);
    for (Index k = 0; k < x.size() - outputs; ++k)
      g[k] = x[k] == 0 ? std::max(std::abs(g[k]) - l1, 0.0) : g[k] + std::copysign(l1, x[k]);
    return g;
  }

  std::deque<BothForms> shards;
  Settings settings;
  std::vector<std::unique_ptr<Objective>> objectives;
  std::vector<Objective*> pointers;
  RunParameters parameters;
};

TEST(LargeFit, NeedsFewStepsWithASampledHessianAndResumesToTheSameBits) {
  for (const auto& [kind, classes] : kModels) {
    SCOPED_TRACE(kind);
    Pair pair(kind, classes, 24'000, 100, 0);
    const auto fit = pair.fit_twice("fit.guess.matrices");
    EXPECT_LE(fit->runner(0).progress().step, 45U);
    // The penalty turns this into a gap of 1e-8.
    EXPECT_LT(pair.slope_at(fit->model(0)).squaredNorm() / 2e-5, 1e-8);
  }
}

TEST(LargeFit, BeginsAWidePreconditionerWithALowRankAndHasEqualBitsOnAllThreads) {
  for (const auto& [kind, classes] : {kModels[0], kModels[3]}) {
    SCOPED_TRACE(kind);
    Pair pair(kind, classes, 8000, 600, 0);
    const auto fit = pair.fit_twice("fit.guess.products");
    EXPECT_LE(fit->runner(0).progress().step, 90U);
    EXPECT_LT(pair.slope_at(fit->model(0)).squaredNorm() / 2e-5, 1e-8);
    const Team team(3);
    Lockstep<double> again(pair.settings, pair.parameters, pair.pointers);
    again.run();
    EXPECT_TRUE(again.model(0) == fit->model(0));
  }
}

TEST(LargeFit, SendsOnlyAWorkingSetAndResumesToTheSameBits) {
  constexpr std::uint64_t kStored = 6000;
  for (const auto& [kind, classes] : kModels) {
    SCOPED_TRACE(kind);
    Pair pair(kind, classes, 300, kStored, 0.06);
    const auto fit = pair.fit_twice("fit.working_set");
    const Column x = fit->model(0);
    EXPECT_LT(pair.slope_at(x).norm(), 1e-6);
    EXPECT_GT((x.array() != 0).count(), 5);
    const auto short_sums =
        fit->runner(0).progress().step * 2 * static_cast<std::uint64_t>(x.size());
    EXPECT_LT(fit->costs(0).frame_bytes.algorithm, short_sums);
  }
}

TEST(ColumnsThatMayMove, HaveACoefficientOrAreNearTheirThreshold) {
  constexpr Index kStored = 3000;
  const Pair pair("least_squares", 0, 20, kStored, 0.1);
  const Problem problem(pair.parameters, pair.shards[0].view(true), kStored + 1,
                        Precision::float64);
  Iterate here;
  here.x.setZero(kStored + 1);
  here.gradient.setConstant(kStored + 1, 0.08);
  here.value = 1;
  here.x[3] = -1e-9;
  here.gradient[7] = -0.095;
  here.gradient[8] = 0.2;
  EXPECT_TRUE(columns_that_may_move(problem, here) == Eigen::Vector4d(3, 7, 8, kStored));
  here.value = 400;  // a gap of 1e-8 of this could hide a larger change of each slope
  EXPECT_EQ(columns_that_may_move(problem, here).size(), 0);
}

}  // namespace

}  // namespace starling::tests::large_fits_test
