#include "consensus/program/penalty_list.h"

#include <algorithm>
#include <cmath>

#include "topology/text.h"

namespace starling::program {

std::optional<PenaltyList> PenaltyList::of(std::string_view text) {
  constexpr std::string_view kFactor = "auto:";
  if (text == "auto") return PenaltyList{{1}, true};
  PenaltyList list{{}, text.starts_with(kFactor)};
  if (list.is_auto) text.remove_prefix(kFactor.size());
  for (std::string_view word; !(word = next_word(text, ", []\"")).empty();) {
    const auto value = number_in<double>(word);
    if (!value || !std::isfinite(*value) || *value < 0) return {};
    list.values.push_back(*value + 0.0);
  }
  if (list.values.empty() || (list.is_auto && (list.values.size() > 1 || list.values[0] == 0)))
    return {};
  return list;
}

double PenaltyList::largest() const { return std::ranges::max(values); }

}  // namespace starling::program
