#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <vector>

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
    if (kept_.empty() || age(step) > age(kept_.back().step) * (kSpacing + 1) / kSpacing)
      kept_.push_back(latest_);
  }

  // The change of the objective in about the last tenth, relative to its size, if that is much.
  std::optional<double> late_change() const {
    constexpr double kMuch = 1e-3, kVisible = 1e-6, kShareOfSteady = 0.05;
    const auto before = std::ranges::find_if(kept_.rbegin(), kept_.rend(), [&](const Value& one) {
      return 10 * age(one.step) <= 9 * age(latest_.step);
    });
    if (before == kept_.rend()) return std::nullopt;
    const double first = kept_[0].objective, last = latest_.objective;
    const double change = std::abs(before->objective - last);
    const double size = std::max(std::abs(last), kVisible * std::abs(first));  // f may tend to 0
    const bool is_steady = change > kShareOfSteady * std::abs(first - last);
    if (change <= (is_steady ? kVisible : kMuch) * size) return std::nullopt;
    return change / size;
  }

 private:
  static constexpr std::uint64_t kSpacing = 32;  // the record keeps steps that are 1 / 32 apart
  struct Value {
    std::uint64_t step = 0;
    double objective = 0;
  };
  std::uint64_t age(std::uint64_t step) const { return step - kept_[0].step; }

  std::vector<Value> kept_;
  Value latest_;
};

}  // namespace starling::monitoring
