#include "node/experiment/own_rows.h"

#include <xxhash.h>

#include <cinttypes>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <set>

#include "node/cli/error.h"
#include "node/data/categories.h"
#include "node/data/classes.h"
#include "node/data/loaders/loaders.h"

namespace starling::experiment {
namespace {

using Json = nlohmann::json;

std::uint64_t hash_of(const std::string& text, std::uint64_t seed = 0) {
  return XXH3_64bits_withSeed(text.data(), text.size(), seed);
}

// --- sums as text: for each column, 2 words for `sum`, 3 for `squares` and 1 for `missing`

constexpr std::size_t kWords = 6, kWordDigits = 16;

std::array<std::uint64_t, kWords> words_of(const ColumnSums& sums) {
  return {static_cast<std::uint64_t>(sums.sum >> 64),
          static_cast<std::uint64_t>(sums.sum),
          sums.squares.high,                                   //
          static_cast<std::uint64_t>(sums.squares.low >> 64),  //
          static_cast<std::uint64_t>(sums.squares.low),
          sums.missing};
}

ColumnSums sums_of_words(const std::array<std::uint64_t, kWords>& words) {
  ColumnSums sums;
  sums.sum = Word128{words[0]} << 64 | words[1];
  sums.squares = {Word128{words[3]} << 64 | words[4], words[2]};
  sums.missing = words[5];
  return sums;
}

using Words = std::vector<std::uint64_t>;

std::string text_of(const Words& words) {
  std::string text;
  char digits[kWordDigits + 1];
  for (const std::uint64_t word : words) {
    std::snprintf(digits, sizeof digits, "%016" PRIx64, word);
    text += digits;
  }
  return text;
}

Words words_of_text(const std::string& text) {
  if (text.size() % kWordDigits != 0) throw std::invalid_argument("words");
  Words words;
  for (std::size_t at = 0; at < text.size(); at += kWordDigits)
    words.push_back(std::stoull(text.substr(at, kWordDigits), nullptr, 16));
  return words;
}

std::string text_of(const std::vector<ColumnSums>& all) {
  Words words;
  for (const ColumnSums& sums : all) std::ranges::copy(words_of(sums), std::back_inserter(words));
  return text_of(words);
}

std::vector<ColumnSums> sums_of_text(const std::string& text) {
  const Words all_words = words_of_text(text);
  if (all_words.size() % kWords != 0) throw std::invalid_argument("sums");
  std::vector<ColumnSums> all;
  for (std::size_t at = 0; at < all_words.size(); at += kWords) {
    std::array<std::uint64_t, kWords> words{};
    std::copy_n(&all_words[at], kWords, words.begin());
    all.push_back(sums_of_words(words));
  }
  return all;
}

// --- masks

ColumnSums negative(const ColumnSums& sums) {
  ColumnSums result;
  result.sum = -sums.sum;
  result.squares = {~sums.squares.low, ~sums.squares.high};
  result.squares.add({1, 0});
  result.missing = -sums.missing;
  return result;
}

// Adds random numbers that node `other` subtracts. So the total of all nodes does not change.
void mask(std::vector<ColumnSums>& sums, Words& census, const KeyPair& own,
          const std::string& other_key, bool subtract, const std::string& profiles) {
  std::array<std::uint64_t, kWords> words{};
  const auto bytes =
      shared_random(own.secret_key, other_key, profiles,
                    sums.size() * sizeof words + census.size() * sizeof(std::uint64_t));
  for (std::size_t j = 0; j < sums.size(); ++j) {
    std::memcpy(words.data(), bytes.data() + j * sizeof words, sizeof words);
    const ColumnSums random = sums_of_words(words);
    sums[j].add(subtract ? negative(random) : random);
  }
  for (std::size_t k = 0; k < census.size(); ++k) {
    std::uint64_t random = 0;
    std::memcpy(&random, bytes.data() + sums.size() * sizeof words + k * sizeof random,
                sizeof random);
    census[k] += subtract ? -random : random;
  }
}

// --- profiles as JSON

Json json_of(const data::Profile& p) {
  Json json = {{"columns", p.columns}, {"width", p.width},         {"sparse", p.sparse},
               {"classes", p.classes}, {"exponents", p.exponents}, {"rows", p.rows},
               {"label", p.label},     {"levels", p.levels}};
  if (p.from_zero) json["from_zero"] = true;
  return json;
}

data::Profile profile_of_json(const Json& json) {
  data::Profile p;
  json.at("columns").get_to(p.columns);
  json.at("width").get_to(p.width);
  json.at("sparse").get_to(p.sparse);
  json.at("classes").get_to(p.classes);
  json.at("exponents").get_to(p.exponents);
  json.at("rows").get_to(p.rows);
  p.label = json.value("label", "");
  p.from_zero = json.value("from_zero", false);
  if (json.contains("levels")) json.at("levels").get_to(p.levels);
  for (const auto& [column, levels] : p.levels)
    if (column >= p.width || levels.size() > kMaxLevels + 1) throw std::invalid_argument("levels");
  if (std::set(p.columns.begin(), p.columns.end()).size() != p.columns.size())
    throw std::invalid_argument("columns");
  if (p.exponents.size() != (p.is_heading() ? 0 : p.width) ||
      (!p.columns.empty() && p.columns.size() != p.width))
    throw std::invalid_argument("profile");
  if (p.width == 0 || p.classes.size() > data::kMaxClasses) throw std::invalid_argument("profile");
  return p;
}

// Writing JSON is recursive, so a deep text would overflow the stack. And a real number has no
// defined conversion to a smaller integer.
bool refuse_deep_or_real(int depth, Json::parse_event_t, Json& value) {
  constexpr int kMaxDepth = 8;
  if (depth > kMaxDepth || value.is_number_float()) throw std::invalid_argument("statement");
  return true;
}

std::size_t number_of_sums(const Config& config, const data::Profile& schema) {
  return needs_statistics(config.shared.objective) ? encoded_exponents(schema).size() : 0;
}

}  // namespace

struct OwnRows::Statement {
  data::Profile profile;
  std::string profile_text, public_key;
  bool withholds = false;  // its classes, which look like identifiers
  std::uint64_t round = 0;
  std::vector<ColumnSums> sums;
  Words census;               // the agreement of an earlier release has none
  std::vector<NodeId> nodes;  // whose sums an agreement has; empty: unknown
  std::optional<SiteFacts> facts;
};

// Errors  UnreadableStatement
OwnRows::Statement OwnRows::parse(const std::string& text, std::uint32_t node) {
  try {
    const Json json = Json::parse(text, refuse_deep_or_real);
    Statement result;
    result.profile_text = json.at("profile").dump();
    result.profile = profile_of_json(json.at("profile"));
    result.public_key = json.at("profile").value("key", "");
    if (!result.public_key.empty() && !is_curve_key(result.public_key))
      throw std::invalid_argument("key");
    result.withholds = json.value("withholds", false);
    if (json.contains("sums")) {
      result.round = json.at("round").get<std::uint64_t>();
      result.sums = sums_of_text(json.at("sums").get<std::string>());
      result.census = words_of_text(json.value("census", ""));
      result.nodes = json.value("nodes", result.nodes);
    }
    if (json.contains("facts")) result.facts = SiteFacts::of_json(json.at("facts"));
    return result;
  } catch (const std::exception&) {  // of nlohmann::json, or invalid digits
    throw UnreadableStatement{node};
  }
}

OwnRows::OwnRows(const Config& config, Experiment& experiment, NodeId self,
                 const std::optional<KeyBook>& keys, const std::string& instance,
                 std::function<void(const std::string&)> warn)
    : config_(config),
      experiment_(experiment),
      self_(self),
      keys_(keys),
      warn_(std::move(warn)),
      raw_(experiment.data) {
  data::Profile own = data::profile_of(raw_);
  if (config.shared.privacy.on()) std::ranges::fill(own.exponents, 0);  // one row may decide them
  Json statement;
  const auto text_with = [&](const data::Profile& part) {
    Json& profile = statement["profile"] = json_of(part);
    if (keys_) profile["key"] = keys_->own.public_key;
    profile["instance"] = instance;
    return statement.dump(-1, ' ', true, Json::error_handler_t::replace);
  };
  profile_ = text_with(own);
  try {
    require_public_classes(config, raw_, self);
  } catch (const ConfigError&) {  // check_headings() reports it after the labels
    statement["withholds"] = true;
  }
  statement_ = text_with(own.heading());
}

// A host that joins a run answers only for itself.
void OwnRows::check_headings(std::span<const NodeId> members, std::span<const Statement> all,
                             bool joins) const {
  std::vector<data::Profile> headings;
  for (const Statement& statement : all) headings.push_back(statement.profile.heading());
  if (joins)
    require_heading_of_run(parse(statement_, self_).profile, parse(agreement_, self_).profile);
  else
    require_equal_headings(members, headings);
  require_public_classes(config_, raw_, self_);
  for (std::size_t rank = 0; rank < members.size() && !joins; ++rank)
    if (all[rank].withholds)
      throw ConfigError("the label " + double_quoted(headings[rank].label) + " of node " +
                        std::to_string(members[rank]) +
                        " looks like an identifier: set shared.objective.label");
}

bool OwnRows::update(std::span<const NodeId> members, std::span<const std::string> statements,
                     const std::string& agreement) {
  std::vector<Statement> all;
  for (std::size_t rank = 0; rank < members.size(); ++rank) {
    const std::string& text = members[rank] == self_ ? statement_ : statements[rank];
    if (text.empty()) return false;
    all.push_back(parse(text, members[rank]));
  }
  const bool fixed = begun_ || adopt(agreement);
  const auto only_heading = [](const Statement& statement) {
    return statement.profile.is_heading();
  };
  if (!begun_ && std::ranges::any_of(all, only_heading)) check_headings(members, all, fixed);
  if (!profile_.empty()) {
    statement_ = std::exchange(profile_, {});
    ++revision_;
    return update(members, statements, agreement);
  }
  if (std::ranges::any_of(all, only_heading) || (!fixed && !agree(members, all))) return false;
  if (!share_facts(members, all)) return false;
  // Which member has which class may change with every view.
  const data::Profile schema = parse(agreement_, self_).profile;
  std::vector<std::vector<bool>> has(experiment_.nodes(), std::vector<bool>(schema.classes.size()));
  std::string presence;
  for (std::size_t rank = 0; rank < members.size(); ++rank) {
    experiment_.samples[members[rank]] = static_cast<double>(all[rank].profile.rows);
    for (std::size_t c = 0; c < schema.classes.size(); ++c) {
      const auto& own = all[rank].profile.classes;
      has[members[rank]][c] = std::ranges::find(own, schema.classes[c]) != own.end();
      presence += has[members[rank]][c] ? '1' : '0';
    }
  }
  scaling_ = hash_of(presence, agreement_id());
  if (experiment_.objective->classifies && has_intercept(config_.shared.objective))
    classes_ = std::make_unique<ClassPresence>(schema.classes, std::move(has));
  return true;
}

// Derives the agreement from the sums of all members. Returns false if some are missing.
bool OwnRows::agree(std::span<const NodeId> members, std::vector<Statement>& all) {
  std::string profiles;
  for (std::size_t rank = 0; rank < members.size(); ++rank)
    profiles += std::to_string(members[rank]) + all[rank].profile_text;
  std::vector<data::Profile> each;
  for (const Statement& statement : all) each.push_back(statement.profile);
  const data::Profile schema =
      merge_profiles(members, each, raw_.form, table_options(config_.shared.objective));
  if (const std::uint64_t round = secure_word(profiles); round != round_) {
    round_ = round;
    add_sums(members, all, schema, profiles);
    const auto rank = static_cast<std::size_t>(std::ranges::find(members, self_) - members.begin());
    all[rank] = parse(statement_, self_);
  }
  std::vector<ColumnSums> total(number_of_sums(config_, schema));
  Words census(all[0].census.size());
  for (const Statement& statement : all) {
    if (statement.round != round_ || statement.sums.size() != total.size() ||
        statement.census.size() != census.size())
      return false;
    for (std::size_t k = 0; k < census.size(); ++k) census[k] += statement.census[k];
    for (std::size_t j = 0; j < total.size(); ++j) total[j].add(statement.sums[j]);
  }
  const std::string agreed = Json{{"profile", json_of(schema)},
                                  {"round", round_},
                                  {"sums", text_of(total)},
                                  {"census", text_of(census)},
                                  {"nodes", std::vector(members.begin(), members.end())}}
                                 .dump();
  if (std::exchange(agreement_, agreed) != agreed) local_.reset();
  return true;
}

// The second part of the statement: the sums over the rows of this node, behind masks.
void OwnRows::add_sums(std::span<const NodeId> members, std::span<const Statement> all,
                       const data::Profile& schema, const std::string& profiles) {
  std::vector<ColumnSums> sums;
  Words census;
  if (needs_statistics(config_.shared.objective)) {
    Dataset rows = raw_;
    data::conform(rows, schema);
    sums = data::sums_of(rows, encoded_exponents(schema));
    if (has_portrait(config_.shared, rows)) {
      const Statistics own = statistics_of(sums, encoded_exponents(schema), rows.rows());
      census = (experiment_.study.own[self_] = portrait_of(rows, own)).census.words();
    }
  }
  for (std::size_t rank = 0; keys_ && !sums.empty() && rank < members.size(); ++rank) {
    if (members[rank] == self_) continue;
    const std::string& key = all[rank].public_key;
    const KeyBook::Entry* const owner = keys_->owner_of(key);
    // Nodes that meet in a folder have no address book at the start.
    if (!keys_->nodes.empty() && (!owner || owner->node != members[rank]))
      throw ConfigError("the address book has another public_key for node " +
                        std::to_string(members[rank]) + " than the one it uses");
    try {
      mask(sums, census, keys_->own, key, self_ > members[rank], profiles);
    } catch (const std::runtime_error&) {  // no key, or one that would give a known mask
      round_ = 0;
      throw UnreadableStatement{members[rank]};
    }
  }
  Json statement = Json::parse(statement_);
  statement["round"] = round_;
  statement["sums"] = text_of(sums);
  statement["census"] = text_of(census);
  statement.erase("facts");
  ++revision_;
  statement_ = statement.dump(-1, ' ', true, Json::error_handler_t::replace);
}

// The third part of the statement: what this node has found when it compared itself with the
// totals. Returns whether all members have given theirs.
bool OwnRows::share_facts(std::span<const NodeId> members, std::vector<Statement>& all) {
  const auto rank = static_cast<std::size_t>(std::ranges::find(members, self_) - members.begin());
  Study& study = experiment_.study;
  if (!begun_ && (!all[rank].facts || examined_ != agreement_id())) {
    const Statement agreed = parse(agreement_, self_);
    const bool has_totals = has_portrait(config_.shared, raw_);
    const bool is_known = has_totals && agreed.round == round_;  // add_sums() has seen the rows
    Dataset rows = raw_;
    if (is_known) rows.forget_rows();
    data::conform(rows, agreed.profile);
    if (has_totals) {
      if (!is_known) study.own[self_] = portrait_of(rows);
      Census census = study.own.at(self_).census;
      study.all = {agreed.profile.rows, statistics_in(agreed),
                   census.read(agreed.census) ? census : Census()};
    }
    Study seen = study;
    if (has_totals && !agreed.nodes.empty() && std::ranges::count(agreed.nodes, self_) == 0)
      seen.all = joined(*study.all, study.own.at(self_));
    std::vector<data::Profile> each;
    each.reserve(all.size());
    for (const Statement& statement : all) each.push_back(statement.profile);
    differences_.clear();
    all[rank].facts =
        examine_site(config_, seen, rows, agreed.profile, each, rank, self_, differences_);
    Json statement = Json::parse(statement_);
    statement["facts"] = all[rank].facts->json();
    statement_ = statement.dump(-1, ' ', true, Json::error_handler_t::replace);
    examined_ = agreement_id();
    ++revision_;
  }
  for (std::size_t k = 0; k < members.size(); ++k) {
    if (!all[k].facts) return false;
    study.facts[members[k]] = *all[k].facts;
  }
  return true;
}

Statistics OwnRows::statistics_in(const Statement& agreed) {
  return statistics_of(agreed.sums, encoded_exponents(agreed.profile), agreed.profile.rows);
}

// A node that joins a run uses its agreement. Returns false if there is no usable one.
bool OwnRows::adopt(const std::string& agreement) {
  if (agreement.empty()) return false;
  if (agreement == agreement_) return true;
  try {
    const Statement agreed = parse(agreement, self_);
    const auto no_level = [](const auto& category) { return category.second.empty(); };
    if (agreed.profile.is_heading() || std::ranges::any_of(agreed.profile.levels, no_level) ||
        agreed.sums.size() != number_of_sums(config_, agreed.profile))
      return false;
  } catch (const UnreadableStatement&) {
    return false;
  }
  agreement_ = agreement;
  local_.reset();
  return true;
}

std::uint64_t OwnRows::agreement_id() const { return hash_of(agreement_) | std::uint64_t{1} << 63; }

void OwnRows::begin() {
  if (std::exchange(begun_, true)) return;
  objective();
  if (warn_) std::ranges::for_each(differences_, warn_);
  if (warn_) std::ranges::for_each(experiment_.data.notes, warn_);
  raw_.forget_rows();
  experiment_.data.forget_rows();
}

LocalObjective& OwnRows::local() {
  if (!local_) {
    const Statement agreed = parse(agreement_, self_);
    Dataset rows = raw_;
    data::conform(rows, agreed.profile);
    rows.notes.clear();  // the log has them
    experiment_.data = std::move(rows);
    scale_columns(config_, experiment_, statistics_in(agreed));
    local_ = make_objective(config_, experiment_, self_);
  }
  return *local_;
}

}  // namespace starling::experiment
