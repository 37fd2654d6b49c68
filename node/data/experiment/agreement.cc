#include "node/data/experiment/agreement.h"

#include <cstring>
#include <nlohmann/json.hpp>
#include <set>

#include "node/data/categories.h"
#include "node/data/classes.h"
#include "node/data/loaders/loaders.h"

namespace starling::experiment {
namespace {

Words words_of_digits(const std::string& text) {
  constexpr std::size_t kWordDigits = 16;
  if (text.size() % kWordDigits != 0) throw std::invalid_argument("words");
  Words words;
  for (std::size_t at = 0; at < text.size(); at += kWordDigits)
    words.push_back(std::stoull(text.substr(at, kWordDigits), nullptr, 16));
  return words;
}

Agreement agreement_of_json(const nlohmann::json& json) {
  Agreement agreed{profile_of_json(json.at("profile")), json.at("round"),
                   json.value("digest", std::uint64_t{0}),
                   json.value("nodes", std::vector<NodeId>())};
  const auto no_level = [](const auto& category) { return category.second.empty(); };
  if (agreed.schema.is_heading() || std::ranges::any_of(agreed.schema.levels, no_level))
    throw std::invalid_argument("schema");
  return agreed;
}

// All hosts have stored the same text, so all derive the same agreement.
StoredAgreement of_first_format(const std::string& text) {
  const nlohmann::json json = parse_plain_json(text);
  Agreement agreed = agreement_of_json(json);
  const Words numbers = words_of_digits(json.at("sums"));
  std::vector<std::int16_t> exponents;
  for (std::size_t j = 0; !numbers.empty() && j < agreed.schema.width; ++j) {
    const auto levels = agreed.schema.levels.find(j);
    if (levels == agreed.schema.levels.end())
      exponents.push_back(json.at("profile").at("exponents").at(j));
    else
      exponents.insert(exponents.end(), levels->second.size() - 1, 1);
  }
  if (numbers.size() != (kSumWords + 1) * exponents.size()) throw std::invalid_argument("sums");
  const Statistics statistics =
      statistics_of(sums_of_plain_numbers(numbers), exponents, agreed.schema.rows);
  ColumnTotals totals(ColumnRound::name_of_totals(agreed.round),
                      ColumnTotals::words_for(statistics, /*with_missing=*/true,
                                              words_of_digits(json.value("census", ""))));
  agreed.digest = totals.digest();
  return {agreed.text(), std::move(totals)};
}

}  // namespace

nlohmann::json json_of(const Profile& p) {
  nlohmann::json json = {{"columns", p.columns}, {"width", p.width}, {"sparse", p.sparse},
                         {"classes", p.classes}, {"rows", p.rows},   {"label", p.label},
                         {"levels", p.levels}};
  if (p.from_zero) json["from_zero"] = true;
  if (p.open_index) json["open_index"] = true;
  if (p.is_matrix) json["is_matrix"] = true;
  return json;
}

Profile profile_of_json(const nlohmann::json& json) {
  Profile p;
  json.at("columns").get_to(p.columns);
  json.at("width").get_to(p.width);
  json.at("sparse").get_to(p.sparse);
  json.at("classes").get_to(p.classes);
  json.at("rows").get_to(p.rows);
  p.label = json.value("label", "");
  p.from_zero = json.value("from_zero", false);
  p.open_index = json.value("open_index", false);
  p.is_matrix = json.value("is_matrix", false);
  if (json.contains("levels")) json.at("levels").get_to(p.levels);
  for (const auto& [column, levels] : p.levels)
    if (column >= p.width || levels.size() > kMaxLevels + 1) throw std::invalid_argument("levels");
  if (std::set(p.columns.begin(), p.columns.end()).size() != p.columns.size())
    throw std::invalid_argument("columns");
  if ((!p.columns.empty() && p.columns.size() != p.width) || p.width == 0 ||
      p.width > kMaxColumns + 1 || p.classes.size() > kMaxClasses)
    throw std::invalid_argument("profile");
  return p;
}

// Writing JSON is recursive, so a deep text would overflow the stack. And a real number has no
// defined conversion to a smaller integer.
nlohmann::json parse_plain_json(std::string_view text) {
  return nlohmann::json::parse(text, [](int depth, auto, nlohmann::json& value) {
    constexpr int kMaxDepth = 8;
    if (depth > kMaxDepth || value.is_number_float()) throw std::invalid_argument("statement");
    return true;
  });
}

std::string Agreement::text() const {
  return nlohmann::json{
      {"profile", json_of(schema)}, {"round", round}, {"digest", digest}, {"nodes", nodes}}
      .dump();
}

std::optional<Agreement> Agreement::of_text(std::string_view text) try {
  return agreement_of_json(parse_plain_json(text));
} catch (const std::exception&) {  // also of nlohmann::json
  return std::nullopt;
}

std::string stored_form(const std::string& text, const ColumnTotals& totals) {
  std::string stored = text + '\n';
  stored.append(reinterpret_cast<const char*>(totals.words->data()),
                std::span(*totals.words).size_bytes());
  return stored;
}

StoredAgreement of_stored_form(const std::string& stored) try {
  const std::size_t end = stored.find('\n');
  if (end == std::string::npos) return of_first_format(stored);
  std::string text = stored.substr(0, end);
  Words words((stored.size() - end - 1) / sizeof(std::uint64_t));
  if (words.empty()) return {};
  std::memcpy(words.data(), &stored[end + 1], std::span(words).size_bytes());
  const std::uint64_t round = agreement_of_json(parse_plain_json(text)).round;
  return {std::move(text), {ColumnRound::name_of_totals(round), std::move(words)}};
} catch (const std::exception&) {  // also of nlohmann::json, or invalid digits
  return {};
}

bool stores_text(const std::string& stored, const std::string& text) {
  return stored.size() > text.size() && stored[text.size()] == '\n' && stored.starts_with(text);
}

}  // namespace starling::experiment
