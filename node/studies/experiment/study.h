#pragma once

#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "node/config/config.h"
#include "node/data/schema.h"
#include "node/studies/data/portrait.h"

namespace starling::experiment {

// What a site tells all others about its file, for the readers of the result.
struct SiteFacts {
  std::string name;           // local.site, or that of the address book; may be empty
  std::uint64_t dropped = 0;  // rows with a missing value
  std::vector<Remark> remarks;
  bool has_limit = false;  // local.min_rows or local.min_level_rows

  nlohmann::json json() const;
  // Errors  std::exception for a JSON that json() does not write.
  static SiteFacts of_json(const nlohmann::json& json);
};

// What a process knows about the rows of a run, beside the fit.
struct Study {
  std::optional<Portrait> all;        // of the rows with which the run began
  std::map<NodeId, Portrait> own;     // of the sites whose files this process has read
  std::map<NodeId, SiteFacts> facts;  // with local.data, of all members so far
};

// Whether the sites of such a run reveal totals of such rows.
bool has_portrait(const Settings& settings, const Dataset& rows);

// The sum over the sites, as their masked words would give it.
Census total_census(std::span<const Portrait> sites);

// Compares one site with the others (site_checks.h).
//
// rows      of that site; they conform to the schema
// profiles  of all members; `rank` is that of this node
// notes     receives the differences with their figures, which only this site may see
SiteFacts examine_site(const Config& config, const Study& study, const Dataset& rows,
                       const Profile& schema, std::span<const Profile> profiles, std::size_t rank,
                       NodeId node, std::vector<std::string>& notes);

// 2, or 2 (south)
std::string site_title(const Study& study, NodeId node);

// The remarks of these members, each once and with the sites that made it.
std::vector<std::string> site_warnings(const Study& study, std::span<const NodeId> members);

}  // namespace starling::experiment
