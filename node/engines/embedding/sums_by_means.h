#pragma once

#include <cstring>
#include <span>
#include <vector>

#include "consensus/mixing/mixer.h"
#include "consensus/mixing/sum_route.h"
#include "node/engines/embedding/calls/request_slot.h"

namespace starling::embedding {

// The exact sums of the check of an optimum, for nodes that gossip pairwise. They have no common
// steps, but they can make means. A mean of limbs is precise enough to round to their sum
// (sum_route.h).
//
// A mean goes on when the members change, while a sum needs the same ones throughout. So each mean
// ends with a few values that tell all members alike whether it counts.
class SumsByMeans {
 public:
  enum class Outcome { sum, other_members, stop };

  static MixPlan plan(NodeId members) {
    MixPlan plan;
    plan.omega = {0};
    plan.sum = std::make_shared<const SumRoute>(SumRoute{.kind = SumRoute::Kind::schedule,
                                                         .nodes = members,
                                                         .weight = {},
                                                         .omega = {},
                                                         .trees = {}});
    return plan;
  }

  // view   in which the check has begun
  // The limbs stay here once that is over, because their masks belong to it.
  Request request(std::span<const std::byte> limbs, std::uint64_t view, bool is_over, bool stops) {
    values_.assign(limbs.size() / sizeof(double), 0);
    if (!is_over) std::memcpy(values_.data(), limbs.data(), limbs.size());
    for (int bit = 0; bit < kBitsOfView; ++bit) values_.push_back(view >> bit & 1 ? 1 : 0);
    values_.insert(values_.end(), {is_over ? 1.0 : 0.0, stops ? 1.0 : 0.0});
    return {{Kind::mean, 0, 0, values_.size(), ValueType::float64},
            std::as_bytes(std::span(values_))};
  }

  // Members in different views may also name different sizes, and so get a refusal.
  Outcome read(const Answer& answer, std::span<std::byte> limbs) {
    constexpr double kRounding = 1e-9;
    if (answer.values.bytes.size() != std::span(values_).size_bytes())
      return Outcome::other_members;
    std::memcpy(values_.data(), answer.values.bytes.data(), answer.values.bytes.size());
    if (values_.back() > 0) return Outcome::stop;
    const auto last = std::span(values_).last(kBitsOfView + 2);
    const auto is_shared = [](double bit) { return bit == 0 || bit > 1 - kRounding; };
    if (last[kBitsOfView] > 0 || !std::ranges::all_of(last, is_shared))
      return Outcome::other_members;
    std::memcpy(limbs.data(), values_.data(), limbs.size());
    return Outcome::sum;
  }

 private:
  static constexpr int kBitsOfView = 32;
  std::vector<double> values_;
};

}  // namespace starling::embedding
