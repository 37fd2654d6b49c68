#include "node/simulation/old_faults.h"

#include <algorithm>
#include <regex>

#include "node/simulation/faults.h"

namespace starling::simulation {
namespace {

struct OldFault {
  std::string_view name;
  Fault::Kind kind;
};
constexpr OldFault kOldFaults[] = {
    {"cut", Fault::Kind::reset},           {"half_open", Fault::Kind::close},
    {"one_way", Fault::Kind::block},       {"stall", Fault::Kind::block_both},
    {"partition", Fault::Kind::partition}, {"refuse", Fault::Kind::refuse},
    {"freeze", Fault::Kind::freeze},       {"pause", Fault::Kind::freeze_all},
    {"leave", Fault::Kind::leave},         {"crash", Fault::Kind::kill},
    {"power", Fault::Kind::power_off},     {"flip", Fault::Kind::flip},
    {"truncate", Fault::Kind::truncate},   {"twice", Fault::Kind::duplicate},
    {"outage", Fault::Kind::kill_all},     {"full_disk", Fault::Kind::full_disk},
    {"rot", Fault::Kind::spoil},           {"regraph", Fault::Kind::change_graph},
};

}  // namespace

std::optional<std::string> translate_old_fault(const std::string& line) {
  static const std::regex pattern(R"(\s*([\d.]+) s: ([a-z_]+)(?: (\d+)(?:-(\d+))?| of (\d[\d ]*))?)"
                                  R"((?:, ([\d.]+) s)?(?:, again after ([\d.]+) s)?\s*)");
  enum Group { kTime = 1, kName, kNode, kOther, kSide, kDuration, kRestart };
  constexpr std::size_t kLongestLine = 8000;  // std::regex needs stack for each character
  std::smatch found;
  if (line.size() > kLongestLine || !std::regex_match(line, found, pattern)) return std::nullopt;
  const auto* const old = std::ranges::find(kOldFaults, found.str(kName), &OldFault::name);
  if (old == std::end(kOldFaults)) return std::nullopt;
  const FaultForm& form = form_of(old->kind);

  // parse_fault() refuses a place or a time that does not fit the kind.
  std::string where = "all";
  if (found[kOther].matched) {
    where = "edge " + found.str(kNode) + (form.where == "edge I>J" ? ">" : "-") + found.str(kOther);
  } else if (found[kNode].matched) {
    where = "node " + found.str(kNode);
  } else if (found[kSide].matched) {
    std::string side = found.str(kSide);
    std::ranges::replace(side, ' ', ',');
    where = "nodes " + side;
  }
  if ((where == "all") != (form.where == "all")) return std::nullopt;  // pause is not freeze
  std::string text = "at " + found.str(kTime) + " " + where + " " + std::string(form.what);
  if (found[kDuration].matched) text += " " + found.str(kDuration);
  if (found[kRestart].matched) text += " restart " + found.str(kRestart);
  return text;
}

}  // namespace starling::simulation
