// Sparse linear models with many columns: their gradient, their pairs, and the choice of a method.
#include <gtest/gtest.h>

#include <cmath>
#include <map>
#include <set>

#include "consensus/descent/exact_sum.h"
#include "consensus/execution/sum_method.h"
#include "consensus/objectives/linear_derivatives.h"
#include "consensus/objectives/wide_gradient.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::wide_fits_test {

namespace {

// Low columns are frequent, as words are. The last column is the intercept.
SampleRows texts(std::uint64_t rows, std::uint32_t columns, std::uint32_t seed) {
  constexpr int kWords = 12;
  RandomStream draw(seed, Purpose::test);
  SampleRows data;
  data.rows = rows;
  data.columns = columns;
  data.classes = 2;
  data.penalty.assign(columns, 1);
  data.penalty.back() = 0;
  for (std::uint64_t row = 0; row < rows; ++row) {
    std::set<std::uint32_t> words{columns - 1};
    for (int k = 0; k < kWords; ++k)
      words.insert(static_cast<std::uint32_t>(std::pow(columns - 1, draw.uniform())) - 1);
    double score = draw.normal();
    for (const std::uint32_t word : words) {
      data.column.push_back(word);
      data.value.push_back(word == columns - 1 ? 1 : draw.normal());
      score += data.value.back() * std::sin(word);
    }
    data.row_begin.push_back(data.value.size());
    data.label.push_back(score > 0 ? 1 : 0);
  }
  return data;
}

// The mean logistic loss and its gradient, by the formula. shift: empty, or one for each column.
std::pair<double, Column> by_formula(const SampleRows& data, const Column& x, double l2,
                                     const Column& shift = {}) {
  const Eigen::Map<const Column> penalty(data.penalty.data(), x.size());
  Column gradient = l2 * penalty.cwiseProduct(x);
  double value = gradient.dot(x) / 2, slopes = 0;
  const double moved = shift.size() > 0 ? shift.dot(x) : 0;
  for (std::uint64_t r = 0; r < data.rows; ++r) {
    const double weight =
        (data.weight.empty() ? 1 : data.weight[r]) / static_cast<double>(data.rows);
    double z = (data.offset.empty() ? 0 : data.offset[r]) - moved;
    for (auto k = data.row_begin[r]; k < data.row_begin[r + 1]; ++k)
      z += data.value[k] * x[data.column[k]];
    value += weight * (std::log1p(std::exp(z)) - data.label[r] * z);
    const double slope = weight * (1 / (1 + std::exp(-z)) - data.label[r]);
    for (auto k = data.row_begin[r]; k < data.row_begin[r + 1]; ++k)
      gradient[data.column[k]] += slope * data.value[k];
    slopes += slope;
  }
  if (shift.size() > 0) gradient -= slopes * shift;
  return {value, gradient};
}

TEST(WideGradient, FollowsTheFormula) {
  constexpr auto kColumns = static_cast<std::uint32_t>(kLeastWideColumns + 3);
  const Column x = Column::LinSpaced(kColumns, 0, 9000).array().cos() / 3;
  for (const bool has_terms : {false, true})
    for (const bool has_shift : {false, true})
      for (const unsigned threads : {1U, 3U}) {
        const Team team(threads);
        SampleRows rows = texts(40'001, kColumns, 1);
        if (has_terms) rows = with_row_terms(rows);
        Column shift = x.head(has_shift ? kColumns : 0).reverse() / 100;
        starling_data data = rows.view();
        if (has_shift) {
          shift[kColumns - 1] = 0;
          data.shift = shift.data();
        }
        const DataRows all(&data, "test");
        ASSERT_GT(PartsOfSum(all.count(), all.work(all.count()), kColumns).parts(), 1U);
        double value = 0;
        Column gradient = Column::Ones(kColumns);
        linear_derivatives(all, RowLoss::logistic, 0.01,
                           {x.data(), nullptr, &value, gradient.data(), nullptr});
        const auto [right_value, right_gradient] = by_formula(rows, x, 0.01, shift);
        EXPECT_NEAR(value, right_value, 1e-11);
        EXPECT_LT((gradient - right_gradient).norm(), 1e-12);
      }
}

// Nodes on a ring, with equally many rows each.
struct Cluster {
  Cluster(std::vector<SampleRows> rows, std::string_view method, double l2, double l1 = 0)
      : shards(std::move(rows)), settings(settings_of(method == "auto" ? "lbfgs" : method)) {
    const auto nodes = static_cast<NodeId>(shards.size());
    settings.algorithm.by_size = method == "auto";
    settings.precision = Precision::float64;
    settings.topology.nodes = nodes;
    settings.objective.kind = "logistic";
    settings.objective.l2 = l2;
    settings.objective.l1 = l1;
    settings.stop.steps = 1000;
    const std::string config = "{\"l2\":" + std::to_string(l2) + "}";
    const MixingMatrix matrix =
        make_mixing_matrix("metropolis", graph_of(nodes > 2 ? "ring" : "path", nodes));
    std::vector<NodeRecord> records(nodes, propose(settings, matrix, {1, 1, 1, 1}));
    for (NodeId i = 0; i < nodes; ++i) {
      const starling_data data = shards[i].view();
      objectives.push_back(std::make_unique<Objective>(
          *find_objective("logistic")->vtable,
          starling_objective_request{STARLING_OBJECTIVE_ABI, i, nodes, STARLING_FLOAT64,
                                     config.c_str(), &data, "{}"}));
      pointers.push_back(objectives.back().get());
      records[i].constants.size = size_of(*objectives.back());
    }
    parameters = agree(settings, matrix, records);
  }

  std::unique_ptr<Lockstep<double>> start() {
    return std::make_unique<Lockstep<double>>(settings, parameters, pointers);
  }
  std::unique_ptr<Lockstep<double>> fit() {
    auto executor = start();
    EXPECT_EQ(executor->run(), RunStatus::converged);
    return executor;
  }
  // By how much x misses the conditions of the optimum.
  double violation(const Column& x) const {
    Column g = Column::Zero(x.size());
    for (const SampleRows& rows : shards) g += by_formula(rows, x, settings.objective.l2).second;
    g /= static_cast<double>(shards.size());
    double worst = std::abs(g[x.size() - 1]);
    const double l1 = settings.objective.l1;
    for (Index k = 0; k + 1 < x.size(); ++k)
      worst = std::max(worst,
                       x[k] == 0 ? std::abs(g[k]) - l1 : std::abs(g[k] + std::copysign(l1, x[k])));
    return worst;
  }

  std::vector<SampleRows> shards;
  Settings settings;
  std::vector<std::unique_ptr<Objective>> objectives;
  std::vector<Objective*> pointers;
  RunParameters parameters;
};

std::vector<SampleRows> shards_of(NodeId nodes, std::uint64_t rows, std::uint32_t columns) {
  std::vector<SampleRows> shards;
  for (NodeId i = 0; i < nodes; ++i) shards.push_back(texts(rows / nodes, columns, i + 1));
  return shards;
}

constexpr std::uint32_t kWide = 700'000;

// Its vectors keep the unused columns. A box rules out the working sets, which l1 would bring.
Cluster with_all_columns(double l1) {
  Cluster cluster(shards_of(1, 2000, kWide), "lbfgs", l1 > 0 ? 0 : 0.003, l1);
  const std::vector<double> far(cluster.shards[0].columns, INFINITY), low(far.size(), -INFINITY);
  if (l1 > 0) cluster.parameters.nonsmooth.box = std::make_shared<Box>(Box{low, far});
  cluster.parameters.constants.size.sparse = false;
  cluster.parameters.fit.stop.gradient_norm = 1e-7;
  return cluster;
}

// The snapshots of every 8th step, and the model at the end. All nodes have the same ones.
std::pair<std::vector<Snapshot>, Column> snapshots_of(Cluster& cluster) {
  const auto executor = cluster.start();
  std::vector<Snapshot> kept;
  executor->runner(0).keep_snapshots(8, [&](const Snapshot& snapshot) {
    if (kept.size() < 2) kept.push_back(snapshot);
  });
  EXPECT_EQ(executor->run(), RunStatus::converged);
  return {std::move(kept), executor->model(0)};
}

std::size_t states_named(const Snapshot& snapshot, std::string_view prefix) {
  return static_cast<std::size_t>(std::ranges::count_if(
      snapshot.states, [&](const auto& state) { return state.name.starts_with(prefix); }));
}

TEST(WideFit, KeepsFewWholePairsAndResumesToTheSameBits) {
  for (const double l1 : {0.0, 0.002}) {
    Cluster cluster = with_all_columns(l1);
    const auto [kept, model] = snapshots_of(cluster);
    EXPECT_LT(cluster.violation(model), 1e-6);
    EXPECT_EQ(states_named(kept.at(1), "fit.s."), l1 > 0 ? 0U : 5U);
    EXPECT_EQ(states_named(kept.at(1), "fit.entries."), l1 > 0 ? 16U : 0U);
    const auto again = cluster.start();
    again->runner(0).resume(kept.at(1));
    again->run();
    EXPECT_TRUE(again->model(0) == model);
  }
}

TEST(WideFit, ResumesToTheSameBitsWithShortMessagesAndWithoutUnusedColumns) {
  for (const char* method : {"lbfgs", "gossip_lbfgs"}) {
    Cluster cluster(shards_of(4, 2000, 50'000), method, 0.003);
    // Gossip would end at the proof of its value, with a gradient just above the bound below.
    if (std::string_view(method) == "gossip_lbfgs")
      cluster.parameters.fit.stop.gradient_norm = 1e-7;
    const auto first = cluster.start();
    std::vector<std::optional<Snapshot>> kept(4);
    for (NodeId i = 0; i < 4; ++i)
      first->runner(i).keep_snapshots(6, [&, i](const Snapshot& snapshot) {
        if (!kept[i]) kept[i] = snapshot;
      });
    EXPECT_EQ(first->run(), RunStatus::converged);
    EXPECT_LT(cluster.violation(first->model(0)), 1e-6);
    EXPECT_EQ(states_named(kept[0].value(), "fit.used_columns"), 1U);
    EXPECT_EQ(states_named(*kept[0], "fit.sent") + states_named(*kept[0], "fit.model.copy"), 1U);
    const auto again = cluster.start();
    for (NodeId i = 0; i < 4; ++i) again->runner(i).resume(kept[i].value());
    again->run();
    EXPECT_TRUE(again->model(0) == first->model(0)) << method;
  }
}

TEST(WideFit, ResumesFromMorePairsThanItKeeps) {
  for (const double l1 : {0.0, 0.002}) {
    Cluster cluster = with_all_columns(l1);
    const std::uint64_t work =
        std::exchange(cluster.parameters.constants.size.gradient_work, std::uint64_t{1} << 40);
    cluster.settings.stop.steps = 9;
    const auto first = cluster.start();
    Snapshot large;
    first->runner(0).keep_snapshots(8, [&](const Snapshot& snapshot) { large = snapshot; });
    first->run();
    ASSERT_EQ(states_named(large, "fit.s."), 8U);
    cluster.parameters.constants.size.gradient_work = work;
    cluster.settings.stop.steps = 1000;
    cluster.parameters.nonsmooth.box = nullptr;  // the snapshot has no working set
    const auto again = cluster.start();
    again->runner(0).resume(std::move(large));
    std::size_t most = 0;
    again->runner(0).keep_snapshots(9, [&](const Snapshot& snapshot) {
      most = std::max(most, states_named(snapshot, "fit.s."));
    });
    EXPECT_EQ(again->run(), RunStatus::converged);
    EXPECT_LE(most, 5U);
    EXPECT_LT(cluster.violation(again->model(0)), 1e-6);
  }
}

TEST(SumMethod, SendsFewBytesForPenalizedSparseModels) {
  for (const auto& [nodes, columns] : {std::pair(2U, 300U), {8U, 300U}, {4U, 600U}})
    for (const auto& [l2, l1] : {std::pair(0.01, 0.0), {0.001, 0.0}, {0.0, 0.003}}) {
      SCOPED_TRACE(::testing::Message() << nodes << " " << columns << " " << l2);
      Cluster chosen(shards_of(nodes, 2400, columns), "auto", l2, l1);
      Cluster newton(chosen.shards, "newton", l2, l1);
      const auto by_choice = chosen.fit(), by_newton = newton.fit();
      EXPECT_EQ(chosen.parameters.algorithm.kind, "lbfgs");
      EXPECT_LT(chosen.violation(by_choice->model(0)), 1e-6);
      EXPECT_LT(by_choice->runner(0).progress().step, chosen.parameters.fit.handover);
      EXPECT_LT(3 * by_choice->costs(0).frame_bytes.algorithm,
                by_newton->costs(0).frame_bytes.algorithm);
    }
}

TEST(SumMethod, KeepsNewtonForSmallOrDenseOrUnpenalizedModels) {
  const auto method = [](const std::vector<SampleRows>& shards, double l2) {
    return Cluster(shards, "auto", l2).parameters.algorithm.kind;
  };
  EXPECT_EQ(method(shards_of(8, 2400, 200), 0.01), "newton");
  EXPECT_EQ(method(shards_of(8, 2400, 1000), 0), "newton");
  EXPECT_EQ(method(shards_of(8, 2400, 1000), 0.01), "lbfgs");
  EXPECT_EQ(method(shards_of(1, 2400, 1000), 0.01), "lbfgs");
  EXPECT_EQ(method({8, sample_rows(100, 600, 2, false, 1)}, 0.01), "newton");
}

TEST(SumMethod, HandsASparseModelThatIsHardToNewton) {
  std::vector<SampleRows> shards = shards_of(2, 2400, 300);
  for (SampleRows& rows : shards)
    for (std::size_t k = 0; k < rows.value.size(); ++k)
      if (rows.column[k] < 299) rows.value[k] *= std::pow(10, rows.column[k] % 4);
  Cluster cluster(shards, "auto", 0.001);
  const auto executor = cluster.fit();
  EXPECT_EQ(cluster.parameters.algorithm.kind, "lbfgs");
  EXPECT_EQ(executor->runner(0).progress().step, cluster.parameters.fit.handover);
  EXPECT_LT(cluster.violation(executor->model(0)), 1e-8);
}

TEST(SumPlanner, TakesTheRelayForTheGradientOfAWideModel) {
  for (const NodeId nodes : {4U, 8U, 16U, 64U}) {
    const auto plans = sum_plans(make_mixing_matrix("metropolis", graph_of("ring", nodes)));
    EXPECT_EQ(fastest_sum(plans, 6000).sum->name(), "relay") << nodes;
  }
}

TEST(Digest, SeesSignsAndPlacesAcrossALongVector) {
  const Column x = Column::LinSpaced(5000, 1, 2);
  std::set<std::uint64_t> digests{digest_of_values(x)};
  for (const Index other : {1, 1024, 2048, 4999}) {
    Column signs = x, places = x;
    signs[0] *= -1;
    signs[other] *= -1;
    std::swap(places[0], places[other]);
    digests.insert({digest_of_values(signs), digest_of_values(places)});
  }
  EXPECT_EQ(digests.size(), 9U);
}

}  // namespace

}  // namespace starling::tests::wide_fits_test
