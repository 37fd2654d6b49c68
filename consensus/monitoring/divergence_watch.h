#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdint>

#include "consensus/program/snapshot.h"
#include "modules.h"

namespace starling::monitoring {

// Tells whether the nodes fly apart. Gossip keeps their mean, so the objective does not show it.
//
// The distance between the nodes has no known scale, and may grow in a sound run: while the step
// size warms up, or while a model moves far from its start. But such growth is a low power of the
// time, and that of an unstable run is exponential. So the watch compares the distance now with the
// largest distance and model in the first quarter of the rounds so far. Sizes below 1 count as 1,
// because a model that leaves a saddle point grows exponentially, too.
//
// A disagreement may also reach a distant node as a steep wave. So a run fails only if the watches
// of all nodes agree.
class DivergenceWatch {
 public:
  static constexpr double kGrowth = 1000;

  // Call it once in each agreement round. Both arguments are squares.
  bool flies_apart(double distance, double model) {
    constexpr std::uint64_t kFirstWithMix = 2;
    largest_ = std::max({largest_, distance, model});
    if (std::has_single_bit(++rounds_)) until_[std::countr_zero(rounds_)] = largest_;
    const std::uint64_t early = std::bit_floor(std::max(rounds_ / 4, kFirstWithMix));
    return rounds_ > early && distance > kGrowth * kGrowth * until_[std::countr_zero(early)];
  }

  void carry(ScalarArchive& archive) {
    archive(rounds_, largest_);
    for (double& size : until_) archive(size);
  }

 private:
  std::uint64_t rounds_ = 0;
  double largest_ = 1;
  std::array<double, 64> until_{};  // largest_ after 2^k rounds
};

// Tells whether the objective has grown a thousandfold, as when all nodes diverge together.
//
// A sound run may overshoot by more than that, and recover. So such growth only decides at the end
// of a run. Before that, it must be exponential, and reach a billionfold.
class ObjectiveWatch {
 public:
  static constexpr double kGrowth = 1000, kDoubtfulGrowth = 10;

  // start: Constants::start_value. If that is unknown, the first value counts, but at least 1.
  // One mini-batch may hold an outlier, so `is_noisy` values count only if three in a row are high.
  void observe(double value, double start, bool is_noisy) {
    if (scale_ == 0) {
      scale_ = start > 0 ? start : std::max(1.0, std::abs(value));
      latest_.fill(value);
    }
    scale_ = std::max(scale_, start);  // nodes may join
    latest_ = {value, latest_[0], latest_[1]};
    growth_ = (is_noisy ? std::ranges::min(latest_) : value) / scale_;
    explodes_ = pace_.flies_apart(growth_ / kGrowth, 0);
  }
  bool has_grown() const { return growth_ > kGrowth; }
  bool deserves_warning() const { return growth_ > kDoubtfulGrowth; }
  bool explodes() const { return explodes_; }
  void carry(ScalarArchive& archive) {
    archive(scale_, growth_, latest_[0], latest_[1], latest_[2], explodes_);
    pace_.carry(archive);
  }

 private:
  double scale_ = 0, growth_ = 0;
  std::array<double, 3> latest_{};
  DivergenceWatch pace_;
  bool explodes_ = false;
};

}  // namespace starling::monitoring
