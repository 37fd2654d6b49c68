#include "consensus/monitoring/contraction_monitor.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <cstdio>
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

namespace {

constexpr double kRounding = 1e-9;  // relative to the largest |v_i|
constexpr int kLanczosSteps = 6;
constexpr const char* kSafe = "safe";

// The nodes whose agreed row of W does not map v to w.
std::vector<Finding::Row> wrong_rows(const MixingMatrix& matrix, const Eigen::VectorXd& v,
                                     const Eigen::VectorXd& w) {
  const double size = v.cwiseAbs().maxCoeff();
  std::vector<Finding::Row> rows;
  for (NodeId i = 0; i < matrix.graph.nodes(); ++i) {
    const auto neighbors = matrix.graph.neighbors(i);
    const auto weights = matrix.row(i);
    double sum = 0;
    for (std::size_t k = 0; k < neighbors.size(); ++k) sum += weights[k] * (v[neighbors[k]] - v[i]);
    const double missing = v[i] + sum - w[i];
    if (std::abs(missing) <= kRounding * size) continue;
    Finding::Row row{.node = i, .ignores = {}};
    for (std::size_t k = 0; k < neighbors.size(); ++k)
      if (std::abs(missing - weights[k] * (v[neighbors[k]] - v[i])) <= kRounding * size)
        row.ignores = neighbors[k];
    rows.push_back(row);
  }
  return rows;
}

std::string number(double value) {
  char text[32];
  std::snprintf(text, sizeof text, "%.3g", value);
  return text;
}

}  // namespace

template <class Real>
Task<Finding> diagnose_mixing(Context<Real>& self, NodeId id, double probe, int reach,
                              bool know_graph) {
  const MixingMatrix& matrix = self.parameters().matrix;
  const NodeId nodes = matrix.graph.nodes();
  Finding finding;
  if (nodes > kMaxTableNodes) co_return finding;
  Piggyback ask;
  ask.table.assign(nodes, -HUGE_VAL);
  ask.table[id] = probe;
  auto flooding = self.mix_scalars(reach, ask);
  co_await flooding;
  // q = D^{1/2} v, of the symmetric form of W.
  Eigen::VectorXd root(nodes), first(nodes);
  for (NodeId i = 0; i < nodes; ++i) {
    root[i] = std::sqrt(matrix.stationary[i]);
    first[i] = root[i] * ask.table[i];
  }
  const double size = first.norm();
  if (!std::isfinite(size) || size == 0) co_return finding;
  LanczosBasis basis(matrix.stationary, first / size);
  bool more = true;
  while (more && basis.size() < kLanczosSteps) {
    const Eigen::VectorXd q = basis.latest();
    Eigen::VectorXd product = co_await multiply_by_gossip(self, id, ask, reach, q);
    if (basis.size() == 0) {
      const Eigen::VectorXd v = q.cwiseQuotient(root), w = product.cwiseQuotient(root);
      finding.keeps_mean = std::abs(root.dot(product)) <= kRounding * v.cwiseAbs().maxCoeff();
      if (know_graph) finding.rows = wrong_rows(matrix, v, w);
    }
    more = basis.extend(std::move(product));
  }
  finding.ends = basis.ends();
  co_return finding;
}

// The Ritz values outside the interval.
std::string name_outside(const Spectrum& interval, const LanczosBasis::Ends& ends) {
  const bool low = ends.lambda_n<interval.lambda_n, high = ends.lambda_2> interval.lambda_2();
  if (low && high)
    return " (eigenvalues near " + number(ends.lambda_n) + " and " + number(ends.lambda_2) + ")";
  if (low) return " (an eigenvalue near " + number(ends.lambda_n) + ")";
  if (high) return " (an eigenvalue near " + number(ends.lambda_2) + ")";
  return "";
}

std::string describe(const ContractionMonitor::Breach& breach, double promised,
                     const Spectrum& interval, const Finding& finding) {
  std::string text =
      "a mix contracts by " + number(breach.measured) + " instead of " + number(promised) + ": ";
  if (!finding.rows.empty()) {
    const std::size_t shown = std::min<std::size_t>(finding.rows.size(), 3);
    for (std::size_t r = 0; r < shown; ++r) {
      const Finding::Row& row = finding.rows[r];
      text += (r ? ", " : "") + std::string("node ") + std::to_string(row.node) +
              (row.ignores ? " mixes as if its link to node " + std::to_string(*row.ignores) +
                                 " did not exist"
                           : " does not mix by its agreed weights");
    }
    if (finding.rows.size() > shown)
      text += " and " + std::to_string(finding.rows.size() - shown) + " more";
    text += finding.keeps_mean ? "" : "; the mean is not preserved";
  } else if (!finding.keeps_mean || breach.one_sided) {
    text += "the mean is not preserved: the weights are not symmetric";
  } else {
    text += "the interval [" + number(interval.lambda_n) + ", " + number(interval.lambda_2()) +
            "] does not contain the spectrum";
    if (finding.ends) text += name_outside(interval, *finding.ends);
  }
  return text;
}

std::optional<Spectrum> safe_interval(const Spectrum& interval, const Finding& finding) {
  constexpr double kMargin = 0.1, kWiden = 0.2, kLeastGap = 1e-9;
  double gap = std::min(interval.gap_2, 1 + interval.lambda_n);
  if (interval.method == kSafe) gap *= 1 - kWiden;
  if (finding.ends) {
    const double outside = std::max(finding.ends->lambda_2, -finding.ends->lambda_n);
    gap = std::min(gap, (1 - kMargin) * (1 - outside));
  }
  if (!(gap > kLeastGap)) return std::nullopt;
  Spectrum safe;
  safe.method = kSafe;
  safe.gap_2 = gap;
  safe.lambda_n = gap - 1;
  return safe;
}

template Task<Finding> diagnose_mixing(Context<float>&, NodeId, double, int, bool);
template Task<Finding> diagnose_mixing(Context<double>&, NodeId, double, int, bool);

}  // namespace starling::monitoring
