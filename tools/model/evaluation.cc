#include "tools/model/evaluation.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "consensus/studies/objectives/concordance.h"
#include "node/cli/error.h"

namespace starling::tools {

namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMostShown = 20, kMostCounted = 1000;  // classes in a confusion matrix

// R2 = 1 - (sum of squared errors) / (sum of squared distances of the labels to their mean)
Json evaluate_numbers(Predictions& predictions, const Dataset& rows, RowLoss loss) {
  const bool counts = loss.has_log_link();
  const auto m = static_cast<double>(rows.rows());
  double mean = 0, errors = 0, spread = 0, deviance = 0;
  for (const double label : rows.label) mean += label / m;
  for (std::uint64_t row = 0; row < rows.rows(); ++row) {
    const double label = rows.label[row], expected = predictions.next_row()[0],
                 off = expected - label;
    if (double z = std::log(expected); counts)
      deviance += 2 * loss_derivatives(loss, label, 1, &z, nullptr, 1).value();
    errors += off * off;
    spread += (label - mean) * (label - mean);
  }
  Json result{{"rows", rows.rows()},
              {"r2", spread > 0 ? Json(1 - errors / spread) : Json(nullptr)},
              {"rmse", std::sqrt(errors / m)}};
  if (counts) result["deviance"] = deviance;
  return result;
}

Json finite_or_nothing(double value) { return std::isfinite(value) ? Json(value) : Json(nullptr); }

// Adds KEY, and its 95 % interval as KEY_lower and KEY_upper.
void add_share(Json& result, const std::string& key, const RankedPairs& pairs) {
  constexpr double kQuantile = 1.959963984540054;
  result[key] = finite_or_nothing(pairs.share());
  for (const auto& [end, sign] : {std::pair("_lower", -1), std::pair("_upper", 1)})
    result[key + end] =
        finite_or_nothing(std::clamp(pairs.share() + sign * kQuantile * pairs.error(), 0.0, 1.0));
}

void print_interval(const Json& result, const std::string& key) {
  if (const Json& lower = result[key + "_lower"]; !lower.is_null())
    std::printf("95 %% interval      %.4g to %.4g\n", lower.get<double>(),
                result[key + "_upper"].get<double>());
}

// The file is one site.
Json evaluate_times(Predictions& predictions, const Dataset& rows) {
  std::vector<double> scores;
  std::uint64_t events = 0;
  for (std::uint64_t row = 0; row < rows.rows(); ++row) {
    scores.push_back(predictions.next_row()[0]);
    events += rows.label[row] == 1;
  }
  const starling_data view = rows.view();
  const DataRows times(&view, "cox");
  Json result{{"rows", rows.rows()}, {"events", events}};
  add_share(result, "concordance", concordance(times, RiskSets(times), scores));
  return result;
}

// log loss = mean of -log(probability of the true class), if the model has probabilities.
Json evaluate_classes(Predictions& predictions, const Dataset& rows, const Model& model) {
  const std::size_t classes = model.classes.size();
  const bool has_loss = predictions.predictor().has_probabilities();
  std::vector<std::vector<std::uint64_t>> counts;
  if (classes <= kMostCounted) counts.assign(classes, std::vector<std::uint64_t>(classes, 0));
  std::uint64_t correct = 0, cases = 0;
  double loss = 0;
  std::vector<double> odds;  // they still differ where probabilities round to 1
  for (std::uint64_t row = 0; row < rows.rows(); ++row) {
    const auto chances = predictions.next_row();
    const std::size_t predicted = most_probable(chances);
    const auto count = [&](std::size_t label, double times) {
      const auto whole = static_cast<std::uint64_t>(std::llround(times));
      cases += whole;
      if (predicted == label) correct += whole;
      if (!counts.empty()) counts[label][predicted] += whole;
      loss -= times * std::log(std::max(chances[label], 1e-300));
    };
    if (classes == 2) odds.push_back(chances[1] / chances[0]);
    if (rows.trials.empty()) {
      count(static_cast<std::size_t>(rows.label[row]), 1.0);
    } else {
      count(0, (1 - rows.label[row]) * rows.trials[row]);
      count(1, rows.label[row] * rows.trials[row]);
    }
  }
  const auto m = static_cast<double>(cases);
  Json result{{"rows", rows.rows()},
              {"accuracy", static_cast<double>(correct) / m},
              {"log_loss", has_loss ? Json(loss / m) : Json(nullptr)}};
  const starling_data view = rows.view();
  add_share(result, "auc",
            area_under_curve(odds, view.label, view.trials, view.cluster,
                             view.cluster ? nullptr : view.trials));
  result["classes"] = model.classes;
  result["confusion"] = counts.empty() ? Json(nullptr) : Json(counts);
  return result;
}

void print_confusion(const Json& result) {
  const std::size_t classes = result["classes"].size();
  if (classes > kMostShown) {
    std::printf("confusion matrix   %zu classes: use --json\n", classes);
    return;
  }
  std::size_t width = 8;
  for (const Json& name : result["classes"])
    width = std::clamp(name.get_ref<const std::string&>().size(), width, std::size_t{24});
  const auto cell = [&](const std::string& text) {
    std::printf("  %*s", static_cast<int>(width), printable(text).substr(0, width).c_str());
  };
  std::puts("confusion matrix   one line for each true class, one column for each prediction");
  cell("");
  for (const Json& name : result["classes"]) cell(name);
  std::puts("");
  for (std::size_t c = 0; c < classes; ++c) {
    cell(result["classes"][c]);
    for (const Json& count : result["confusion"][c]) cell(count.dump());
    std::puts("");
  }
}

}  // namespace

void print_evaluation(Predictions& predictions, const Dataset& rows, const Model& model,
                      bool json) {
  const Json result =
      model.objective == "cox" ? evaluate_times(predictions, rows)
      : predictions.predictor().classifies()
          ? evaluate_classes(predictions, rows, model)
          : evaluate_numbers(predictions, rows,
                             loss_of(*find_objective(model.objective), model.settings.c_str()));
  if (json) {
    std::puts(result.dump(2).c_str());
    return;
  }
  std::printf("rows               %s\n", result["rows"].dump().c_str());
  if (result.contains("concordance")) {
    std::printf("events             %s\n", result["events"].dump().c_str());
    std::printf("concordance        %s\n", result["concordance"].dump().c_str());
    print_interval(result, "concordance");
    return;
  }
  if (!predictions.predictor().classifies()) {
    std::printf("R2                 %s\n", result["r2"].dump().c_str());
    std::printf("RMSE               %s\n", result["rmse"].dump().c_str());
    if (result.contains("deviance"))
      std::printf("deviance           %s\n", result["deviance"].dump().c_str());
    return;
  }
  std::printf("accuracy           %.2f %%\n", 100 * result["accuracy"].get<double>());
  if (const Json& loss = result["log_loss"]; !loss.is_null())
    std::printf("log loss           %.6g\n", loss.get<double>());
  if (const Json& auc = result["auc"]; !auc.is_null())
    std::printf("AUC                %.6g\n", auc.get<double>());
  print_interval(result, "auc");
  print_confusion(result);
}

}  // namespace starling::tools
