#pragma once

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <optional>

#include "modules.h"

namespace starling::monitoring {

// Tells whether a run without a target has ended far from its optimum, at no cost in gradients or
// mixes. A slow method that is 1 % above the optimum still gains about 0.1 % in the last tenth of
// its steps. One whose steps are far too short gains as much there as in any other tenth.
class DescentRecord {
 public:
  void observe(std::uint64_t step, double objective) {
    if (!std::isfinite(objective)) return;
    latest_ = {step, objective};
    if (!first_) {
      first_ = latest_;
      kept_.fill(latest_);
    } else if (age(step) > age(kept_[0].step) * (kSpacing + 1) / kSpacing) {
      std::shift_right(kept_.begin(), kept_.end(), 1);
      kept_[0] = latest_;
    }
  }

  // The change of the objective in about the last tenth, relative to its size, if that is much.
  std::optional<double> late_change() const {
    constexpr double kMuch = 1e-3, kVisible = 1e-6, kShareOfSteady = 0.05;
    if (!first_) return std::nullopt;
    const auto before = std::ranges::find_if(
        kept_, [&](const Value& one) { return 10 * age(one.step) <= 9 * age(latest_.step); });
    if (before == kept_.end()) return std::nullopt;
    const double first = first_->objective, last = latest_.objective;
    const double change = std::abs(before->objective - last);
    const double size = std::max(std::abs(last), kVisible * std::abs(first));  // f may tend to 0
    const bool is_steady = change > kShareOfSteady * std::abs(first - last);
    if (change <= (is_steady ? kVisible : kMuch) * size) return std::nullopt;
    return change / size;
  }

 private:
  static constexpr std::uint64_t kSpacing = 32;  // the record keeps steps that are 1 / 32 apart
  struct Value {
    std::uint64_t step;
    double objective;
  };
  std::uint64_t age(std::uint64_t step) const { return step - first_.value_or(latest_).step; }

  std::array<Value, 8> kept_ = {};  // the newest first; they span more than a tenth
  std::optional<Value> first_;
  Value latest_ = {};
};

}  // namespace starling::monitoring
