// The team of threads, and that no result depends on its size.
#include "consensus/kernels/team.h"

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cmath>
#include <latch>
#include <limits>
#include <stdexcept>
#include <thread>

#include "consensus/kernels/product.h"
#include "consensus/optimizers/optimizer.h"
#include "tests/consensus/objective_fixture.h"

namespace starling::tests::team_test {
namespace {

// Ends only if that many threads work at once.
void meet(std::size_t threads) {
  std::latch all(static_cast<std::ptrdiff_t>(threads));
  in_parts(threads, [&](std::size_t) { all.arrive_and_wait(); });
}

TEST(ATeam, HasItsThreadsOnlyWhileItLives) {
  for (const unsigned threads : {4U, 2U}) {
    const Team team(threads);
    EXPECT_EQ(Team::size(), threads);
    meet(threads);
  }
  EXPECT_EQ(Team::size(), 1U);
  const auto caller = std::this_thread::get_id();
  in_parts(9, [&](std::size_t) { EXPECT_EQ(std::this_thread::get_id(), caller); });
}

TEST(ATeam, DoesEachPartOnceForCallersThatComeAndGoAndNest) {
  std::vector<std::jthread> callers;
  callers.reserve(3);
  for (unsigned caller = 0; caller < 3; ++caller)
    callers.emplace_back([caller] {
      for (std::size_t round = 0; round < 200; ++round) {
        const Team team(2 + caller);
        std::vector<int> done(3 * (round % 17));
        in_parts(done.size() / 3, [&](std::size_t part) {
          in_parts(3, [&](std::size_t inner) { ++done[3 * part + inner]; });
        });
        ASSERT_EQ(done, std::vector<int>(done.size(), 1));
      }
    });
}

TEST(ATeam, ThrowsTheErrorOfTheFirstPartAndGoesOn) {
  const Team team(3);
  try {
    in_parts(40, [](std::size_t part) {
      if (part % 7 == 5) throw std::runtime_error(std::to_string(part));
    });
    FAIL();
  } catch (const std::runtime_error& error) {
    EXPECT_STREQ(error.what(), "5");
  }
  meet(3);
}

TEST(ATeam, LeavesAForkedChildAbleToCompute) {
  auto team = std::make_unique<Team>(3);
  meet(3);
  const pid_t child = fork();
  if (child == 0) {
    std::atomic<int> done = 0;
    in_parts(5, [&](std::size_t) { ++done; });
    team.reset();
    _exit(done);
  }
  int status = 0;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  EXPECT_EQ(WEXITSTATUS(status), 5);
}

template <class Real>
std::vector<Real> point(std::size_t size, std::uint32_t seed, double scale = 1) {
  std::vector<Real> x;
  for (const double value : random_point(size, seed)) x.push_back(static_cast<Real>(scale * value));
  return x;
}

template <class Real>
void check_drawn_product(std::uint32_t seed) {
  RandomStream draw(seed, Purpose::test);
  const std::uint64_t most = seed % 8 == 0 ? 400 : 40;
  const std::size_t m = 1 + draw.below(most), inner = 1 + draw.below(2 * most),
                    n = 1 + draw.below(most);
  const bool turns_a = draw.below(2) == 0, turns_b = draw.below(2) == 0;
  const std::uint64_t start = draw.below(3);  // nothing, a bias, or C
  const auto a = point<Real>(m * inner, 1), b = point<Real>(inner * n, 2),
             s = point<Real>(m * n, 3);
  std::vector<std::size_t> row(m), column(inner);
  for (std::size_t i = 0; i < m; ++i) row[i] = turns_a ? i : i * inner;
  for (std::size_t k = 0; k < inner; ++k) column[k] = turns_a ? k * m : k;
  const std::size_t b_row = turns_b ? 1 : n, b_column = turns_b ? inner : 1,
                    s_row = start == 1 ? 0 : n;
  const auto product = [&](unsigned threads) {
    const Team team(threads);
    std::vector<Real> c = s;
    const Real* const starts[] = {nullptr, s.data(), c.data()};
    multiply_matrices<Real>({m, inner, n, a.data(), row.data(), column.data(), b.data(), b_row,
                             b_column, starts[start], s_row, c.data(), n});
    return c;
  };
  const std::vector<Real> c = product(1);
  for (const unsigned threads : {2U, 29U}) EXPECT_EQ(product(threads), c) << seed;
  for (std::size_t at = 0; at < c.size(); at += 1 + c.size() / 2000) {
    const std::size_t i = at / n, j = at % n;
    double sum = start == 0 ? 0 : s[i * s_row + j];
    for (std::size_t k = 0; k < inner; ++k)
      sum += static_cast<double>(a[row[i] + column[k]]) * b[k * b_row + j * b_column];
    ASSERT_NEAR(c[at], sum,
                4 * static_cast<double>(inner + 4) * std::numeric_limits<Real>::epsilon())
        << seed;
  }
}

TEST(AProduct, IsTheSumOfItsTermsForEveryShapeAndLayout) {
  for (std::uint32_t seed = 0; seed < 120; ++seed) {
    check_drawn_product<float>(seed);
    check_drawn_product<double>(seed);
  }
}

// Each objective with rows, at a size that is cut into parts.
std::vector<ObjectiveCase> large_cases() {
  std::vector<ObjectiveCase> cases;
  for (const ObjectiveEntry& entry : all_objectives())
    for (const bool sparse : {false, true}) {
      if (entry.data != DataUse::rows || entry.survival) continue;
      const std::string name(entry.name);
      const std::uint64_t classes = !entry.classifies ? 0 : entry.has_two_classes() ? 2 : 3;
      ObjectiveCase one{name, &entry, R"({"l2":0.01})", {}};
      one.data = sample_rows(entry.loss_curvature > 0 ? 9001 : 601, 100, classes, sparse, 1);
      if (entry.loss_curvature > 0 && sparse) one.data = with_row_terms(one.data);
      if (name == "softmax") one.data.offset.clear();  // it takes only weights
      if (entry.counts) make_counts(one.data, name == "gamma");
      if (name == "mlp") one.config = R"({"hidden":"300,33","activation":"gelu"})";
      if (name == "cnn")
        one.config = R"({"layers":"convolution:8:3,average:2,convolution:17:3,dense:9",)"
                     R"("activation":"tanh"})";
      cases.push_back(std::move(one));
    }
  return cases;
}

// The value, then the gradient. Batch 0: all rows.
template <class Real>
std::vector<double> gradient_of(Objective& f, std::uint64_t batch, std::uint64_t step = 0) {
  const auto narrow = point<float>(f.dimension(), 4, 0.1);
  const std::vector<Real> x(narrow.begin(), narrow.end());
  std::vector<Real> gradient(x.size());
  std::vector<double> all{batch == 0
                              ? f.gradient(x.data(), gradient.data())
                              : f.stochastic_gradient(x.data(), 1, step, batch, gradient.data())};
  all.insert(all.end(), gradient.begin(), gradient.end());
  return all;
}

std::vector<double> all_results(const ObjectiveCase& one, unsigned threads) {
  const Team team(threads);
  Objective wide = one.make(), narrow = one.make(STARLING_FLOAT32);
  std::vector<double> all{wide.smoothness()};
  for (const std::uint64_t batch : {std::uint64_t{0}, one.data.rows - 7})
    for (const auto& more : {gradient_of<double>(wide, batch), gradient_of<float>(narrow, batch)})
      all.insert(all.end(), more.begin(), more.end());
  if (!wide.has_hessian()) return all;
  const std::size_t d = wide.dimension();
  const auto x = point<double>(d, 4, 0.1);
  std::vector<double> found(1 + d + d * d);
  wide.derivatives<double>({x.data(), nullptr, found.data(), &found[1], &found[1 + d]});
  all.insert(all.end(), found.begin(), found.end());
  return all;
}

TEST(EveryObjectiveWithRows, HasTheSameBitsWithAnyNumberOfThreads) {
  std::vector<ObjectiveCase> cases = large_cases();
  cases.push_back({"cnn with dropout and normalization", find_objective("cnn"),
                   R"({"layers":"convolution:15:3,max:5,dense:401","dropout":0.3,)"
                   R"("normalization":"gossip"})",
                   sample_rows(134, 100, 3, false, 1)});
  for (const ObjectiveCase& one : cases) {
    const std::vector<double> alone = all_results(one, 1);
    for (const unsigned threads : {2U, 5U})
      EXPECT_TRUE(all_results(one, threads) == alone) << one.name;
  }
}

double distance(const std::vector<double>& found, const std::vector<double>& right) {
  double apart = 0, size = 0;
  for (std::size_t k = 1; k < right.size(); ++k) {
    apart += std::pow(found[k] - right[k], 2);
    size += right[k] * right[k];
  }
  return std::sqrt(apart / size) + std::abs(found[0] / right[0] - 1);
}

// Batches of a few rows are not cut.
TEST(EveryObjectiveWithRows, IsTheMeanOfItsSmallBatches) {
  constexpr std::uint64_t kFew = 10;
  const Team team(3);
  for (const ObjectiveCase& one : large_cases()) {
    Objective f = one.make();
    std::vector<double> mean(1 + f.dimension());
    for (std::uint64_t step = 0; step * kFew < one.data.rows; ++step) {
      const auto part = gradient_of<double>(f, kFew, step);
      const double share = static_cast<double>(std::min(kFew, one.data.rows - step * kFew)) /
                           static_cast<double>(one.data.rows);
      for (std::size_t k = 0; k < mean.size(); ++k) mean[k] += share * part[k];
    }
    EXPECT_LT(distance(gradient_of<double>(f, 0), mean), 1e-12) << one.name;
    if (!f.has_hessian()) continue;
    const auto narrow = point<float>(f.dimension(), 4, 0.1);
    const std::vector<double> x(narrow.begin(), narrow.end());
    std::vector<double> found(mean.size());
    f.derivatives<double>({x.data(), nullptr, found.data(), &found[1], nullptr});
    EXPECT_LT(distance(found, mean), 1e-12) << one.name;
  }
}

TEST(EveryHessian, IsTheChangeOfTheGradientAlsoInParts) {
  const Team team(3);
  for (const ObjectiveCase& one : large_cases()) {
    const bool has_kink = one.name == "huber" || one.name == "squared_hinge";
    const double step = has_kink ? 1e-7 : 1e-5;  // so that no row crosses it
    Objective f = one.make();
    if (!f.has_hessian()) continue;
    const std::size_t d = f.dimension();
    const auto x = point<double>(d, 4, 0.1), along = point<double>(d, 5, 1);
    std::vector<double> hessian(d * d), gradient(d), change(1 + d), product(1 + d);
    f.derivatives<double>({x.data(), nullptr, change.data(), gradient.data(), hessian.data()});
    product[0] = change[0];
    for (const double side : {-step, step}) {
      std::vector<double> moved = x;
      for (std::size_t k = 0; k < d; ++k) moved[k] += side * along[k];
      f.gradient(moved.data(), gradient.data());
      for (std::size_t k = 0; k < d; ++k) change[1 + k] += gradient[k] / (2 * side);
    }
    for (std::size_t i = 0; i < d; ++i)
      for (std::size_t j = 0; j < d; ++j)
        product[1 + i] += hessian[std::max(i, j) * d + std::min(i, j)] * along[j];
    EXPECT_LT(distance(product, change), 1e-7) << one.name;
  }
}

TEST(ANetworkInFloat32, HasTheMiniBatchesOfFloat64ToSixDigits) {
  std::vector<ObjectiveCase> cases = objective_cases();
  for (const char* more : {R"("dropout":0.3)", R"("normalization":"gossip")"})
    cases.push_back(
        {"cnn", find_objective("cnn"),
         R"({"layers":"convolution:8:3,max:3,convolution:5:5,dense:9",)" + std::string(more) + "}",
         sample_rows(150, 100, 3, false, 2)});
  for (const ObjectiveCase& one : cases) {
    if (one.entry->name != "mlp" && one.entry->name != "cnn") continue;
    Objective wide = one.make(), narrow = one.make(STARLING_FLOAT32);
    const std::uint64_t batch = one.data.rows - 1;
    EXPECT_LT(distance(gradient_of<float>(narrow, batch), gradient_of<double>(wide, batch)), 5e-6)
        << one.config;
  }
}

TEST(EveryOptimizer, UpdatesALongVectorLikeItsSingleValues) {
  constexpr std::size_t kSize = 300'007, kStride = 997;
  const Team team(3);
  const auto from = point<float>(kSize, 1), gradient = point<float>(kSize, 2);
  for (const OptimizerEntry& entry : all_optimizers()) {
    const auto updated = [&](std::size_t begin, std::size_t size) {
      std::vector<float> to(size), states(3 * size, 0.5F);
      VectorUpdate<float> update{};
      set_numbers(update, OptimizerSettings{}, 3);
      update.factors.step_size = update.scale = update.share = 0.5F;
      update.from = &from[begin];
      update.shift = update.gradient = &gradient[begin];
      for (std::size_t s = 0; s < 3; ++s) update.states[s] = &states[s * size];
      update.to = to.data();
      update.size = size;
      entry.update_float(update);
      return to;
    };
    const std::vector<float> all = updated(0, kSize);
    for (std::size_t k = (kSize - 1) % kStride; k < kSize; k += kStride)
      ASSERT_EQ(all[k], updated(k, 1)[0]) << entry.name;
  }
}

}  // namespace
}  // namespace starling::tests::team_test
