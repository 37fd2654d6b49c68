#include "node/studies/experiment/study.h"

#include <algorithm>

#include "node/cli/error.h"
#include "node/experiment/experiment.h"
#include "node/studies/data/site_checks.h"

namespace starling::experiment {

namespace {

constexpr std::size_t kMostRemarks = 24, kMostTextBytes = 1000;

std::string limited(std::string text) {
  std::erase_if(text, [](unsigned char c) { return c < ' '; });
  return text.substr(0, kMostTextBytes);
}

}  // namespace

nlohmann::json SiteFacts::json() const {
  nlohmann::json all = nlohmann::json::array();
  for (const Remark& remark : remarks)
    all.push_back({{"text", remark.text}, {"vague", remark.vague}});
  nlohmann::json facts = {{"name", name}, {"dropped", dropped}, {"remarks", all}};
  if (has_limit) facts["has_limit"] = true;
  return facts;
}

SiteFacts SiteFacts::of_json(const nlohmann::json& json) {
  SiteFacts facts{limited(json.at("name")), json.at("dropped"), {}, json.value("has_limit", false)};
  for (const auto& remark : json.at("remarks"))
    if (facts.remarks.size() < kMostRemarks)
      facts.remarks.push_back({limited(remark.at("text")), remark.at("vague")});
  return facts;
}

bool has_portrait(const Settings& settings, const Dataset& rows) {
  return needs_statistics(settings.objective) && !rows.form.variables.empty();
}

Census total_census(std::span<const Portrait> sites) {
  Census total = sites[0].census;
  for (const Portrait& site : sites.subspan(1)) total.add(site.census);
  return total;
}

SiteFacts examine_site(const Config& config, const Study& study, const Dataset& rows,
                       const Profile& schema, std::span<const Profile> profiles, std::size_t rank,
                       NodeId node, std::vector<std::string>& notes) {
  SiteFacts facts{with_id(config.local.site, node), rows.dropped, rows.remarks,
                  config.local.min_rows > 1 || config.local.min_level_rows > 1};
  if (const auto own = std::ranges::find(config.nodes, node, &NodeAddress::id);
      facts.name.empty() && own != config.nodes.end())
    facts.name = own->name;
  if (config.local.data.empty()) return SiteFacts::of_json(facts.json());  // parts may differ
  std::vector<Profile> others(profiles.begin(), profiles.end());
  others.erase(others.begin() + static_cast<std::ptrdiff_t>(rank));
  const SiteView site{node,
                      rows,
                      profiles[rank],
                      schema,
                      others,
                      study.all ? &study.own.at(node) : nullptr,
                      study.all ? &*study.all : nullptr};
  if (data::term_exposes_site(site)) facts.remarks.push_back({data::kTermDescribesSite});
  for (Difference& difference : compare_with_others(site)) {
    notes.push_back(std::move(difference.note));
    facts.remarks.push_back(std::move(difference.remark));
  }
  if (config.shared.privacy.on())
    return {facts.name, 0, {}, facts.has_limit};  // they follow from the rows
  return SiteFacts::of_json(facts.json());        // as the others read them
}

std::string site_title(const Study& study, NodeId node) {
  const auto facts = study.facts.find(node);
  if (facts == study.facts.end() || facts->second.name.empty()) return std::to_string(node);
  return std::to_string(node) + " (" + printable(facts->second.name) + ")";
}

std::vector<std::string> site_warnings(const Study& study, std::span<const NodeId> members) {
  struct Makers {
    std::string text;
    std::vector<std::string> sure, vague;
  };
  std::vector<Makers> all;
  for (const NodeId node : members) {
    const auto facts = study.facts.find(node);
    if (facts == study.facts.end()) continue;
    const std::string site = site_title(study, node);
    for (const Remark& remark : facts->second.remarks) {
      auto known = std::ranges::find(all, remark.text, &Makers::text);
      if (known == all.end()) known = all.insert(known, {remark.text, {}, {}});
      auto& sites = remark.vague ? known->vague : known->sure;
      if (sites.empty() || sites.back() != site) sites.push_back(site);
    }
  }
  std::vector<std::string> warnings;
  for (const Makers& makers : all) {
    const auto& sites = makers.sure.empty() ? makers.vague : makers.sure;
    std::string text = sites.size() > 1 ? "each of the nodes " : "node ";
    for (std::size_t k = 0; k < sites.size(); ++k) text += (k > 0 ? ", " : "") + sites[k];
    warnings.push_back(text + ": " + makers.text);
  }
  return warnings;
}

}  // namespace starling::experiment
