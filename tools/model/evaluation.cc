#include "tools/model/evaluation.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "node/cli/error.h"

namespace starling::tools {

namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMostShown = 20, kMostCounted = 1000;  // classes in a confusion matrix

// R2 = 1 - (sum of squared errors) / (sum of squared distances of the labels to their mean)
Json evaluate_numbers(Predictor& predictor, const Dataset& rows, bool counts) {
  const auto m = static_cast<double>(rows.rows());
  double mean = 0, errors = 0, spread = 0, deviance = 0;
  for (const double label : rows.label) mean += label / m;
  for (std::uint64_t row = 0; row < rows.rows(); ++row) {
    const double label = rows.label[row], expected = predictor.predict(rows, row)[0],
                 off = expected - label;
    if (counts) deviance += 2 * (off + (label > 0 ? label * std::log(label / expected) : 0));
    errors += off * off;
    spread += (label - mean) * (label - mean);
  }
  Json result{{"rows", rows.rows()},
              {"r2", spread > 0 ? Json(1 - errors / spread) : Json(nullptr)},
              {"rmse", std::sqrt(errors / m)}};
  if (counts) result["deviance"] = deviance;
  return result;
}

// The share of all pairs of an event and another row in which the event has the higher score. A tie
// counts half.
Json area_under_curve(const std::vector<double>& events, std::vector<double> others) {
  if (events.empty() || others.empty()) return nullptr;
  std::ranges::sort(others);
  double wins = 0;
  for (const double score : events) {
    const auto [first, last] = std::equal_range(others.begin(), others.end(), score);
    wins += static_cast<double>(first - others.begin()) + static_cast<double>(last - first) / 2;
  }
  return wins / static_cast<double>(events.size()) / static_cast<double>(others.size());
}

// log loss = mean of -log(probability of the true class). A network with loss = "mse" has no
// probabilities.
Json evaluate_classes(Predictor& predictor, const Dataset& rows, const Model& model) {
  const std::size_t classes = model.classes.size();
  const bool squared = Json::parse(model.settings).value("loss", "") == "mse";
  std::vector<std::vector<std::uint64_t>> counts;
  if (classes <= kMostCounted) counts.assign(classes, std::vector<std::uint64_t>(classes, 0));
  std::uint64_t correct = 0;
  double loss = 0;
  std::vector<double> events, others;  // odds, which still differ where probabilities round to 1
  for (std::uint64_t row = 0; row < rows.rows(); ++row) {
    const auto label = static_cast<std::size_t>(rows.label[row]);
    const auto& chances = predictor.predict(rows, row);
    const std::size_t predicted = most_probable(chances);
    if (classes == 2) (label == 1 ? events : others).push_back(chances[1] / chances[0]);
    correct += predicted == label;
    if (!counts.empty()) ++counts[label][predicted];
    loss -= std::log(std::max(chances[label], 1e-300));
  }
  const auto m = static_cast<double>(rows.rows());
  return {{"rows", rows.rows()},
          {"accuracy", static_cast<double>(correct) / m},
          {"log_loss", squared ? Json(nullptr) : Json(loss / m)},
          {"auc", area_under_curve(events, std::move(others))},
          {"classes", model.classes},
          {"confusion", counts.empty() ? Json(nullptr) : Json(counts)}};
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

void print_evaluation(Predictor& predictor, const Dataset& rows, const Model& model, bool json) {
  const Json result = predictor.classifies()
                          ? evaluate_classes(predictor, rows, model)
                          : evaluate_numbers(predictor, rows, model.objective == "poisson");
  if (json) {
    std::puts(result.dump(2).c_str());
    return;
  }
  std::printf("rows               %s\n", result["rows"].dump().c_str());
  if (!predictor.classifies()) {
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
  print_confusion(result);
}

}  // namespace starling::tools
