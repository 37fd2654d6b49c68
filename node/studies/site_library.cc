// The part of libstarling.so behind starling.Site. Only the Python package of the same build calls
// it, so it is no part of starling.h. Requests and answers are JSON; large values pass by address.

#include <cstring>
#include <memory>
#include <nlohmann/json.hpp>

#include "consensus/descent/scoring.h"
#include "consensus/studies/objectives/cell_limits.h"
#include "node/config/open_job.h"
#include "node/data/experiment/experiment.h"
#include "node/files/figures.h"
#include "node/runtime/discovery/keys.h"
#include "node/studies/data/site_checks.h"
#include "node/studies/lent_rows.h"
#include "node/studies/site_fit.h"

namespace starling::tools {
namespace {

using Json = nlohmann::json;
using Buffers = void* const*;

constexpr const char* kTableName = "data";

// Threads   one at a time
class Site {
 public:
  // Returns {"error": text, "code": exit code} for a failure.
  const char* answer(const char* request, Buffers buffers) {
    Json answer;
    try {
      answer = dispatch(Json::parse(request), buffers);
    } catch (const std::exception& error) {
      const bool is_usage = dynamic_cast<const TransportError*>(&error) != nullptr;
      answer = {{"error", error.what()},
                {"code", exit_code(is_usage ? ExitCode::usage : exit_code_of(error))}};
    }
    return (answer_ = answer.dump(-1, ' ', false, Json::error_handler_t::replace)).c_str();
  }

 private:
  Json dispatch(const Json& request, Buffers buffers) {
    const std::string what = request.at("what");
    if (what == "open") return open(request);
    if (what == "score") return begin_scoring(request, buffers);
    if (what == "totals") return take_totals(buffers);
    if (what == "words") {
      std::ranges::copy(words_, static_cast<std::uint64_t*>(buffers[0]));
      return nullptr;
    }
    if (!links_) throw RunError("this Site is not open");
    const std::chrono::milliseconds timeout(request.value("milliseconds", 0));
    if (what == "next") return next_event(*links_, timeout);
    if (what == "absent") return links_->absent();
    if (what == "settings") return shared_values(config_with(request));
    if (what == "scale") return scale(request, buffers);
    if (what == "outcomes") return outcomes(request, buffers);
    if (what == "ordered") return habit_in(request, buffers).is_ordered();
    if (what == "risk") return other_unit(request);
    if (what == "end") return end_of_fit(timeout);
    if (what == "send") {
      links_->broadcast({static_cast<const char*>(buffers[0]), request.at("size")});
    } else if (what == "check") {
      check(request, buffers);
    } else if (what == "take") {
      message_.copy(static_cast<char*>(buffers[0]), message_.size());
    } else if (what == "mask") {
      write_mask(links_->keys(), request, buffers[0]);
    } else if (what == "fit") {
      fit_.reset();
      fit_.emplace(*links_, without(config_with(request), request.at("sitting_out")), id_,
                   request.at("run"), table_in(request, buffers), request.at("out"));
    } else if (what == "fit matrix") {
      fit_.reset();
      fit_.emplace(*links_, config_for_matrix(request), id_, request.at("run"),
                   ColumnTable{kTableName, request.at("rows"), {}, lent_rows(request, buffers)},
                   request.at("out"));
    } else if (what == "abandon" && fit_) {
      fit_->abandon();
    }
    return nullptr;
  }

  Json open(const Json& request) {
    ConfigSources sources;
    sources.file = request.at("config");
    sources.set = request.at("set");
    sources.sites = request.at("sites");
    sources.environment = environment_of_process();
    sources.quiet = true;
    sources.program_defaults = {
        {"local.data", kTableName},
        {"shared.topology.kind", "complete"},
        {"local.min_rows", std::to_string(objectives::kLeastSiteRows)},
        {"local.min_level_rows", std::to_string(objectives::kLeastCellRows)}};
    const Json& given = request.at("id");
    const Identity identity =
        given.is_null() && sources.sites.empty() ? find_identity() : Identity{};
    sources.size = identity.size;
    config_ = load_config(sources);
    if (is_open(config_)) throw ConfigError("a Site takes no part in an open job; use sites=");
    for (const auto& [key, text] : texts_of(config_))
      if ((key.starts_with("shared.objective.") && !is_default(config_, key)) ||
          (key == "local.data" && is_given(config_, key)))
        throw ConfigError(printable(source_of(config_, key)) + ": " + key +
                          ": each call of fit() names its model and its rows; remove this key");
    meet_ = request.at("meet");
    check_meeting(config_, meet_);
    const std::uint32_t nodes = config_.shared.topology.nodes;
    id_ = (!given.is_null()        ? require_id(given.get<std::uint64_t>(), identity, nodes)
           : sources.sites.empty() ? require_id({}, identity, nodes)
                                   : owner_of_secret(config_))
              .number;
    const std::string job = identity.id ? launcher_job(identity.id->source) : "";
    const KeyBook keys = links_.emplace(config_, id_, meet_, job).keys();
    std::map<NodeId, std::string> names;
    for (const NodeAddress& node : config_.nodes) names[node.id] = node.name;
    return {{"id", id_},
            {"members", book_of(config_).listed()},
            {"names", names},
            {"key", keys.own.public_key},
            {"name", config_.shared.name},
            {"level", with_id(config_.local.site.empty() ? "{id}" : config_.local.site, id_)},
            {"min_rows", config_.local.min_rows},
            {"has_min_rows", is_given(config_, "local.min_rows")},
            {"min_level_rows", config_.local.min_level_rows},
            {"start_limit", config_.local.start_limit},
            {"grace_max", config_.local.grace_max},
            {"shared", shared_values(config_)}};
  }

  // A matrix has the limits of any array of a node, which has no cells.
  Config config_for_matrix(const Json& request) const {
    Config config = config_with(request, {"local.min_rows", "local.min_level_rows"});
    config.shared.objective.penalizes_sum = request.at("penalizes_sum");
    return config;
  }

  // These two answer with the number of words to add next, or with the figures.
  Json begin_scoring(const Json& request, Buffers buffers) {
    scoring_.emplace(lent_scores(request, buffers));
    return next_words();
  }
  Json take_totals(Buffers buffers) {
    scoring_.value().take({static_cast<const std::uint64_t*>(buffers[0]), words_.size()});
    return next_words();
  }
  Json next_words() {
    if (scoring_.value().is_done()) {
      const std::string figures = files::json_of(scoring_.value().figures()).dump();
      scoring_.reset();
      return {{"figures", figures}};
    }
    words_ = scoring_.value().words();
    return {{"words", words_.size()}};
  }

  Config config_with(const Json& request, const std::vector<std::string>& own_defaults = {}) const {
    ConfigSources sources = config_.sources;
    for (const std::string& key : own_defaults) sources.program_defaults.erase(key);
    for (const Json& text : request.at("set")) sources.set.push_back(text);
    Config config = load_config(sources);
    if (book_of(config) != book_of(config_))
      throw ConfigError(sources.sites + " has other sites now; open the Site again");
    check_meeting(config, meet_);
    return config;
  }

  // For one run, a site that sits out is a node that the address book has removed.
  static Config without(Config config, const std::vector<NodeId>& sites) {
    for (const NodeId site : sites) {
      std::erase_if(config.nodes, [&](const NodeAddress& node) { return node.id == site; });
      config.nodes.insert(std::ranges::lower_bound(config.nodes, site, {}, &NodeAddress::id),
                          {site, {}, {}, {}, {}, true});
    }
    return config;
  }

  static data::Habit habit_in(const Json& request, Buffers buffers) {
    data::Habit habit;
    for (const double value :
         std::span(static_cast<const double*>(buffers[0]), request.at("rows").get<std::size_t>()))
      habit.add(value);
    return habit;
  }

  Json scale(const Json& request, Buffers buffers) const {
    const auto moments = [&](const char* part) {
      const Json& figures = request.at(part);
      return data::Moments{figures.at(0), figures.at(1), figures.at(2)};
    };
    return json_of(data::compare_scale(request.at("title"), id_, moments("here"), moments("all"),
                                       request.at("measured"), habit_in(request, buffers),
                                       request.at("is_slice")));
  }

  Json outcomes(const Json& request, Buffers buffers) const {
    const auto part = [&](const char* name) {
      const std::vector<double> sums = request.at(name);
      return data::Outcomes{sums.at(0), sums.at(1), sums.at(2), {sums.begin() + 3, sums.end()}};
    };
    return json_of(data::compare_outcomes(request.at("title"), id_, part("here"), part("all"),
                                          habit_in(request, buffers).is_ordered()));
  }

  // The sums are rows, times, their squares, and events.
  static Json other_unit(const Json& request) {
    const auto part = [&](const char* name) {
      const std::array<double, 4> sums = request.at(name);
      return std::pair(
          data::Risk{sums[0], sums[1], sums[3]},
          data::Census::Sums{sums[1], sums[2]}.moments(static_cast<std::uint64_t>(sums[0])));
    };
    const auto [here, own_times] = part("here");
    const auto [others, other_times] = part("others");
    const auto rule = request.at("is_time") ? data::has_other_unit_of_time : data::has_other_unit;
    if (!rule(here, others)) return nullptr;
    return {{"vague", data::is_mixture(other_times, own_times)}};
  }

  static Json json_of(const std::optional<data::Difference>& found) {
    if (!found) return nullptr;
    return {{"note", found->note},
            {"text", found->remark.text},
            {"vague", found->remark.vague},
            {"is_doubt", found->is_doubt}};
  }

  static ColumnTable table_in(const Json& request, Buffers buffers) {
    ColumnTable table{kTableName, request.at("rows"), {}};
    for (const Json& column : request.at("columns"))
      table.columns.push_back({column.at("name"),
                               static_cast<const double*>(buffers[table.columns.size()]),
                               column.at("levels")});
    return table;
  }

  void check(const Json& request, Buffers buffers) const {
    std::vector<std::optional<bool>> declared;
    for (const Json& flag : request.at("declared"))
      declared.push_back(flag.is_null() ? std::nullopt : std::optional(flag.get<bool>()));
    check_levels(config_, table_in(request, buffers), declared);
  }

  Json next_event(SiteLinks& links, Instant timeout) {
    auto event = links.next_event(timeout);
    if (!event) return nullptr;
    using Type = SiteLinks::Event::Type;
    if (event->type != Type::message)
      return {{"site", event->site},
              {"lost", event->text},
              {"has_closed", event->type == Type::farewell}};
    message_ = std::move(event->text);
    return {{"site", event->site}, {"size", message_.size()}};
  }

  // The random bytes that this site shares with another one. The secret key stays here.
  static void write_mask(const KeyBook& keys, const Json& request, void* target) {
    const NodeId site = request.at("site");
    const std::string key = request.at("key"), purpose = request.at("purpose");
    if (const KeyBook::Entry* const owner = keys.owner_of(key); !owner || owner->node != site)
      throw ConfigError("the address book has another public_key for site " + std::to_string(site) +
                        " than the one it uses");
    const auto bytes =
        shared_random(keys.own.secret_key, key, "sum of a Site " + purpose, request.at("size"));
    std::memcpy(target, bytes.data(), bytes.size());
  }

  Json end_of_fit(Instant timeout) const {
    const auto end = fit_ ? fit_->wait(timeout) : SiteFit::End{};
    if (!end) return nullptr;
    return {{"code", end->node.exit_code},
            {"reason", end->node.reason},
            {"private", end->is_private},
            {"warnings", end->warnings}};
  }

  Config config_;
  std::string meet_, message_, answer_;
  NodeId id_ = 0;
  std::optional<SiteLinks> links_;
  std::optional<SiteFit> fit_;
  std::optional<Scoring> scoring_;
  Scoring::Words words_;
};

}  // namespace
}  // namespace starling::tools

extern "C" {

void* starling_site_new(void) { return new (std::nothrow) starling::tools::Site; }

// The answer is valid until the next call.
const char* starling_site_ask(void* site, const char* request, void* const* buffers) {
  return static_cast<starling::tools::Site*>(site)->answer(request, buffers);
}

void starling_site_free(void* site) { delete static_cast<starling::tools::Site*>(site); }

}  // extern "C"
