#include <gtest/gtest.h>
#include <cmath>
#include <map>
#include <set>

#include "consensus/descent/exact_sum.h"
#include "consensus/execution/sum_method.h"
#include "tests/consensus/scenario.h"
#include "topology/schedules/schedules.h"

namespace starling::tests::exact_sum_test {

namespace {

using Route = SumRoute::Kind;
using Words = std::vector<std::uint64_t>;
constexpr Route kRoutes[] = {Route::direct, Route::finite_time, Route::chebyshev, Route::schedule,
                             Route::relay};

// What one node adds, and then the result.
struct Part {
  Words words;
  Summand reals;
  SumOutcome outcome;
  std::uint64_t digest = 0, sums = 0, mixes = 0;
  const SumMasks* masks = nullptr;
};
std::map<const void*, Part*> part_of;  // by context

template <class Real>
Program add_once(Context<Real>& self) {
  auto& part = *part_of.at(&self);
  const std::vector<Summand*> reals(1, &part.reals);
  if (part.words.empty()) {
    part.outcome = co_await exact_sum(self, reals, part.digest);
  } else {
    auto adding = sum_words(self, part.words);
    part.words = co_await adding;
  }
  part.sums = self.fit().sums;
  part.mixes = self.streams();
  co_await self.next_step();
}

template <class Real = double>
void add(const Mixing& mixing, const MixPlan& plan, std::vector<Part>& parts) {
  AlgorithmEntry entry = *find_algorithm("lbfgs");
  entry.make_float = add_once<float>;
  entry.make_double = add_once<double>;
  Scenario<Real> scenario(settings_of("lbfgs", 0, "relay"), mixing.matrix.graph, kQuadratic);
  scenario.settings.stop.steps = 0;
  scenario.parameters.schedule = mixing.schedule;
  scenario.parameters.mix = plan;
  const auto executor = scenario.start(&entry);
  for (NodeId i = 0; i < parts.size(); ++i) {
    part_of[&executor->context(i)] = &parts[i];
    executor->context(i).set_masks(parts[i].masks);
  }
  executor->run();
}

Mixing fixed(std::string_view kind, NodeId nodes) {
  return make_mixing_matrix("metropolis", graph_of(kind, nodes));
}

Mixing changing(std::string_view kind, NodeId nodes) {
  GraphParameters parameters;
  parameters.nodes = nodes;
  Mixing mixing;
  mixing.schedule = make_schedule(kind, parameters);
  mixing.matrix.graph = mixing.schedule->links();
  return mixing;
}

// A schedule, a regular shape, or a random tree with random further edges.
Mixing random_mixing(RandomStream& draw) {
  const auto n = static_cast<NodeId>(3 + draw.below(38));
  const char* const kinds[] = {"base_graph", "one_peer_exponential", "complete", "ring", "star"};
  if (const auto k = draw.below(10); k < 5)
    return k < 2 ? changing(kinds[k], n) : fixed(kinds[k], n);
  std::vector<Edge> edges;
  const double density = draw.uniform() * draw.uniform();
  for (NodeId v = 1; v < n; ++v)
    for (NodeId u = 0, parent = static_cast<NodeId>(draw.below(v)); u < v; ++u)
      if (u == parent || draw.uniform() < density) edges.push_back({u, v});
  return make_mixing_matrix("metropolis", Graph::from_edges(n, edges));
}

TEST(ExactSum, EveryRouteGivesTheIntegerSumOnAllNodes) {
  std::map<Route, int> tried;
  for (std::uint64_t seed = 1; seed <= 150; ++seed) {
    RandomStream draw(seed, Purpose::test);
    const Mixing mixing = random_mixing(draw);
    std::vector<Part> given(mixing.matrix.graph.nodes());
    Words expected(1 + draw.below(200));
    for (std::uint64_t& sum : expected)
      for (const auto shift = draw.below(64); Part & part : given) {
        const std::uint64_t size = draw.bits() >> shift;
        sum += part.words.emplace_back(draw.below(2) == 0 ? size : -size);
      }
    for (const Route route : kRoutes) {
      const auto plan = plan_sum(mixing, route);
      if (!plan) continue;
      ++tried[route];
      std::vector<Part> parts = given;
      seed % 2 == 0 ? add<float>(mixing, *plan, parts) : add<double>(mixing, *plan, parts);
      for (const Part& part : parts)
        ASSERT_EQ(part.words, expected) << plan->sum->name() << ", seed " << seed;
    }
  }
  for (const Route route : kRoutes) EXPECT_GE(tried[route], 5) << static_cast<int>(route);
}

TEST(ExactSum, AShortOneIsTheSumOfWhatTheNodesHaveSent) {
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    RandomStream draw(seed, Purpose::test, 2);
    const Mixing mixing = random_mixing(draw);
    const int exponent = static_cast<int>(draw.below(1800)) - 900;
    const int per_word = 2 + static_cast<int>(seed % 3);
    const auto count = static_cast<Index>(1 + draw.below(30));
    const bool is_extreme = seed % 4 == 0;  // each value is just below a power of two
    std::vector<Part> given(mixing.matrix.graph.nodes());
    double size = 0;
    for (Part& part : given) {
      part.reals = {Column(count), exponent + static_cast<double>(seed % 12), per_word};
      for (double& value : part.reals.values)
        value = std::ldexp(is_extreme ? (seed % 8 == 0 ? 1 : -1) * (1 - 1e-9) : draw.normal(),
                           exponent);
      size += largest_entry(part.reals.values);
    }
    std::vector<Part> parts = given;
    add(mixing, sum_plans(mixing).back(), parts);
    Column sent = Column::Zero(count);
    for (std::size_t i = 0; i < parts.size(); ++i) {
      sent += parts[i].reals.sent;
      EXPECT_LE(largest_entry(parts[i].reals.sent - given[i].reals.values),
                std::ldexp(size, 8 - 64 / per_word))
          << seed;
    }
    for (const Part& part : parts) ASSERT_EQ(part.reals.values, sent) << seed;
  }
}

TEST(ExactSum, ALongOneTakesSeveralTreesAndTheBytesOfARingAllReduce) {
  constexpr std::size_t kWords = 40'001;
  for (const char* kind : {"ring", "complete"})
    for (NodeId nodes = 3; nodes <= 8; ++nodes) {
      const Mixing mixing = fixed(kind, nodes);
      const MixPlan plan = *plan_sum(mixing, Route::relay);
      EXPECT_FALSE(splits_sum(*plan.sum, 1000));
      EXPECT_LE(busiest_bytes(*plan.sum, kWords), 1.1 * 2 * (nodes - 1) / nodes * 8 * kWords)
          << kind << nodes;
      RandomStream draw(nodes, Purpose::test);
      std::vector<Part> parts(nodes);
      Words expected(kWords);
      for (Part& part : parts)
        for (std::uint64_t& sum : expected) sum += part.words.emplace_back(draw.bits());
      nodes % 2 == 0 ? add<float>(mixing, plan, parts) : add<double>(mixing, plan, parts);
      for (const Part& part : parts) ASSERT_EQ(part.words, expected) << kind << nodes;
      EXPECT_EQ(parts[0].sums, 1u);
      EXPECT_EQ(parts[0].mixes, nodes);  // one on each tree
    }
}

TEST(ExactSum, AddsRealsOfEveryMagnitudeToTheSameBitsOnEveryRoute) {
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    RandomStream draw(seed, Purpose::test, 1);
    const Mixing mixing = random_mixing(draw);
    const int exponent = static_cast<int>(draw.below(1800)) - 900;
    std::vector<Part> given(mixing.matrix.graph.nodes());
    Eigen::VectorX<long double> expected = Eigen::VectorX<long double>::Zero(9);
    double size = 0;
    for (Part& part : given) {
      part.reals.values.resize(expected.size());
      for (double& value : part.reals.values)
        value = std::ldexp(draw.normal(), exponent - static_cast<int>(draw.below(30)));
      expected += part.reals.values.cast<long double>();
      size += part.reals.values.cwiseAbs().maxCoeff();
    }
    std::set<std::uint64_t> results;
    for (const MixPlan& plan : sum_plans(mixing)) {
      std::vector<Part> parts = given;
      add(mixing, plan, parts);
      for (const Part& part : parts) results.insert(digest_of_values(part.reals.values));
      EXPECT_LE((parts[0].reals.values - expected.cast<double>()).cwiseAbs().maxCoeff(),
                0x1p-40 * size)
          << seed;
      EXPECT_LE(parts[0].sums, 2u);
    }
    EXPECT_EQ(results.size(), 1u) << seed;
  }
}

// Leaves the words alone, except for the error that a test plants.
struct FalseMasks final : SumMasks {
  std::size_t place = 0;
  std::uint64_t error = 0;
  mutable int spoiled = 0;
  void mask(std::uint32_t, std::span<std::uint64_t> words) const override { words[place] += error; }
  void spoil(std::uint32_t, std::span<std::uint64_t>) const override { ++spoiled; }
};

TEST(ExactSum, TellsAllNodesOfAValueThatIsNotFiniteAndOfAnotherDigest) {
  const Mixing ring = fixed("ring", 5);
  for (const double odd : {1.0, 1e30, HUGE_VAL, std::nan("")}) {
    std::vector<Part> parts(5);
    for (Part& part : parts) part.reals.values = Column::Ones(3);
    const FalseMasks masks;
    parts[3].reals.values[1] = odd;
    parts[3].masks = &masks;
    parts[1].digest = odd == 1 ? 77 : 0;
    add(ring, sum_plans(ring)[0], parts);
    for (const Part& part : parts) {
      EXPECT_EQ(part.outcome.finite, std::isfinite(odd));
      EXPECT_EQ(part.outcome.same_digest, odd != 1);
    }
    EXPECT_EQ(masks.spoiled, odd == 1 ? 0 : 1) << "a sum without one node must be useless";
  }
}

TEST(ExactSum, DetectsEveryWrongBitAndAWrongRoute) {
  const Mixing ring = fixed("ring", 8);
  std::vector<Part> given(8);
  for (std::uint64_t i = 0; i < 8; ++i) given[i].words = {i, i * i << 40, -i};
  MixPlan plan = *plan_sum(ring, Route::finite_time);
  for (std::size_t bit = 0; bit < 4 * 64; ++bit) {
    FalseMasks masks;
    masks.place = bit / 64;
    masks.error = std::uint64_t{1} << bit % 64;
    std::vector<Part> parts = given;
    parts[bit % 8].masks = &masks;
    EXPECT_THROW(add(ring, plan, parts), WrongSum) << bit;
  }
  SumRoute imprecise = *plan.sum;
  imprecise.weight[1] *= 1 + 1e-7;
  plan.sum = std::make_shared<SumRoute>(imprecise);
  EXPECT_THROW(add(ring, plan, given), WrongSum);
}

// The distinct eigenvalues of these graphs have closed forms.
TEST(SumPlanner, FiniteTimeTakesOneStepForEachDistinctEigenvalue) {
  const std::tuple<const char*, NodeId, int> cases[] = {
      {"complete", 8, 1}, {"star", 8, 2},    {"ring", 8, 4},         {"path", 7, 6},
      {"ring", 64, 32},   {"torus", 64, 12}, {"hypercube", 1024, 10}};
  for (const auto& [kind, nodes, steps] : cases)
    EXPECT_EQ(plan_sum(fixed(kind, nodes), Route::finite_time).value_or(MixPlan()).steps(), steps)
        << kind << nodes;
  EXPECT_EQ(plan_sum(changing("one_peer_exponential", 16), Route::schedule)->steps(), 4);
}

TEST(SumPlanner, TakesFewStepsForShortVectorsAndFewBytesForLongOnes) {
  const auto route = [](const char* kind, NodeId nodes, std::uint64_t words,
                        const char* mixer = "auto") {
    return fastest_sum(sum_plans(fixed(kind, nodes), mixer), words).sum->name();
  };
  EXPECT_EQ(route("ring", 8, 500), "finite_time");
  EXPECT_EQ(route("ring", 8, 1'000'000), "relay");
  EXPECT_EQ(route("ring", 8, 500, "relay"), "relay");
  EXPECT_EQ(route("complete", 8, 500), "direct");
  EXPECT_EQ(route("erdos_renyi", 60, 500), "relay");
  EXPECT_EQ(route("erdos_renyi", 60, 500, "chebyshev"), "chebyshev");
}

TEST(ScheduleSteps, OfTwoRandomlyMatchedNodesAreOne) {
  EXPECT_EQ(schedule_steps(*changing("random_matching", 2).schedule, 0.05), 1);
}

TEST(SumMethod, IsNewtonUnlessTheHessianCostsTooMuch) {
  const auto method = [](const ProblemSize& size) {
    Settings settings = settings_of("lbfgs");
    settings.algorithm.by_size = true;
    NodeRecord small, own;
    own.constants.size = size;
    return agree(settings, fixed("ring", 3), std::vector{small, own, small}).algorithm.kind;
  };
  EXPECT_EQ(method({31, 1 << 12, 1 << 16}), "newton");
  EXPECT_EQ(method({31, 1 << 12, ProblemSize::kNoHessian}), "lbfgs");
  EXPECT_EQ(method({3600, 1 << 20, 1 << 30}), "lbfgs");
  EXPECT_EQ(method({20'000, std::uint64_t{1} << 50, 1 << 20}), "lbfgs");
}

}  // namespace

}  // namespace starling::tests::exact_sum_test
