#include <gtest/gtest.h>
#include <cmath>
#include <map>

#include "consensus/descent/cholesky.h"
#include "consensus/objectives/linear_derivatives.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::fits_test {

namespace {

class EverySumMethod : public ::testing::TestWithParam<AlgorithmEntry> {};
std::vector<AlgorithmEntry> sum_methods() {
  std::vector<AlgorithmEntry> found;
  std::ranges::copy_if(all_algorithms(), std::back_inserter(found), &AlgorithmEntry::uses_sums);
  return found;
}
INSTANTIATE_TEST_SUITE_P(Registry, EverySumMethod, ::testing::ValuesIn(sum_methods()),
                         [](const auto& entry) { return std::string(entry.param.name); });

template <class Real>
Column common_model(Lockstep<Real>& executor, NodeId nodes) {
  for (NodeId i = 0; i < nodes; ++i) {
    EXPECT_TRUE(executor.model(i) == executor.model(0)) << "node " << i;
    EXPECT_EQ(executor.runner(i).status(), executor.runner(0).status());
    EXPECT_EQ(executor.runner(i).progress().step, executor.runner(0).progress().step);
  }
  return executor.model(0).template cast<double>();
}

TEST_P(EverySumMethod, ReachesTheWeightedOptimumWithEqualBits) {
  for (const auto& [name, graph] : spread_of_graphs()) {
    SCOPED_TRACE(name);
    const NodeId n = graph.nodes();
    Scenario<double> wide(settings_of(GetParam().name), graph, kQuadratic, uneven_samples(n));
    Scenario<float> narrow(settings_of(GetParam().name), graph, kQuadratic, uneven_samples(n));
    const Column optimum = wide.quadratic_optimum();
    const auto by_itself = wide.after(200);
    const auto in_float = narrow.after(200);
    EXPECT_EQ(by_itself->runner(0).status(), RunStatus::converged);
    EXPECT_EQ(in_float->runner(0).status(), RunStatus::converged);
    EXPECT_LT((common_model(*by_itself, n) - optimum).norm(), 1e-6);
    EXPECT_LT((common_model(*in_float, n) - optimum).norm(), 1e-4);
    wide.parameters.fit.stop.gradient_norm = 1e-13;
    EXPECT_LT((common_model(*wide.after(200), n) - optimum).norm(), 1e-11);
  }
}

TEST_P(EverySumMethod, ReportsTheGradientOfItsModelAndCountsEveryExchange) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("ring", 8), kLogistic);
  for (const std::uint64_t steps : {0, 1, 3}) {
    const auto executor = scenario.after(steps);
    EXPECT_EQ(executor->runner(0).status(), RunStatus::stopped);
    EXPECT_NEAR(executor->runner(5).progress().gradient_bound,
                mean_gradient(scenario, state_of(*executor, 8)).norm(), 1e-14);
    EXPECT_GT(executor->context(0).fit().sums, steps);
    EXPECT_EQ(executor->context(0).gossip_steps().algorithm, 4 * executor->context(0).fit().sums);
    EXPECT_EQ(executor->costs(0).frames.algorithm,
              2 * executor->context(0).gossip_steps().algorithm);
  }
  scenario.settings.stop.to_optimum = true;
  EXPECT_TRUE(scenario.after(1)->runner(0).progress().is_confirmed) << "the check goes on";
}

TEST_P(EverySumMethod, StopsAllNodesOneStepAfterARequest) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("path", 9), kLogistic);
  const auto executor = scenario.start();
  executor->runner(8).request(Piggyback::kStop);
  EXPECT_EQ(executor->run(), RunStatus::stopped);
  common_model(*executor, 9);
  EXPECT_EQ(executor->runner(0).progress().step, 1u);
}

TEST_P(EverySumMethod, BeginsAtTheMeanOfDifferentModels) {
  Scenario<double> scenario(settings_of(GetParam().name), graph_of("ring", 4), kLogistic);
  scenario.settings.stop.steps = 0;
  const auto executor = scenario.start();
  executor->context(2).state("x").setConstant(2);
  executor->run();
  EXPECT_EQ(common_model(*executor, 4), Column::Constant(8, 0.5));
}

TEST_P(EverySumMethod, GivesTheSameBitsOnEveryGraphAndAfterASwitch) {
  Scenario<double> ring(settings_of(GetParam().name), graph_of("ring", 9), kLogistic);
  Scenario<double> star(settings_of(GetParam().name, 0, "relay"), graph_of("star", 9), kLogistic);
  const auto switching = ring.start();
  switching->plan_switches({std::make_shared<PlannedSwitch>(
      PlannedSwitch{1, 2, "star", star.parameters, star.settings})});
  EXPECT_EQ(switching->run(), RunStatus::converged);
  EXPECT_EQ(switching->runner(4).mixing().route, "relay");
  EXPECT_EQ(common_model(*switching, 9), common_model(*ring.after(200), 9));
  EXPECT_EQ(common_model(*switching, 9), common_model(*star.after(200), 9));
}

// The resumed run names the other method, as if auto now chose that one.
template <class Real>
void expect_exact_resume(std::string_view method, double l1) {
  Settings settings = settings_of(method);
  settings.objective.l1 = l1;
  Scenario<Real> scenario(settings, graph_of("ring", 5), R"({"kind":"logistic"})");
  const auto whole = scenario.start();
  std::map<std::uint64_t, std::vector<Snapshot>> kept;
  for (NodeId i = 0; i < 5; ++i)
    whole->runner(i).keep_snapshots(1, [&](const Snapshot& s) { kept[s.step].push_back(s); });
  ASSERT_EQ(whole->run(), RunStatus::converged);
  EXPECT_GE(kept.size(), 2u);
  for (auto& [step, snapshots] : kept) {
    const auto again = scenario.start(find_algorithm(method == "newton" ? "lbfgs" : "newton"));
    for (NodeId i = 0; i < 5; ++i) again->runner(i).resume(std::move(snapshots[i]));
    EXPECT_EQ(again->run(), RunStatus::converged);
    EXPECT_EQ(common_model(*again, 5), common_model(*whole, 5)) << "from step " << step;
    EXPECT_EQ(again->context(0).fit().sums, whole->context(0).fit().sums);
    EXPECT_EQ(again->runner(0).algorithm().kind, method);
  }
}

TEST_P(EverySumMethod, ResumesFromEveryStepToTheSameBits) {
  for (const double l1 : {0.0, 0.01}) {
    expect_exact_resume<double>(GetParam().name, l1);
    expect_exact_resume<float>(GetParam().name, l1);
  }
}

// A function of one variable on every coordinate, behind the interface of a plugin.
struct Curve {
  double value, slope, curvature;
};
Curve (*curve)(double) = nullptr;

std::pair<Fit, Column> fit_curve(std::string_view method, double start, Curve (*function)(double)) {
  curve = function;
  starling_objective_vtable table = *find_objective("reference_quadratic")->vtable;
  table.derivatives = nullptr;
  table.gradient = [](starling_objective*, const void* x, void* gradient, double* value) {
    *value = 0;
    for (int k = 0; k < 2; ++k) {
      const Curve at = curve(static_cast<const double*>(x)[k]);
      *value += at.value;
      static_cast<double*>(gradient)[k] = at.slope;
    }
    return 0;
  };
  table.hessian = [](starling_objective*, const void* x, double* hessian) {
    for (int k = 0; k < 2; ++k) hessian[3 * k] = curve(static_cast<const double*>(x)[k]).curvature;
    return 0;
  };
  Scenario<double> scenario(settings_of(method), graph_of("path", 3),
                            R"({"kind":"reference_quadratic","dimension":2})", {}, nullptr, &table);
  for (auto& objective : scenario.objectives) objective->start_at({start, 1.3 * start});
  const auto executor = scenario.after(300);
  return {executor->context(0).fit(), common_model(*executor, 3)};
}

TEST_P(EverySumMethod, FindsTheMinimumWhereAFullStepFails) {
  const struct {
    const char* name;
    double start, optimum;
    Curve (*function)(double);
  } cases[] = {
      {"not finite below 0", 30, 1,
       [](double x) {
         return Curve{x - std::log(x), 1 - 1 / x, 1 / (x * x)};
       }},
      {"concave at the start", 0.1, 1,
       [](double x) {
         return Curve{x * x * (x * x - 2), 4 * x * (x * x - 1), 12 * x * x - 4};
       }},
      {"straight at the start", 50, 0,
       [](double x) {
         return std::abs(x) < 1 ? Curve{x * x / 2, x, 1}
                                : Curve{std::abs(x) - 0.5, std::copysign(1, x), 0};
       }},
      {"huge at the start", 40, 0,
       [](double x) {
         return Curve{std::cosh(x), std::sinh(x), std::cosh(x)};
       }},
      {"large constant", 2, 0,
       [](double x) {
         return Curve{1e12 + std::cosh(x), std::sinh(x), std::cosh(x)};
       }},
      {"tiny", 2, 0,
       [](double x) {
         return Curve{1e-40 * std::cosh(x), 1e-40 * std::sinh(x), 1e-40 * std::cosh(x)};
       }},
      {"no curvature at the minimum", 3, 0,
       [](double x) {
         return Curve{x * x * x * x, 4 * x * x * x, 12 * x * x};
       }},
      {"begins at the minimum", 1e-17, 0,
       [](double x) {
         return Curve{std::cosh(x), std::sinh(x), std::cosh(x)};
       }},
  };
  for (const auto& [name, start, optimum, function] : cases) {
    const auto [fit, x] = fit_curve(GetParam().name, start, function);
    EXPECT_EQ(fit.verdict, Fit::Verdict::converged) << name << ": " << fit.note;
    EXPECT_LT((x.array().abs() - optimum).abs().maxCoeff(), 1e-6) << name;
  }
}

TEST_P(EverySumMethod, ClaimsNoOptimumWhereThereIsNone) {
  const auto wrong = fit_curve(GetParam().name, 1, [](double x) {
                       return Curve{x * x, -2 * x, 2};
                     }).first;
  EXPECT_EQ(wrong.verdict, Fit::Verdict::failed);
  EXPECT_NE(wrong.note.find("the gradient must belong"), std::string::npos);
  const auto outside = fit_curve(GetParam().name, -1, [](double x) {
                         return Curve{std::log(x), 1, 1};
                       }).first;
  EXPECT_EQ(outside.verdict, Fit::Verdict::failed);
  EXPECT_NE(outside.note.find("not finite at the start"), std::string::npos);
  EXPECT_NE(fit_curve(GetParam().name, 1,
                      [](double x) {
                        return Curve{x, 1, 0};
                      })
                .first.verdict,
            Fit::Verdict::converged);
}

// Against gradient(), which has other code, and against its differences.
TEST(LinearDerivatives, AreThoseOfTheGradient) {
  for (const auto& [kind, classes] :
       {std::pair("least_squares", 0), {"logistic", 2}, {"softmax", 3}})
    for (const int layout : {0, 1, 2}) {  // dense, sparse, mostly zeros
      SCOPED_TRACE(kind + std::to_string(layout));
      SampleRows rows = sample_rows(803, 13, static_cast<std::uint64_t>(classes), layout > 0, 4);
      if (layout == 2) rows.columns = 21;
      rows.penalty.assign(rows.columns, 2);
      rows.penalty[3] = 0;
      const starling_data data = rows.view();
      Objective f(*find_objective(kind)->vtable, {STARLING_OBJECTIVE_ABI, 0, 1, STARLING_FLOAT64,
                                                  R"({"l2":0.1})", &data, R"({"threads":3})"});
      const auto d = static_cast<Eigen::Index>(f.dimension());
      const Column x = Column::LinSpaced(d, -7, 20).array().sin() / 2;
      const auto gradient_at = [&](const Column& at) {
        Column g(d);
        f.gradient(at.data(), g.data());
        return g;
      };
      Rows expected(d, d), found(d, d), basis = Rows::Identity(d, d);
      for (Eigen::Index k = 0; k < d; ++k)
        expected.row(k) = (gradient_at(x + 1e-5 * Column::Unit(d, k)) -
                           gradient_at(x - 1e-5 * Column::Unit(d, k))) /
                          2e-5;
      for (const bool in_basis : {false, true}) {
        const Eigen::Index outputs = classes == 3 ? 3 : 1, columns = d / outputs;
        const Rows of_columns =
            Rows::Identity(columns, columns).rowwise() + x.head(columns).transpose();
        for (Eigen::Index c = 0; in_basis && c < outputs; ++c)
          basis(Eigen::seqN(c, columns, outputs), Eigen::seqN(c, columns, outputs)) = of_columns;
        double value = 0;
        Column g(d);
        f.derivatives<double>(
            {x.data(), in_basis ? of_columns.data() : nullptr, &value, g.data(), found.data()});
        EXPECT_NEAR(value, f.gradient<double>(x.data(), nullptr), 1e-13);
        EXPECT_LT((g - basis.transpose() * gradient_at(x)).norm(), 1e-13);
        found -= basis.transpose() * expected * basis;
        EXPECT_LT(Rows(found.triangularView<Eigen::Lower>()).norm(), 1e-7);
      }
    }
}

TEST(GramKernel, HasTheBitsOfThePlainLoopOnEveryInstructionSet) {
  for (const std::size_t d : {1, 7, 8, 9, 30, 256, 531}) {
    const std::vector<double> a = random_point(11 * d, 2), weights = random_point(11, 1);
    for (const RowBlockKernels& kernels : row_block_kernels()) {
      std::vector<double> scratch(11 * kGramScratch), h(d * gram_stride(d));
      kernels.gram(a.data(), 11, d, weights.data(), scratch.data(), h.data());
      for (std::size_t j = 0; j < d; ++j)
        for (std::size_t k = 0; k <= j; ++k) {
          double sum = 0;
          for (std::size_t r = 0; r < 11; ++r) sum += a[r * d + j] * (weights[r] * a[r * d + k]);
          ASSERT_EQ(h[j * gram_stride(d) + k], sum) << kernels.name << " " << d;
        }
    }
  }
}

TEST(PivotedCholesky, FindsRankSolutionAndNullSpace) {
  for (const Eigen::Index rank : {0, 1, 9, 12}) {
    const std::vector<double> values = random_point(144, 3);
    const DenseMatrix root = Eigen::Map<const DenseMatrix>(values.data(), 12, rank),
                      a = root * root.transpose();
    Column packed(packed_size(12));
    for (Eigen::Index i = 0; i < 12; ++i)
      packed.segment(packed_size(i), i + 1) = a.col(i).head(i + 1);
    const PivotedCholesky factor(packed, 12, 0, 1e-10);
    const Column b = a * Column::Ones(12);
    EXPECT_EQ(factor.rank(), rank);
    EXPECT_LT((a * factor.solve(b).x - b).norm(), 1e-12);
    EXPECT_EQ(std::ssize(factor.null_space()), 12 - rank);
    for (const Column& v : factor.null_space()) {
      EXPECT_LT((a * v).norm(), 1e-12 * v.norm());
      EXPECT_GT(factor.solve(v).residual, 0.5);
    }
  }
}

}  // namespace

}  // namespace starling::tests::fits_test
