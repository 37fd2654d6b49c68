#include "consensus/monitoring/contraction_monitor.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "topology/random.h"

namespace starling::monitoring {

namespace {

constexpr double kWindow = 1e-4;    // remove the mean before the probe has shrunk by this factor,
constexpr double kNoise = 1e-9;     // or when the share of rounding reaches this
constexpr double kLost = 1e-3;      // above this share of rounding, draw a new probe
constexpr double kAboveFloor = 10;  // a growth counts if the probe exceeds rounding by this factor
constexpr int kDistances = 4;

double or_infinite(double value) { return std::isfinite(value) ? value : HUGE_VAL; }

}  // namespace

ContractionMonitor::ContractionMonitor(std::uint64_t seed, NodeId nodes, NodeId self)
    : seed_(seed), self_(self), nodes_(nodes) {}

void ContractionMonitor::begin(const MixPlan& plan, double stationary) {
  weight_ = std::sqrt(static_cast<double>(nodes_) * stationary);
  contraction_ = plan.contraction;
  // Each of the K gossip steps adds a few ulps, and momentum repeats them up to K times.
  const double k = plan.steps();
  rounding_ = 1e-14 + 2e-16 * k * k;
  next_ = Next::fresh;
  entered_ = learned_ = false;
  size_ = bound_ = window_ = 1;
  noise_ = 0;
  rounds_ = 0;
  breach_.reset();
}

// A sum of differences between nodes at random distances of their ids. Every random value is added
// at one node and subtracted at another, so the pi-mean is zero. The probe contains every
// eigenvector. Each node draws the other nodes' values itself.
double ContractionMonitor::draw() {
  RandomStream distances(seed_, Purpose::watch, nodes_, generation_);
  double sum = 0;
  for (std::uint32_t d = 0; d < kDistances; ++d) {
    const auto distance = static_cast<NodeId>(1 + distances.below(nodes_ - 1));
    const NodeId other = (self_ + nodes_ - distance) % nodes_;
    const std::uint32_t step = generation_ * kDistances + d;
    sum += RandomStream(seed_, Purpose::watch, self_, step).normal() -
           RandomStream(seed_, Purpose::watch, other, step).normal();
  }
  return sum / (weight_ * weight_);
}

void ContractionMonitor::begin_round(Piggyback& piggyback, int mixes) {
  if (nodes_ < 2) return;
  mixes_before_ = std::exchange(mixes_, mixes);
  double end = piggyback.probe;
  if (entered_) {
    const bool sound = size_ > 0 && std::isfinite(size_);
    end /= sound ? size_ : 1;
    start_ /= sound ? size_ : 1;
    const double q = std::pow(contraction_, mixes_before_);
    if (!sound || noise_ > kLost) {
      next_ = Next::fresh;
      ++generation_;
    } else if (noise_ > kNoise || window_ * q < kWindow) {
      next_ = Next::project;
    } else {
      next_ = Next::power;
    }
    window_ = next_ == Next::power ? window_ * q : 1;
  }
  piggyback.probe_high = entered_ ? or_infinite(weight_ * end) : 0;
  piggyback.probe_low = entered_ ? or_infinite(-weight_ * end) : 0;
  start_ = next_ == Next::fresh ? draw() : next_ == Next::power ? end : start_ - end;
  piggyback.probe_size = or_infinite(weight_ * std::abs(start_));
  piggyback.probe = piggyback.probe_before = start_;
  entered_ = true;
}

void ContractionMonitor::end_round(const Piggyback& piggyback) {
  if (nodes_ < 2) return;
  const double size = piggyback.probe_size;
  if (!learned_) {
    learned_ = true;
    size_ = size;
    return;
  }
  const double root = std::sqrt(static_cast<double>(nodes_));
  const double moved = std::max(piggyback.probe_high, piggyback.probe_low),
               floor = noise_ + rounding_;
  const double promised = std::pow(contraction_, mixes_before_) * bound_ + floor;
  // Near the floor the probe shows only rounding.
  if (moved > kAboveFloor * floor) recent_[rounds_++ % kRecent] = {std::log(moved), mixes_before_};
  const bool one_sided = std::min(piggyback.probe_high, piggyback.probe_low) < -root * floor;
  if (!(moved <= root * promised) || one_sided)
    breach_ = Breach{std::max(std::pow(moved, 1.0 / mixes_before_), measured()), one_sided};
  switch (next_) {
    case Next::fresh:
      bound_ = size;
      noise_ = 0;
      break;
    case Next::power:
      bound_ = std::min(promised, moved);
      noise_ = floor;
      break;
    case Next::project:
      bound_ += promised;
      noise_ = rounding_;
      break;
  }
  size_ = size;
  bound_ = size > 0 ? std::min(bound_ / size, 1.0) : 1;
  noise_ = size > 0 ? noise_ / size : 1;
}

void ContractionMonitor::carry(ScalarArchive& archive) {
  archive(mixes_, mixes_before_, start_, next_, generation_, window_, entered_, learned_);
  archive(size_, bound_, noise_, rounds_);
  for (Growth& recent : recent_) archive(recent.growth, recent.mixes);
}

double ContractionMonitor::measured() const {
  const std::size_t count = std::min(rounds_, kRecent);
  if (count == 0) return -1;
  double growth = 0;
  int mixes = 0;
  for (std::size_t l = 0; l < count; ++l) {
    growth += recent_[l].growth;
    mixes += recent_[l].mixes;
  }
  return std::exp(growth / mixes);
}

}  // namespace starling::monitoring
