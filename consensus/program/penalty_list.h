#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "modules.h"

namespace starling::program {

// The value of the key l1 or l2: one number, several with commas, "auto", or "auto:F". The last is
// F times the strength that "auto" tries.
struct PenaltyList {
  std::vector<double> values;  // with is_auto: only F
  bool is_auto = false;

  // Nothing for any other text, and for a negative number.
  static std::optional<PenaltyList> of(std::string_view text);
  bool is_single() const { return !is_auto && values.size() == 1; }
  double largest() const;
  // Entry k of a list, which has this strength if it is automatic.
  double at(std::size_t k, double strength) const {
    return is_auto ? values[0] * strength : values[is_single() ? 0 : k];
  }
};

}  // namespace starling::program
