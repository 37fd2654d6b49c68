#include "node/files/checkpoint_record.h"

#include <nlohmann/json.hpp>

#include "node/cli/error.h"

namespace starling::files {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(StoredTuning, graph, weights, acceleration, gap_2, lambda_n,
                                   mixing_steps, step_size)

namespace {

// JSON has only UTF-8, but a value from the command line may have any bytes.
nlohmann::json text_or_bytes(const std::string& text) {
  using Handler = nlohmann::json::error_handler_t;
  nlohmann::json json = text;
  if (json.dump(-1, ' ', false, Handler::ignore) != json.dump(-1, ' ', false, Handler::replace))
    json = std::vector<char>(text.begin(), text.end());
  return json;
}

std::string text_or_bytes_in(const nlohmann::json& json) {
  if (json.is_string()) return json.get<std::string>();
  const auto bytes = json.get<std::vector<char>>();
  return {bytes.begin(), bytes.end()};
}

}  // namespace

std::string record_text(const CheckpointRecord& record) {
  nlohmann::json json{{"set", nlohmann::json::object()}, {"automatic", nlohmann::json::object()}};
  for (const auto& [key, value] : record.settings)
    json[value.automatic ? "automatic" : "set"][key] = text_or_bytes(value.text);
  if (record.tuning) json["tuning"] = *record.tuning;
  return json.dump();
}

CheckpointRecord parse_record(const std::string& text) {
  try {
    const auto json = nlohmann::json::parse(text);
    CheckpointRecord record;
    for (const bool automatic : {false, true})
      for (const auto& item : json.at(automatic ? "automatic" : "set").items())
        record.settings[item.key()] = {text_or_bytes_in(item.value()), automatic};
    if (json.contains("tuning")) record.tuning = json.at("tuning").get<StoredTuning>();
    return record;
  } catch (const nlohmann::json::exception&) {
    throw RunError("its settings are unreadable");
  }
}

}  // namespace starling::files
