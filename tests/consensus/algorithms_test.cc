#include <gtest/gtest.h>

#include <cstdio>
#include "consensus/execution/derive_parameters.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::algorithms_test {
namespace {

// The algorithms with a property.
template <class Has>
auto algorithms(Has has) {
  std::vector<AlgorithmEntry> found;
  for (const AlgorithmEntry& entry : gossip_algorithms())
    if (has(entry)) found.push_back(entry);
  return ::testing::ValuesIn(found);
}
std::string name_of(const ::testing::TestParamInfo<AlgorithmEntry>& entry) {
  return std::string(entry.param.name);
}

class EveryAlgorithm : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryAlgorithm,
                         algorithms([](const AlgorithmEntry&) { return true; }), name_of);
class EveryExactAlgorithm : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryExactAlgorithm, algorithms([](const AlgorithmEntry& entry) {
                           return entry.exact && !entry.needs_inputs;
                         }),
                         name_of);
class EveryLinearAlgorithm : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryLinearAlgorithm,
                         algorithms([](const AlgorithmEntry& entry) { return !entry.adaptive; }),
                         name_of);
class EveryPlainStep : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryPlainStep, algorithms([](const AlgorithmEntry& entry) {
                           return entry.needs_inputs || !entry.gradient_at.empty();
                         }),
                         name_of);

// The mean takes exactly the step that the entry states, with any weights of the nodes and any
// mixer.
TEST_P(EveryPlainStep, MovesTheWeightedMeanAsPromised) {
  const AlgorithmEntry& entry = GetParam();
  for (const auto& [name, graph] : spread_of_graphs())
    for (const MixerEntry& mixer : all_mixers())
      for (const std::uint64_t step : {0, 1, 7}) {
        // No automatic step of mudag is stable with such a weak mix.
        const double step_size = entry.name == "mudag" ? 0.01 : 0;
        Scenario<double> scenario(settings_of(entry.name, step_size, mixer.name, 4), graph,
                                  kQuadratic, uneven_samples(graph.nodes()));
        const auto before = scenario.after(step + 1), after = scenario.after(step + 2);
        const Rows point =
            state_of(*before, graph.nodes(), entry.gradient_at.empty() ? "x" : entry.gradient_at);
        Eigen::VectorXd expected = pi_mean(scenario, point);
        if (!entry.gradient_at.empty())
          expected -= scenario.parameters.step_size * mean_gradient(scenario, point);
        const Eigen::VectorXd mean = pi_mean(scenario, state_of(*after, graph.nodes()));
        EXPECT_LT((mean - expected).norm(), 1e-13 * (1 + mean.norm()))
            << name << " " << mixer.name << " step " << step;
      }
}

// If all f_i have the same Hessian, the mean over the nodes moves as if every node had the mean of
// all f_i. So each algorithm is a centralized method on the mean, with its momentum.
TEST_P(EveryLinearAlgorithm, MovesTheMeanAsIfAllNodesHadTheMeanObjective) {
  for (const auto& [name, graph] : spread_of_graphs()) {
    const std::vector<double> samples = uneven_samples(graph.nodes());
    Rows own(graph.nodes(), 3);
    RandomStream draw(8, Purpose::test);
    for (Eigen::Index k = 0; k < own.size(); ++k) own.data()[k] = draw.normal();
    const Settings settings = settings_of(GetParam().name, 0.1);
    Scenario<double> apart(settings, graph, R"({"kind":"vectors"})", samples, &own);
    const Eigen::VectorXd mean = pi_mean(apart, own);
    const Rows same = mean.transpose().replicate(graph.nodes(), 1);
    Scenario<double> together(settings, graph, R"({"kind":"vectors"})", samples, &same);
    for (const std::uint64_t steps : {1, 2, 3, 40}) {
      const Rows x = state_of(*apart.after(steps), graph.nodes()),
                 expected = state_of(*together.after(steps), graph.nodes());
      // A node that solves a local problem may use differences of gradients.
      EXPECT_LT((pi_mean(apart, x) - pi_mean(together, expected)).norm(),
                GetParam().gradients == 0 ? 1e-8 : 1e-12)
          << name << " after " << steps;
    }
  }
}

TEST_P(EveryAlgorithm, StatesKeepTheirDeclaredMeans) {
  const AlgorithmEntry& entry = GetParam();
  for (const auto& [name, graph] : spread_of_graphs())
    for (const std::uint64_t steps : {1, 2, 30, 300}) {
      Scenario<double> scenario(settings_of(entry.name), graph, kQuadratic,
                                uneven_samples(graph.nodes()));
      const auto executor = scenario.after(steps);
      if (!entry.zero_mean.empty()) {
        EXPECT_LT(pi_mean(scenario, state_of(*executor, graph.nodes(), entry.zero_mean)).norm(),
                  1e-13)
            << name << " after " << steps;
      }
      if (!entry.tracks_gradient.empty()) {
        const Eigen::VectorXd tracked =
            pi_mean(scenario, state_of(*executor, graph.nodes(), entry.tracks_gradient));
        const Eigen::VectorXd truth =
            entry.tracked.empty()
                ? mean_gradient(scenario, state_of(*executor, graph.nodes()))
                : pi_mean(scenario, state_of(*executor, graph.nodes(), entry.tracked));
        EXPECT_LT((tracked - truth).norm(), 1e-13) << name << " after " << steps;
      }
    }
}

// With the automatic step size and mix.
TEST_P(EveryExactAlgorithm, ReachesTheWeightedOptimum) {
  const AlgorithmEntry& entry = GetParam();
  for (const auto& [name, graph] : spread_of_graphs())
    for (const bool weighted : {false, true}) {
      Scenario<double> scenario(settings_of(entry.name), graph, kQuadratic,
                                weighted ? uneven_samples(graph.nodes()) : std::vector<double>{});
      const Rows x = state_of(*scenario.after(3000), graph.nodes());
      const Eigen::VectorXd optimum = scenario.quadratic_optimum();
      EXPECT_LT((x.rowwise() - optimum.transpose()).rowwise().norm().maxCoeff(), 1e-11)
          << name << " weighted " << weighted;
    }
}

TEST_P(EveryAlgorithm, ReachesTheOptimumWithLocalStepsOrRefusesThem) {
  const AlgorithmEntry& entry = GetParam();
  Settings settings = settings_of(entry.name);
  settings.algorithm.local_steps = 7;
  for (const auto& [name, graph] : spread_of_graphs()) {
    if (!entry.local_steps) {
      EXPECT_THROW(Scenario<double>(settings, graph, kQuadratic), SettingsError) << name;
      continue;
    }
    if (!entry.exact) continue;
    Scenario<double> scenario(settings, graph, kQuadratic, uneven_samples(graph.nodes()));
    const Rows x = state_of(*scenario.after(3000), graph.nodes());
    EXPECT_LT((x.rowwise() - scenario.quadratic_optimum().transpose()).rowwise().norm().maxCoeff(),
              1e-11)
        << name;
  }
}

// With a symmetric W, one local step and gradients of all rows.
TEST(SpecialCases, AreTheAlgorithmsThatTheyAreSaidToBe) {
  const std::pair<const char*, const char*> pairs[] = {
      {"k_gt", "gradient_tracking"},        {"gt_hsgd", "gradient_tracking"},
      {"push_diging", "gradient_tracking"}, {"push_pull", "gradient_tracking"},
      {"gradient_push", "dgd_atc"},         {"gt_saga", "gradient_tracking"},
  };
  for (const auto& [special, general] : pairs)
    for (const auto& [name, graph] : spread_of_graphs()) {
      Scenario<double> one(settings_of(special, 0.05), graph, kQuadratic);
      Scenario<double> other(settings_of(general, 0.05), graph, kQuadratic);
      for (const std::uint64_t steps : {1, 2, 50}) {
        const Rows x = state_of(*one.after(steps), graph.nodes());
        EXPECT_LT((x - state_of(*other.after(steps), graph.nodes())).norm(), 1e-11 * (1 + x.norm()))
            << special << " on " << name << " after " << steps;
      }
    }
}

TEST_P(EveryAlgorithm, IsStableWithItsAutomaticStepSizeAndOnePlainGossipStep) {
  const AlgorithmEntry& entry = GetParam();
  for (const auto& [name, graph] : spread_of_graphs()) {
    const Scenario<double> mix(settings_of(entry.name, 0.01, "none", 1), graph, kQuadratic);
    if (entry.modes && mix.parameters.mix.contraction > entry.modes->weakest_mix) continue;
    Scenario<double> scenario(settings_of(entry.name, 0, "none", 1), graph, kQuadratic);
    const Eigen::VectorXd optimum = scenario.quadratic_optimum();
    const auto error = [&, nodes = graph.nodes()](std::uint64_t steps) {
      return (state_of(*scenario.after(steps), nodes).rowwise() - optimum.transpose()).norm();
    };
    EXPECT_LT(error(1500), 2 * error(0) + 1) << name;
  }
}

TEST_P(EveryExactAlgorithm, ReachesFloatPrecisionInFloat) {
  const AlgorithmEntry& entry = GetParam();
  Scenario<float> scenario(settings_of(entry.name), graph_of("ring", 8), kQuadratic);
  const Rows x = state_of(*scenario.after(1500), 8);
  Scenario<double> exact(settings_of(entry.name), graph_of("ring", 8), kQuadratic);
  EXPECT_LT((x.rowwise() - exact.quadratic_optimum().transpose()).rowwise().norm().maxCoeff(),
            1e-4);  // eps / mu = 1e-5, and trackers accumulate rounding
}

Program tracking_with_plain_sums(Context<float>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& g = self.state("g");
  g = co_await self.gradient(x);
  y = g;
  while (co_await self.next_step()) {
    auto mixing_x = self.mix(x - self.step_size() * y);
    auto mixing_y = self.mix(y);
    x = co_await mixing_x;
    const auto previous = g;
    g = co_await self.gradient(x);
    y = (co_await mixing_y) + g - previous;
  }
}

TEST(TrackersInFloat, KeepTheMeanGradientInALongRun) {
  Settings settings = settings_of("gradient_tracking", 1e-3, "none", 1);
  settings.stop.steps = full_sweeps() ? 1'000'000 : 200'000;
  Scenario<float> scenario(settings, graph_of("ring", 4), kQuadratic);
  const auto error = [&](const AlgorithmEntry* algorithm) {
    const auto executor = scenario.start(algorithm);
    executor->run();
    return pi_mean(scenario, state_of(*executor, 4, "y") - state_of(*executor, 4, "g")).norm();
  };
  AlgorithmEntry plain = *find_algorithm("gradient_tracking");
  plain.make_float = tracking_with_plain_sums;
  const double with = error(nullptr), without = error(&plain);
  std::printf("|mean y - mean g|: %.1e with compensation, %.1e without\n", with, without);
  EXPECT_LT(with, 1e-6);
  EXPECT_GT(without, 10 * with);
}

TEST_P(EveryAlgorithm, GivesTheSameBitsTwice) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("erdos_renyi", 11), kLogistic);
  EXPECT_EQ(state_of(*scenario.after(40), 11), state_of(*scenario.after(40), 11));
}

TEST_P(EveryAlgorithm, StartsTheDeclaredNumberOfConcurrentMixes) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("ring", 4), kQuadratic);
  const auto one = scenario.after(1), two = scenario.after(2);
  EXPECT_EQ(two->context(0).streams() - one->context(0).streams(),
            static_cast<std::uint32_t>(GetParam().mixes_in_flight));
  EXPECT_EQ(two->context(0).gossip_steps().algorithm - one->context(0).gossip_steps().algorithm,
            static_cast<std::uint64_t>(scenario.parameters.mix.steps()));
}

TEST_P(EveryAlgorithm, KeepsTheDeclaredNumberOfVectors) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("ring", 4), kQuadratic);
  const auto executor = scenario.after(2);
  const auto d = static_cast<Eigen::Index>(executor->context(0).dimension());
  const auto& states = executor->context(0).states();
  EXPECT_EQ(std::count_if(states.begin(), states.end(),
                          [&](const auto& state) { return state.value.size() >= d; }),
            GetParam().keeps);
}

TEST(Average, EveryNodeEndsAtTheWeightedMeanOfTheInputs) {
  for (const auto& [name, graph] : spread_of_graphs()) {
    Rows inputs(graph.nodes(), 3);
    RandomStream draw(4, Purpose::test);
    for (Eigen::Index i = 0; i < inputs.rows(); ++i)
      for (Eigen::Index k = 0; k < 3; ++k) inputs(i, k) = draw.normal();
    Scenario<double> scenario(settings_of("average"), graph, R"({"kind":"vectors"})",
                              uneven_samples(graph.nodes()), &inputs);
    EXPECT_EQ(state_of(*scenario.after(0), graph.nodes()), inputs) << name;
    const Rows mixed = state_of(*scenario.after(15), graph.nodes());
    EXPECT_LT((mixed.rowwise() - pi_mean(scenario, inputs).transpose()).cwiseAbs().maxCoeff(),
              1e-13)
        << name;
  }
}

// With quadratic objectives, the biased limits of the two forms solve linear equations:
//   atc  X = P (X - eta (A X - A C))        cta  (I - P) X + eta (A X - A C) = 0
Rows biased_point(Scenario<double>& scenario, const Rows& p, bool adapt_first) {
  const Eigen::Index n = scenario.nodes(),
                     d = static_cast<Eigen::Index>(scenario.objectives[0]->dimension());
  const double eta = scenario.parameters.step_size;
  Eigen::MatrixXd gossip = Eigen::MatrixXd::Zero(n * d, n * d), curvature = gossip;
  Eigen::VectorXd right(n * d);
  for (Eigen::Index i = 0; i < n; ++i) {
    for (Eigen::Index j = 0; j < n; ++j)
      gossip.block(i * d, j * d, d, d).diagonal().setConstant(p(i, j));
    const auto [a, ac] = scenario.quadratic(static_cast<NodeId>(i));
    curvature.block(i * d, i * d, d, d) = a;
    right.segment(i * d, d) = ac;
  }
  const Eigen::MatrixXd identity = Eigen::MatrixXd::Identity(n * d, n * d);
  const Eigen::VectorXd x =
      adapt_first ? Eigen::VectorXd((identity - gossip * (identity - eta * curvature))
                                        .partialPivLu()
                                        .solve(eta * gossip * right))
                  : Eigen::VectorXd(
                        (identity - gossip + eta * curvature).partialPivLu().solve(eta * right));
  return Eigen::Map<const Rows>(x.data(), n, d);
}

class EveryBiasedAlgorithm : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryBiasedAlgorithm,
                         algorithms([](const AlgorithmEntry& entry) {
                           return !entry.exact && !entry.adaptive;
                         }),
                         name_of);

// All but dgd_cta end where dgd_atc ends, whatever their momentum.
TEST_P(EveryBiasedAlgorithm, ConvergesToItsPredictedBias) {
  const bool adapt_first = GetParam().name != "dgd_cta";
  for (const double eta : {0.5, 0.1})
    for (const int steps : {1, 3}) {
      const Graph graph = graph_of("ring", 8);
      const auto acceleration = steps == 1 ? "none" : "chebyshev";
      const Rows identity = Rows::Identity(8, 8);
      Scenario<double> mixing(settings_of("average", 0, acceleration, steps), graph,
                              R"({"kind":"vectors"})", {}, &identity);
      const Rows p = state_of(*mixing.after(1), 8);
      Scenario<double> scenario(settings_of(GetParam().name, eta, acceleration, steps), graph,
                                kQuadratic);
      const Rows x = state_of(*scenario.after(30000), 8),
                 predicted = biased_point(scenario, p, adapt_first);
      EXPECT_LT((x - predicted).cwiseAbs().maxCoeff(), 1e-8) << eta << " " << steps;
      EXPECT_GT((x.rowwise() - scenario.quadratic_optimum().transpose()).norm(), 1e-3);
    }
}

// The bias on this problem, relative to the start, from an independent program.
TEST(DecentralizedGradientDescent, HasTheBiasOfTheReference) {
  const std::pair<double, double> table[] = {
      {.1, .1731}, {.05, .0984}, {.025, .0530}, {.0125, .0275}};
  for (const auto& [eta, expected] : table) {
    Scenario<double> scenario(settings_of("dgd_atc", eta, "none", 1), graph_of("ring", 8),
                              kQuadratic);
    const Eigen::VectorXd optimum = scenario.quadratic_optimum();
    const Rows x = state_of(*scenario.after(40000), 8);
    EXPECT_NEAR((x.rowwise() - optimum.transpose()).norm() / (std::sqrt(8.0) * optimum.norm()),
                expected, 6e-5)
        << eta;
  }
}

class EveryAlgorithmThatNeedsConvexity : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryAlgorithmThatNeedsConvexity,
                         algorithms([](const AlgorithmEntry& entry) { return entry.convexity; }),
                         name_of);

TEST_P(EveryAlgorithmThatNeedsConvexity, RefusesAnObjectiveWithoutItAndNamesAnAlternative) {
  for (const double step_size : {0.0, 0.5}) {
    const Settings settings = settings_of(GetParam().name, step_size);
    const MixingMatrix matrix = make_mixing_matrix("metropolis", graph_of("ring", 4));
    const std::vector<NodeRecord> records(4, propose(settings, matrix, {1, 0, 1, 0}));
    try {
      agree(settings, matrix, records);
      FAIL() << "accepted";
    } catch (const SettingsError& error) {
      const std::string text = error.what();
      EXPECT_NE(text.find("shared.algorithm.kind"), std::string::npos) << text;
      EXPECT_NE(text.find("strong convexity"), std::string::npos) << text;
      EXPECT_NE(text.find(GetParam().needs == GraphNeed::symmetric_static ? "exact_diffusion"
                                                                          : "gradient_tracking"),
                std::string::npos)
          << text;
    }
  }
}

// Counts the gradients that objectives compute.
int gradients_computed = 0;
int count_gradient(starling_objective* objective, const void* x, void* gradient, double* value) {
  ++gradients_computed;
  return find_objective("reference_quadratic")->vtable->gradient(objective, x, gradient, value);
}

TEST_P(EveryAlgorithm, ComputesTheDeclaredNumberOfGradients) {
  starling_objective_vtable counted = *find_objective("reference_quadratic")->vtable;
  counted.gradient = count_gradient;
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("ring", 4), kQuadratic, {},
                            nullptr, &counted);
  int computed[2];
  for (const std::uint64_t steps : {2, 3}) {
    gradients_computed = 0;
    scenario.after(steps);
    computed[steps - 2] = gradients_computed;
  }
  const int per_step = (computed[1] - computed[0]) / 4;
  if (GetParam().gradients == 0)
    EXPECT_GT(per_step, 2);
  else
    EXPECT_EQ(per_step, GetParam().needs_inputs ? 0 : GetParam().gradients);
}

TEST(StepSize, MustBeGivenForAnObjectiveWithoutSmoothness) {
  const MixingMatrix matrix = make_mixing_matrix("metropolis", graph_of("ring", 4));
  for (const double smoothness : {0.0, std::numeric_limits<double>::infinity(), std::nan("")}) {
    Settings settings = settings_of("exact_diffusion");
    const std::vector<NodeRecord> records(
        4, propose(settings, matrix, {smoothness, 0, smoothness, 0}));
    EXPECT_THROW(agree(settings, matrix, records), SettingsError) << smoothness;
    settings.algorithm.step_size = 0.25;
    EXPECT_EQ(agree(settings, matrix, records).step_size, 0.25);
  }
}

}  // namespace
}  // namespace starling::tests::algorithms_test
