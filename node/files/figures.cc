#include "node/files/figures.h"

#include <cmath>
#include <nlohmann/json.hpp>

namespace starling::files {

nlohmann::ordered_json json_of(const TestFigures& figures) {
  nlohmann::ordered_json json{{"rows", std::llround(figures.rows)}, {"loss", figures.loss}};
  if (figures.classes.empty()) {
    json.update({{"rmse", figures.rmse}, {"mae", figures.mae}, {"r2", figures.r2}});
    if (!std::isnan(figures.d2)) json["d2"] = figures.d2;
    return json;
  }
  json["accuracy"] = figures.accuracy;
  if (figures.classes.size() == 2) json["auc"] = figures.auc;
  for (std::size_t c = 0; c < figures.recall.size(); ++c)
    json["recall"][figures.classes[c]] = figures.recall[c];
  return json;
}

nlohmann::ordered_json json_of(const PenaltyPath& path) {
  nlohmann::ordered_json json{{"l1", path.best().l1}, {"l2", path.best().l2}};
  for (const auto& [l1, l2, loss, error] : path.points)
    json["path"].push_back({{"l1", l1}, {"l2", l2}, {"loss", loss}, {"error", error}});
  return json;
}

}  // namespace starling::files
