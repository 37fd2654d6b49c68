// Whether a step size is stable.
//
// The rule of an algorithm sees only the ends of the mix's spectrum. But unequal curvatures couple
// the modes, one-way links have complex ones, and a schedule has none. So we take the recursion of
// all nodes itself, with several patterns of curvatures:
//
//   small graph   Its matrix M over one period is squared until the norm is below 1, which proves
//                 a spectral radius below 1, or until the norm is huge.
//   strong mix    It leaves too little of a disagreement for the shape of the graph to matter. A
//                 rule that follows the steepest node is then stable. For other rules, a model of
//                 8 nodes with the same interval stands in for the graph.
//   otherwise     The model with equal curvatures, which is exact for a static undirected graph;
//                 then a power iteration on the real graph. It may miss a very slow growth.
//
// All sums have a fixed order and no function of libm takes part, so all nodes decide alike.
#include "consensus/algorithms/stability.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numeric>
#include <vector>

#include "topology/random.h"
#include "topology/schedules/one_way.h"

namespace starling::algorithms {

namespace {

using Block = LinearCluster::Block;
using Index = Eigen::Index;

constexpr Index kModelNodes = 8;
constexpr Index kEqualPatterns = 3, kPatterns = 12;
constexpr double kMostWork = 2e8;  // products of numbers in one call of is_stable()
constexpr double kHuge = 1e30;     // no stable recursion grows by as much before it shrinks

// The mixes of a run, one after the other.
struct Mixes {
  std::vector<double> shares;  // pi
  std::function<Block(std::uint64_t step, const Block&)> apply;
  std::uint64_t period = 1;  // in steps; 0: none
  double work = 0;           // of one mix of one column
  bool keeps_only_sums = false;

  Index nodes() const { return std::ssize(shares); }
};

Block means_of(const Block& v, const std::vector<double>& shares) {
  Block mean = Block::Zero(1, v.cols());
  for (Index i = 0; i < v.rows(); ++i) mean += shares[i] * v.row(i);
  return mean.replicate(v.rows(), 1);
}

// W v, for a MixingMatrix or a DirectedMatrix.
template <class Matrix, class Sources>
Block product(const Matrix& w, Sources sources_of, const Block& v) {
  Block result(v.rows(), v.cols());
  for (NodeId i = 0; i < v.rows(); ++i) {
    result.row(i) = w.diagonal[i] * v.row(i);
    const auto sources = sources_of(i);
    const auto weights = w.row(i);
    for (std::size_t k = 0; k < sources.size(); ++k)
      result.row(i) += weights[k] * v.row(sources[k]);
  }
  return result;
}

// The equations are those of MixPlan.
Block static_mix(const RunParameters& a, const Block& v) {
  const auto neighbors = [&](NodeId i) { return a.matrix.graph.neighbors(i); };
  Block y = v, before;
  for (const double omega : a.mix.omega) {
    Block next = y + a.mix.scale * (product(a.matrix, neighbors, y) - y);
    if (omega != 0) next = before + omega * (next - before);
    before = std::exchange(y, std::move(next));
  }
  return y;
}

Mixes mixes_of(const RunParameters& a) {
  const NodeId nodes = a.matrix.graph.nodes();
  const auto steps = static_cast<std::uint64_t>(a.mix.steps());
  Mixes mixes;
  mixes.shares = a.matrix.stationary;
  if (!a.schedule) {
    mixes.apply = [&a](std::uint64_t, const Block& v) { return static_mix(a, v); };
    mixes.work = static_cast<double>(steps * (nodes + 2 * a.matrix.graph.edges()));
    return mixes;
  }
  constexpr std::uint64_t kMostRounds = 2048, kMostKeptRows = 1 << 19;  // later rounds repeat these
  const std::uint64_t most = std::clamp<std::uint64_t>(kMostKeptRows / nodes, 1, kMostRounds);
  const std::uint64_t period = a.schedule->period().value_or(0);
  const std::uint64_t kept = period ? std::min(period, kMostRounds) : most;
  mixes.period = kept == period ? period / std::gcd(period, steps) : 0;
  mixes.work = static_cast<double>(steps * (nodes + a.schedule->round(0).graph.arcs()));
  mixes.keeps_only_sums = nature_of(a) == GraphNature::static_column_stochastic;
  mixes.apply = [&a, steps, kept, rounds = std::vector<DirectedMatrix>()](std::uint64_t step,
                                                                          Block v) mutable {
    for (std::uint64_t t = step * steps; t < (step + 1) * steps; ++t) {
      while (rounds.size() <= t % kept) rounds.push_back(a.schedule->round(rounds.size()));
      const DirectedMatrix& w = rounds[t % kept];
      const auto sources = [&w](NodeId i) { return w.graph.sources(i); };
      v = product(w, sources, v);
    }
    return v;
  };
  return mixes;
}

// Its eigenvectors are Walsh functions, and its eigenvalues divide [low, high] evenly.
Mixes model_of(const MixPlan& plan) {
  Block w = Block::Zero(kModelNodes, kModelNodes);
  for (unsigned k = 0; k < kModelNodes; ++k) {
    const double value =
        k == 0 ? 1 : plan.high + (plan.low - plan.high) * (k - 1) / double{kModelNodes - 2};
    for (unsigned i = 0; i < kModelNodes; ++i)
      for (unsigned j = 0; j < kModelNodes; ++j)
        w(i, j) += (std::popcount(k & (i ^ j)) % 2 ? -value : value) / kModelNodes;
  }
  Mixes mixes;
  mixes.shares.assign(kModelNodes, 1.0 / kModelNodes);
  mixes.apply = [w](std::uint64_t, const Block& v) {
    Block result = Block::Zero(v.rows(), v.cols());
    for (Index i = 0; i < kModelNodes; ++i)
      for (Index j = 0; j < kModelNodes; ++j) result.row(i) += w(i, j) * v.row(j);
    return result;
  };
  return mixes;
}

// One pattern in each column. In the first kEqualPatterns, all nodes are alike. After kPatterns,
// each node in turn is the only steep and the only flat one. The others are random.
Block curvatures(const Recursion& recursion, const Constants& c, const Mixes& mixes, Index count) {
  constexpr double kFlat = 1e-3;  // times L, if the objective states no mu
  const double steep = c.smoothness;
  const double flat = c.strong_convexity > 0 ? c.strong_convexity : kFlat * steep;
  const Index n = mixes.nodes();
  RandomStream draw(1, Purpose::watch);
  Block h(n, std::max(count, kPatterns));
  for (Index i = 0; i < n; ++i) {
    const auto steep_if = [&](bool is_steep) { return is_steep ? steep : flat; };
    h.row(i).head(8) << steep, flat, std::sqrt(steep * flat), steep_if(i == 0), steep_if(i != 0),
        steep_if(i != n - 1), steep_if(i % 2 == 0), steep_if(2 * i < n);
  }
  for (Index k = 8; k < h.cols(); ++k)
    for (Index i = 0, single = k - kPatterns; i < n; ++i) {
      const bool is_steep = single >= 0 && single < 2 * n ? (i == single / 2) == (single % 2 == 0)
                                                          : draw.below(5) <= std::uint64_t(k % 4);
      h(i, k) = is_steep ? steep : flat;
    }
  if (recursion.follows == Recursion::Follows::mean)
    h *= (c.global_smoothness / means_of(h, mixes.shares)).min(1.0);
  return h;
}

// Steps of the recursion from the states of `cluster`.
class LinearRun {
 public:
  LinearRun(const Recursion& recursion, const RunParameters& parameters, const Mixes& mixes)
      : recursion_(recursion), parameters_(parameters), mixes_(mixes) {
    row_sums_ = weights_ = Block::Ones(mixes.nodes(), 1);
    if (!mixes.keeps_only_sums) return;
    row_sums_ = mixes.apply(0, row_sums_);
    constexpr double kSettled = 3;  // times the rounds of a strong mix
    const double rounds = kSettled * rounds_to_agree(*parameters.schedule, kMixContraction).rounds;
    const double steps = std::min(rounds / parameters.mix.steps(), kMostWork / mixes.work / 16);
    for (int step = 0; step < steps; ++step) weights_ = mixes.apply(0, weights_);
  }

  // All states are 0.
  LinearCluster& begin(Block h) {
    step_ = 0;
    cluster_.row_sums = row_sums_.replicate(1, h.cols());
    cluster_.weights = weights_.replicate(1, h.cols());
    cluster_.states.fill(Block::Zero(h.rows(), h.cols()));
    cluster_.h = std::move(h);
    cluster_.mix = [this](const Block& v) { return mixes_.apply(step_, v); };
    return cluster_;
  }

  // The mean of an invariant would be a mode with the eigenvalue 1, which no real run has.
  void step() {
    Block& last = cluster_.states[recursion_.states - 1];
    if (recursion_.last == Recursion::Last::zero_mean) last -= means_of(last, mixes_.shares);
    recursion_.step(parameters_, cluster_);
    ++step_;
  }

 private:
  const Recursion& recursion_;
  const RunParameters& parameters_;
  const Mixes& mixes_;
  Block row_sums_, weights_;
  LinearCluster cluster_;
  std::uint64_t step_ = 0;
};

// The largest sum of a row's absolute values; infinite for a NaN.
double norm_of(const Block& m) {
  double largest = 0;
  for (Index i = 0; i < m.rows(); ++i) {
    double sum = 0;
    for (const double entry : m.row(i)) sum += std::abs(entry);
    largest = std::isnan(sum) ? HUGE_VAL : std::max(largest, sum);
  }
  return largest;
}

constexpr int kSquarings = 30;  // 1e9 periods

bool powers_stay_small(Block m) {
  for (int left = kSquarings; left > 0; --left) {
    if (const double norm = norm_of(m); norm < 1 || norm > kHuge) return norm < 1;
    Block square = Block::Zero(m.rows(), m.cols());
    for (Index i = 0; i < m.rows(); ++i)
      for (Index k = 0; k < m.rows(); ++k) square.row(i) += m(i, k) * m.row(k);
    m.swap(square);
  }
  return true;
}

bool stable_by_squaring(const Recursion& recursion, const RunParameters& a, const Mixes& mixes,
                        Index patterns) {
  const Index n = mixes.nodes(), size = recursion.states * n;
  const Block h = curvatures(recursion, a.constants, mixes, patterns);
  LinearRun run(recursion, a, mixes);
  for (Index pattern = 0; pattern < patterns; ++pattern) {
    auto& states = run.begin(h.col(pattern).replicate(1, size)).states;
    for (Index k = 0; k < size; ++k) states[k / n](k % n, k) = 1;
    for (std::uint64_t step = 0; step < mixes.period; ++step) run.step();
    Block m(size, size);
    for (int state = 0; state < recursion.states; ++state)
      m.middleRows(state * n, n) = states[state];
    if (!powers_stay_small(std::move(m))) return false;
  }
  return true;
}

// x begins below 1. It grows if it ends above 1, and above twice its size in the second quarter.
bool stable_by_iteration(const Recursion& recursion, const RunParameters& a, const Mixes& mixes,
                         int steps) {
  constexpr double kVanished = 1e-60;  // subnormal numbers would be slow
  LinearRun run(recursion, a, mixes);
  auto& states = run.begin(curvatures(recursion, a.constants, mixes, kPatterns)).states;
  RandomStream draw(2, Purpose::watch);
  for (double& value : states[0].reshaped()) value = draw.uniform();
  Block peaks = Block::Zero(4, kPatterns);
  for (int step = 0; step < steps; ++step) {
    run.step();
    if (!(states[0].abs() < kHuge).all()) return false;
    const Block sizes = states[0].abs().colwise().maxCoeff();
    peaks.row(4 * step / steps) = peaks.row(4 * step / steps).max(sizes);
    for (Index k = 0; k < kPatterns; ++k)
      if (sizes(0, k) > 0 && sizes(0, k) < kVanished)
        for (Block& state : states) state.col(k) = 0;
  }
  return (peaks.row(3) <= (2 * peaks.row(1)).max(1.0)).all();
}

bool is_strong(const MixPlan& mix) { return std::max(-mix.low, mix.high) <= kMixContraction; }

bool stable_on(const Mixes& real, const Recursion& recursion, const RunParameters& a, double work) {
  constexpr double kOwnWork = 10;  // of a step beside its mixes, for each node and state
  constexpr double kUsualSquarings = 14, kLeastSteps = 200;
  const auto n = static_cast<double>(real.nodes());
  const double size = recursion.states * n;
  const double step_work = recursion.states * (real.work + kOwnWork * n);
  const double squaring_work =
      kPatterns * size * (kUsualSquarings * size * size + double(real.period) * step_work);
  if (a.mix.relay || (is_strong(a.mix) && (real.nodes() > kModelNodes || real.period == 0)))
    return stable_by_squaring(recursion, a, model_of(a.mix), kPatterns);
  if (real.period > 0 && squaring_work <= work) {
    const double patterns = std::min(kPatterns + 4 * n, kPatterns * work / squaring_work);
    return stable_by_squaring(recursion, a, real, static_cast<Index>(patterns));
  }
  const double enough =
      std::clamp(100 / (1 - a.mix.high), 1000.0, 8000.0);  // weak mixes act slowly
  const double steps = std::min(work / (kPatterns * step_work), enough);
  if (steps < kLeastSteps) return stable_by_squaring(recursion, a, model_of(a.mix), kPatterns);
  return (a.schedule || stable_by_squaring(recursion, a, model_of(a.mix), kEqualPatterns)) &&
         stable_by_iteration(recursion, a, real, static_cast<int>(steps));
}

}  // namespace

bool is_stable(const Recursion& recursion, const RunParameters& parameters, double effort) {
  return stable_on(mixes_of(parameters), recursion, parameters, effort * kMostWork);
}

std::optional<double> stable_step_size(const Recursion& recursion, RunParameters parameters,
                                       double effort) {
  constexpr double kShorter = 0.6, kMargin = 0.7, kLeast = 1e-4;
  const double longest = parameters.step_size;
  const Constants& c = parameters.constants;
  const bool follows_steepest =
      recursion.follows == Recursion::Follows::steepest ||
      (recursion.follows == Recursion::Follows::mean && c.smoothness <= 2 * c.global_smoothness);
  if (follows_steepest && is_strong(parameters.mix)) return longest;
  const Mixes mixes = mixes_of(parameters);
  const auto holds = [&](double step) {
    parameters.step_size = step;
    return stable_on(mixes, recursion, parameters, effort * kMostWork);
  };
  if (holds(longest)) return longest;
  for (double step = kShorter * longest; step > kLeast * longest; step *= kShorter)
    if (holds(step) && holds(kMargin * step)) return kMargin * step;
  return std::nullopt;
}

// (x, u), u = y - h x
const Recursion tracking_recursion = {2, Recursion::Last::zero_mean,
                                      [](const RunParameters& a, LinearCluster& c) {
                                        auto& [x, u, unused] = c.states;
                                        const Block g = c.h * x, y = u + g;
                                        x = c.mix(x - a.step_size * y) / c.row_sums;
                                        u = c.mix(y) - g;
                                      }};

}  // namespace starling::algorithms
