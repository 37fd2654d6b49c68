#include "node/data/experiment/trained_model.h"

#include <gtest/gtest.h>

#include "node/cli/error.h"
#include "tests/node/temporary_folder.h"

namespace starling::tests::trained_model_test {
namespace {

using Values = std::vector<double>;
using Names = std::vector<std::string>;

// A run over scaled rows, with the last column for the intercept.
struct Training {
  Config config;
  Experiment experiment;
  LocalObjective local;

  Training(const std::string& kind, const Names& columns, const Names& classes) {
    config.shared.objective.kind = kind;
    config.shared.objective.config = R"({"kind": ")" + kind + R"("})";
    experiment.objective = find_objective(kind);
    Dataset& data = experiment.data;
    data.columns = columns.size() + 1;
    data.column_names = columns;
    data.classes = classes.size();
    data.class_names = classes;
    data.intercept = true;
    for (std::size_t j = 0; j < columns.size(); ++j) {
      data.mean.push_back(10.0 * static_cast<double>(j + 1));
      data.deviation.push_back(0.5 / static_cast<double>(j + 1));
    }
  }
  Model model(const Values& x) { return trained_model(config, experiment, local, x); }
  Values start(const Model& model, Values x) {
    start_from(model, config, experiment.data, x);
    return x;
  }
};

std::string complaint(const std::function<void()>& call) {
  try {
    call();
  } catch (const std::exception& error) {
    return error.what();
  }
  return "accepted";
}

void expect_near(const Values& a, const Values& b) {
  ASSERT_EQ(a.size(), b.size());
  for (std::size_t k = 0; k < a.size(); ++k) EXPECT_NEAR(a[k], b[k], 1e-12) << k;
}

TEST(TrainedModel, CoefficientsOfALinearModelApplyToRowsAsTheyAreInTheFile) {
  Training run("least_squares", {"age", "weight"}, {});
  // 2 (a - 10) / 0.5 - 3 (b - 20) / 0.25 + 7 = 4 a - 12 b + 207
  const Model model = run.model({2, -3, 7});
  EXPECT_EQ(model.tensor("coefficients").values, (Values{4, -12}));
  EXPECT_EQ(model.tensor("intercept").values, (Values{207}));
  EXPECT_EQ(model.columns, (Names{"age", "weight"}));
}

TEST(TrainedModel, ScalingNeedsAnInterceptAlsoWhereTheRunHasNone) {
  Training run("logistic", {"age", "weight"}, {"no", "yes"});
  run.experiment.data.intercept = false;
  run.experiment.data.columns = 2;
  EXPECT_EQ(run.model({2, -3}).tensor("intercept").values, (Values{200}));
}

TEST(TrainedModel, SoftmaxHasOneRowPerClassAndInterceptsWithMeanZero) {
  Training run("softmax", {"age"}, {"a", "b", "c"});
  // (a - 10) / 0.5 times 1, 2, 3, plus 5, 25, 45: 2 a - 15, 4 a - 15, 6 a - 15
  const Model model = run.model({1, 2, 3, 5, 25, 45});
  EXPECT_EQ(model.tensor("coefficients").shape, (std::vector<std::uint64_t>{3, 1}));
  EXPECT_EQ(model.tensor("coefficients").values, (Values{2, 4, 6}));
  EXPECT_EQ(model.tensor("intercept").values, (Values{0, 0, 0}));
}

TEST(TrainedModel, ARunStartsWhereTheModelEndedAlsoWithOtherOrders) {
  Training before("softmax", {"age", "weight"}, {"a", "b"});
  const Values x = {1, 2, 3, 4, 5, -5};
  expect_near(before.start(before.model(x), Values(6, 9.0)), x);

  Training after("softmax", {"weight", "age"}, {"b", "c", "a"});
  after.experiment.data.mean = {20, 10};
  after.experiment.data.deviation = {0.25, 0.5};
  expect_near(after.start(before.model(x), Values(9, 9.0)), {4, 0, 3, 2, 0, 1, -5, 0, 5});

  Training swapped("logistic", {"age"}, {"yes", "no"}),
      straight("logistic", {"age"}, {"no", "yes"});
  expect_near(swapped.start(straight.model({3, -4}), {0, 0}), {-3, 4});
}

TEST(TrainedModel, AnMlpKeepsItsOutputsWhenTheScalingChanges) {
  Training before("mlp", {"age", "weight"}, {"a", "b"}),
      after("mlp", {"age", "weight"}, {"a", "b"});
  for (Training* run : {&before, &after}) {
    run->config.shared.objective.config = R"({"hidden": "1"})";
    run->experiment.data.intercept = false;
    run->experiment.data.columns = 2;
  }
  after.experiment.data.mean = {0, 0};
  after.experiment.data.deviation = {1, 1};
  // x: weights 2, -3 and bias 7 of the hidden unit; then the outputs.
  const Model model = before.model({2, -3, 7, 1, 2, 3, 4});
  EXPECT_EQ(model.tensor("layers.0.weight").values, (Values{2, -3}));
  EXPECT_EQ(model.tensor("layers.1.weight").shape, (std::vector<std::uint64_t>{2, 1}));
  EXPECT_EQ(model.tensor("training.mean").values, (Values{10, 20}));
  expect_near(after.start(model, Values(7, 0.0)), {4, -12, 207, 1, 2, 3, 4});
}

TEST(TrainedModel, AStartFromAnotherKindOfModelIsRefused) {
  Training run("logistic", {"age"}, {"no", "yes"});
  run.config.shared.objective.start = "m";
  const auto refusal = [&](Training other, std::size_t values) {
    const Model model = other.model(Values(values, 1.0));
    return complaint([&] { run.start(model, {0, 0}); });
  };
  EXPECT_EQ(refusal(Training("least_squares", {"age"}, {}), 2),
            "shared.objective.start = \"m\": it is a model of least_squares, but this run trains "
            "logistic");
  EXPECT_EQ(refusal(Training("logistic", {"weight"}, {"no", "yes"}), 2),
            "shared.objective.start = \"m\": it has none of the columns of the data, such as "
            "\"age\"");
  EXPECT_EQ(refusal(Training("logistic", {"age", "weight"}, {"no", "yes"}), 3), "accepted");
  EXPECT_EQ(refusal(Training("logistic", {"age"}, {"no", "maybe"}), 2),
            "shared.objective.start = \"m\": it has the classes [\"no\",\"maybe\"], but the data "
            "have [\"no\",\"yes\"]");
}

class ModelFile : public testing::Test {
 protected:
  std::string refusal(const Model& model) {
    const double x[] = {0};
    write_model(file_, model, TensorView::of("x", std::span<const double>(x)));
    return complaint([&] { load_model(file_); });
  }
  const TemporaryFolder folder_;
  const std::string file_ = folder_.file("m");
};

TEST_F(ModelFile, ReturnsWhatWasWritten) {
  Model model = Training("softmax", {"Größe, \"cm\"", "b"}, {"1", "2", "x"}).model(Values(9, 0.1));
  model.label = "species";
  model.rows = 150;
  model.objective_value = 0.1;
  EXPECT_EQ(refusal(model), "accepted");
  const Model read = load_model(file_);
  EXPECT_EQ(read.columns, model.columns);
  EXPECT_EQ(read.classes, model.classes);
  EXPECT_EQ(read.label, "species");
  EXPECT_EQ(read.rows, 150u);
  EXPECT_EQ(read.objective_value, 0.1);
  EXPECT_EQ(read.gradient_bound, -1);
  EXPECT_EQ(read.tensor("coefficients").values, model.tensor("coefficients").values);
}

TEST_F(ModelFile, RefusesFilesThatItCannotApply) {
  const double x[] = {0};
  const TensorView view = TensorView::of("x", std::span<const double>(x));
  write_safetensors(file_, {}, std::span(&view, 1));
  EXPECT_EQ(complaint([&] { load_model(file_); }),
            file_ +
                " is not a usable model: it does not say how to apply it: expected a "
                "model.safetensors that this version of Starling wrote");
  write_safetensors(file_, {{"starling_model", "3"}}, std::span(&view, 1));
  EXPECT_EQ(complaint([&] { load_model(file_); }),
            file_ +
                " is not a usable model: its format has version 3, but this program reads up "
                "to 2; use a newer Starling");

  const Model good = Training("softmax", {"a", "b"}, {"1", "2", "x"}).model(Values(9, 0.1));
  Model model = good;
  model.classes.pop_back();
  EXPECT_EQ(refusal(model), file_ +
                                " is not a usable model: expected a tensor coefficients of "
                                "shape [2,2]");
  model = good;
  model.columns.pop_back();
  EXPECT_EQ(refusal(model), file_ + " is not a usable model: it has 2 columns, but 1 names");
  model = good;
  model.tensors[0].values[0] = std::numeric_limits<double>::quiet_NaN();
  EXPECT_EQ(refusal(model), file_ +
                                " is not a usable model: tensor \"coefficients\" has a value "
                                "that is not finite");
  model = good;
  model.objective = "magic";
  EXPECT_EQ(refusal(model), file_ + " is not a usable model: this version does not know magic");
}

}  // namespace
}  // namespace starling::tests::trained_model_test
