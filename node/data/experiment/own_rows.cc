#include "node/data/experiment/own_rows.h"

#include <xxhash.h>

#include <nlohmann/json.hpp>

#include "node/cli/error.h"
#include "node/data/experiment/node_rows.h"
#include "node/data/loaders/loaders.h"
#include "node/data/row_weights.h"
#include "node/files/checkpoints.h"

namespace starling::experiment {
namespace {

using Json = nlohmann::json;

std::uint64_t hash_of(const std::string& text, std::uint64_t seed = 0) {
  return XXH3_64bits_withSeed(text.data(), text.size(), seed);
}

std::string text_of(const Json& statement) {
  return statement.dump(-1, ' ', true, Json::error_handler_t::replace);
}

}  // namespace

// Errors  UnreadableStatement
const OwnRows::Statement& OwnRows::parsed(const std::string& text, NodeId node) {
  if (parsed_[node].text == text) return parsed_[node];
  try {
    const Json json = parse_plain_json(text);
    Statement result;
    result.text = text;
    result.profile_text = json.at("profile").dump();
    result.profile = profile_of_json(json.at("profile"));
    result.public_key = json.at("profile").value("key", "");
    if (!result.public_key.empty() && !is_curve_key(result.public_key))
      throw std::invalid_argument("key");
    result.mark = json.value("mark", "");
    result.withholds = json.value("withholds", false);
    if (json.contains("facts")) result.facts = SiteFacts::of_json(json.at("facts"));
    return parsed_[node] = std::move(result);
  } catch (const std::exception&) {  // also of nlohmann::json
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
      raw_(experiment.data),
      profile_as_read_(data::profile_of(raw_)),
      mark_(config, raw_, (keys ? keys->own.secret_key : "") + instance) {
  Json statement;
  if (!mark_.text().empty()) statement["mark"] = mark_.text();
  const auto text_with = [&](const data::Profile& part) {
    Json& profile = statement["profile"] = json_of(part);
    if (keys_) profile["key"] = keys_->own.public_key;
    profile["instance"] = instance;
    return text_of(statement);
  };
  profile_ = text_with(profile_as_read_);
  try {
    require_public_classes(config, raw_, self);
  } catch (const ConfigError&) {  // check_headings() reports it after the labels
    private_classes_ = std::current_exception();
    statement["withholds"] = true;
  }
  statement_ = text_with(profile_as_read_.heading());
  if (is_private()) return;
  experiment.parts_of = [this](std::span<const NodeId> nodes) {
    Dataset rows = parts_of(nodes, agreed_.schema);
    scale_columns(config_, experiment_, totals_.statistics(agreed_.schema.rows), rows);
    return rows;
  };
}

std::uint64_t OwnRows::rows_of(NodeId node) const {
  const auto found = parsed_.find(node);
  return found == parsed_.end() ? 0 : found->second.profile.rows;
}

// A host that joins a run answers only for itself.
void OwnRows::check_headings(std::span<const NodeId> members, Statements all, bool joins) {
  std::vector<data::Profile> headings;
  for (const Statement* const statement : all) headings.push_back(statement->profile.heading());
  if (joins)
    require_heading_of_run(parsed(statement_, self_).profile, announced_.second->schema);
  else
    require_equal_headings(members, headings);
  if (private_classes_) std::rethrow_exception(private_classes_);
  for (std::size_t rank = 0; rank < members.size() && !joins; ++rank)
    if (all[rank]->withholds)
      throw ConfigError("the label " + double_quoted(headings[rank].label) + " of node " +
                        std::to_string(members[rank]) +
                        " looks like an identifier: set shared.objective.label");
}

bool OwnRows::update(std::span<const NodeId> members, std::span<const std::string> statements,
                     const std::string& agreement) {
  std::vector<const Statement*> all;
  for (std::size_t rank = 0; rank < members.size(); ++rank) {
    const std::string& text = members[rank] == self_ ? statement_ : statements[rank];
    if (text.empty()) return stop_round();
    all.push_back(&parsed(text, members[rank]));
  }
  const bool fixed = begun_ || adopt(agreement);
  const bool lacks_profiles = std::ranges::any_of(
      all, [](const Statement* statement) { return statement->profile.is_heading(); });
  if (!begun_ && lacks_profiles) check_headings(members, all, announced(agreement).has_value());
  if (!profile_.empty()) {
    statement_ = std::exchange(profile_, {});
    ++revision_;
    return update(members, statements, agreement);
  }
  if (lacks_profiles) return stop_round();
  if ((!fixed && !agree(members, all)) || !share_facts(members, all)) return false;
  // Which member has which class may change with every view.
  const data::Profile& schema = agreed_.schema;
  std::vector<std::vector<bool>> has(experiment_.nodes(), std::vector<bool>(schema.classes.size()));
  std::string presence;
  for (std::size_t rank = 0; rank < members.size(); ++rank) {
    experiment_.samples[members[rank]] = static_cast<double>(all[rank]->profile.rows);
    for (std::size_t c = 0; c < schema.classes.size(); ++c) {
      const auto& own = all[rank]->profile.classes;
      has[members[rank]][c] = std::ranges::find(own, schema.classes[c]) != own.end();
      presence += has[members[rank]][c] ? '1' : '0';
    }
  }
  const std::vector<NodeId> absent = adopted(members);
  for (const NodeId node : absent)
    experiment_.samples[node] = static_cast<double>(profile_of_absent(node).rows);
  for (const Statement* const statement : all)
    presence += ' ' + std::to_string(statement->profile.rows);
  scaling_ = hash_of(presence, agreement_id());
  classes_.reset();
  if (absent.empty() && experiment_.objective->classifies &&
      has_intercept(config_.shared.objective))
    classes_ = std::make_unique<ClassPresence>(schema.classes, std::move(has));
  return true;
}

// The words of a round must not reach members for which it was not made. Returns false.
bool OwnRows::stop_round() {
  round_.reset();
  return false;
}

// Returns whether this node has the totals of these members. Otherwise their round is open.
//
// A node that lacks the totals of an announced agreement also comes here. If a member has them, it
// adds nothing, so the round never ends. If none has, the new agreement replaces that one.
bool OwnRows::agree(std::span<const NodeId> members, Statements all) {
  std::string profiles;
  for (std::size_t rank = 0; rank < members.size(); ++rank)
    profiles += std::to_string(members[rank]) + all[rank]->profile_text;
  const std::uint64_t id = secure_word(profiles);
  if (totals_ && agreed_.round == id) return !stop_round();
  if (!round_ || round_->id() != id) begin_round(members, all, profiles);
  return !round_;
}

void OwnRows::begin_round(std::span<const NodeId> members, Statements all,
                          const std::string& profiles) {
  round_.reset();
  std::vector<data::Profile> each;
  for (const Statement* const statement : all) each.push_back(statement->profile);
  std::vector<NodeId> nodes(members.begin(), members.end());
  for (const NodeId node : adopted(members)) {
    const auto at = std::ranges::lower_bound(nodes, node) - nodes.begin();
    nodes.insert(nodes.begin() + at, node);
    each.insert(each.begin() + at, profile_of_absent(node));
  }
  const std::uint64_t id = secure_word(profiles);
  proposed_ = {merge_profiles(nodes, each, raw_.form, table_options(config_.shared.objective)), id,
               0, nodes};
  if (!needs_statistics(config_.shared.objective)) return use(proposed_, no_totals(id));
  ColumnRound::Rows rows{.own = conformed(proposed_.schema),
                         .all = proposed_.schema.rows,
                         .mask = masks(members, all, profiles)};
  if (has_portrait(config_.shared, rows.own))
    rows.census = [this, id](const Dataset& own, Statistics statistics) {
      if (visits_absent_) return portrait_of(own, std::move(statistics)).census.words();
      portrayed_ = id;
      examined_ = 0;
      return (experiment_.study.own[self_] = portrait_of(own, std::move(statistics)))
          .census.words();
    };
  rows.for_each_absent = [this](std::span<const NodeId> present, const auto& visit) {
    visits_absent_ = true;
    for (const NodeId node : adopted(present)) visit(parts_of({&node, 1}, proposed_.schema));
    visits_absent_ = false;
  };
  round_.emplace(id, std::move(rows));
  if (members.size() == 1) use(proposed_, round_->alone(self_));
}

// Each pair of members adds and subtracts the same random numbers, so the total does not change.
std::function<void(Words&)> OwnRows::masks(std::span<const NodeId> members, Statements all,
                                           const std::string& profiles) const {
  static constexpr std::size_t kSecretBytes = 32, kPieceWords = 1 << 14;
  std::vector<std::pair<std::string, bool>> partners;  // the secret, and whether to subtract
  for (std::size_t rank = 0; keys_ && rank < members.size(); ++rank) {
    if (members[rank] == self_) continue;
    const std::string& key = all[rank]->public_key;
    const KeyBook::Entry* const owner = keys_->owner_of(key);
    // Nodes that meet in a folder have no address book at the start.
    if (!keys_->nodes.empty() && (!owner || owner->node != members[rank]))
      throw ConfigError("the address book has another public_key for node " +
                        std::to_string(members[rank]) + " than the one it uses");
    try {
      const auto secret = shared_random(keys_->own.secret_key, key, profiles, kSecretBytes);
      partners.emplace_back(std::string(reinterpret_cast<const char*>(secret.data()), kSecretBytes),
                            self_ > members[rank]);
    } catch (const std::runtime_error&) {  // no key, or one that would give a known mask
      throw UnreadableStatement{members[rank]};
    }
  }
  return [partners](Words& words) {
    for (std::size_t at = 0; at < words.size(); at += kPieceWords)
      for (const auto& [secret, subtracts] : partners)
        add_random(secret, at, subtracts,
                   std::span(words).subspan(at, std::min(kPieceWords, words.size() - at)));
  };
}

// The second part of the statement: what this node has found when it compared itself with the
// totals. Returns whether all members have given theirs.
bool OwnRows::share_facts(std::span<const NodeId> members, Statements all) {
  const auto rank = static_cast<std::size_t>(std::ranges::find(members, self_) - members.begin());
  Study& study = experiment_.study;
  const bool examines = !begun_ && examined_ != agreement_id();
  if (examines) {
    const bool has_totals = has_portrait(config_.shared, raw_);
    if (has_totals && std::exchange(portrayed_, agreed_.round) != agreed_.round)
      study.own[self_] = portrait_of(conformed(agreed_.schema));
    if (has_totals) {
      Census census = study.own.at(self_).census;
      study.all = {agreed_.schema.rows, totals_.statistics(agreed_.schema.rows),
                   census.read(totals_.census()) ? census : Census()};
    }
    Study seen = study;
    if (has_totals && !agreed_.nodes.empty() && std::ranges::count(agreed_.nodes, self_) == 0)
      seen.all = joined(*study.all, study.own.at(self_));
    Dataset description = has_totals ? raw_ : conformed(agreed_.schema);
    if (has_totals) {
      description.forget_rows();
      data::conform(description, agreed_.schema);
    }
    std::vector<data::Profile> each;
    for (const Statement* const statement : all) each.push_back(statement->profile);
    differences_.clear();
    Json statement = Json::parse(statement_);
    SiteFacts facts =
        examine_site(config_, seen, description, agreed_.schema, each, rank, self_, differences_);
    constexpr std::size_t kMostRanksApart = 64;  // so that statements stay short
    for (std::size_t k = rank - std::min(rank, kMostRanksApart);
         k < std::min(members.size(), rank + kMostRanksApart + 1); ++k)
      if (k != rank && each[k].rows == each[rank].rows)
        if (const auto word = mark_.likeness(all[k]->mark)) facts.likeness[members[k]] = *word;
    statement["facts"] = facts.json();
    if (warn_ && !facts.doubts.empty())  // now, since another node may end the run first
      std::ranges::for_each(std::exchange(differences_, {}), warn_);
    parsed(statement_ = text_of(statement), self_);
    examined_ = agreement_id();
    ++revision_;
  }
  for (std::size_t k = 0; k < members.size(); ++k) {
    if (!all[k]->facts) return false;
    study.facts[members[k]] = *all[k]->facts;
  }
  return begun_ || has_no_doubt(members, !examines);
}

// A host that joins a run answers only for itself.
//
// is_stated  the others have been sent the facts of this node, so they find the same cause
bool OwnRows::has_no_doubt(std::span<const NodeId> members, bool is_stated) {
  const bool joins = !agreed_.nodes.empty() && std::ranges::count(agreed_.nodes, self_) == 0;
  const std::string refusal =
      site_refusal(config_, experiment_.study, joins ? std::span(&self_, 1) : members);
  if (refusal.empty()) return true;
  if (!is_stated && members.size() > 1) return false;
  throw ConfigError(refusal);
}

// --- the agreement of a run that has begun

const std::optional<Agreement>& OwnRows::announced(const std::string& agreement) {
  if (announced_.first != agreement) announced_ = {agreement, Agreement::of_text(agreement)};
  return announced_.second;
}

std::uint64_t OwnRows::summed_columns(const Profile& schema) const {
  return encoded_columns(schema) + weight_columns(raw_, schema.classes.size());
}

bool OwnRows::are_totals_of(const Agreement& agreed, const ColumnTotals& totals) const {
  const bool has_sums = needs_statistics(config_.shared.objective);
  return totals && totals.name == ColumnRound::name_of_totals(agreed.round) &&
         totals.has_columns(has_sums ? summed_columns(agreed.schema) : 0) &&
         (!has_sums || totals.digest() == agreed.digest);
}

std::optional<PooledRows::Lacked> OwnRows::lacks(const std::string& agreement) {
  if (begun_ || agreement == agreement_ || !needs_statistics(config_.shared.objective)) return {};
  const std::optional<Agreement>& agreed = announced(agreement);
  if (!agreed) return {};
  const std::uint64_t name = ColumnRound::name_of_totals(agreed->round);
  if (of_run_.name == name) return {};
  const std::uint64_t variables = agreed->schema.sparse ? 0 : agreed->schema.width;
  return Lacked{name, ColumnTotals::most_words(summed_columns(agreed->schema), variables)};
}

// Returns false if there is no usable agreement, or if this node lacks its totals.
bool OwnRows::adopt(const std::string& agreement) {
  if (agreement.empty()) return false;
  if (agreement == agreement_) return !stop_round();
  const std::optional<Agreement>& agreed = announced(agreement);
  if (!agreed) return false;
  if (!needs_statistics(config_.shared.objective)) of_run_ = no_totals(agreed->round);
  if (!are_totals_of(*agreed, of_run_)) return false;
  use(*agreed, of_run_);
  agreement_ = agreement;
  return true;
}

bool OwnRows::take(const NamedWords& words) {
  ColumnTotals totals(words);
  ++num_totals_;
  if (round_ && totals.name == ColumnRound::name_of_totals(round_->id())) {
    if (!totals.has_columns(summed_columns(proposed_.schema))) return false;
    use(proposed_, std::move(totals));
    return true;
  }
  const std::optional<Agreement>& agreed = announced_.second;
  if (agreed && totals.name == ColumnRound::name_of_totals(agreed->round) &&
      !are_totals_of(*agreed, totals))
    return false;
  of_run_ = std::move(totals);
  return true;
}

void OwnRows::use(Agreement agreed, ColumnTotals totals) {
  round_.reset();
  local_.reset();
  totals_ = std::move(totals);
  agreed_ = std::move(agreed);
  agreed_.digest = totals_.digest();
  agreement_ = agreed_.text();
}

std::vector<NamedWords> OwnRows::totals() const {
  std::vector<NamedWords> all{totals_, of_run_};
  std::erase_if(all, std::logical_not());
  return all;
}

std::uint64_t OwnRows::agreement_id() const { return hash_of(agreement_) | std::uint64_t{1} << 63; }

std::string OwnRows::read_agreement(const Checkpoints& disk) {
  if (!on_disk_) {
    StoredAgreement stored = of_stored_form(disk.agreement());
    on_disk_ = std::move(stored.text);
    if (!of_run_) of_run_ = std::move(stored.totals);
  }
  return *on_disk_;
}

bool OwnRows::fits(const Checkpoints& disk) const {
  return disk.agreement().empty() || stores_text(disk.agreement(), agreement_) ||
         on_disk_ == agreement_;
}

void OwnRows::store_agreement(Checkpoints& disk) const {
  if (!stores_text(disk.agreement(), agreement_))
    disk.set_agreement(stored_form(agreement_, totals_));
}

// --- the rows

// Large rows are encoded and scaled in place. Only a change of members before the start needs them
// again.
Dataset OwnRows::conformed(const data::Profile& schema) {
  if (encoded_ && encoded_->first == schema) return encoded_->second;
  encoded_.reset();
  if (raw_.rows() == 0) {
    Dataset again = read_own_rows(config_, experiment_, self_);
    if (data::profile_of(again) != profile_as_read_)
      throw ConfigError(printable(own_files(config_, self_).name) +
                        ": has changed since the start");
    raw_ = std::move(again);
  }
  Dataset rows = raw_;
  const bool is_in_place = std::ranges::any_of(rows.form.variables, &Variable::has_levels) &&
                           is_large(own_files(config_, self_));
  if (is_in_place) {
    raw_.forget_rows();
    experiment_.data.forget_rows();
  }
  data::conform(rows, schema);
  if (is_in_place) encoded_.emplace(schema, rows);
  return rows;
}

// The absent nodes whose parts the members read.
std::vector<NodeId> OwnRows::adopted(std::span<const NodeId> members) const {
  std::vector<NodeId> absent;
  for (NodeId node = 0; moves_rows(config_.shared) && node < experiment_.nodes(); ++node)
    if (!std::ranges::binary_search(members, node)) absent.push_back(node);
  return absent;
}

const Profile& OwnRows::profile_of_absent(NodeId node) {
  if (rows_of(node) > 0 && !parsed_[node].profile.is_heading()) return parsed_[node].profile;
  if (!of_absent_.contains(node))
    of_absent_[node] = data::profile_of(read_own_rows(config_, experiment_, node));
  return of_absent_[node];
}

Dataset OwnRows::parts_of(std::span<const NodeId> nodes, const Profile& schema) const {
  std::vector<Dataset> parts;
  for (const NodeId node : nodes)
    data::conform(parts.emplace_back(read_own_rows(config_, experiment_, node)), schema);
  return parts.size() == 1 ? std::move(parts[0]) : data::concatenate(parts);
}

void OwnRows::begin() {
  if (begun_) return;
  objective();
  begun_ = true;
  if (warn_) std::ranges::for_each(differences_, warn_);
  if (warn_) std::ranges::for_each(experiment_.data.notes, warn_);
  if (warn_) std::ranges::for_each(objective().test_rows().notes, warn_);
  raw_.forget_rows();
  encoded_.reset();
  experiment_.data.forget_rows();
  round_.reset();
  of_run_ = {};
}

LocalObjective& OwnRows::local() {
  if (!local_) {
    experiment_.data.forget_rows();
    experiment_.data = conformed(agreed_.schema);
    experiment_.data.notes.clear();                               // the log has them
    if (is_large(own_files(config_, self_))) raw_.forget_rows();  // so they are scaled in place
    encoded_.reset();
    scale_columns(config_, experiment_, totals_.statistics(agreed_.schema.rows));
    local_ = make_objective(config_, experiment_, self_);
  }
  return *local_;
}

}  // namespace starling::experiment
