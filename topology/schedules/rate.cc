// The rate of a schedule, measured from the products of its rounds.
#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "topology/dense.h"
#include "topology/random.h"
#include "topology/schedules/memo.h"
#include "topology/schedules/schedules.h"
#include "topology/spectrum/closed_form.h"

namespace starling::topology {
namespace {

constexpr double kSettled = 1e-10;   // of the largest singular value
constexpr double kStagnant = 1e-14;  // its growth from one check to the next
constexpr std::size_t kBidiagonalMax = 100'000;
constexpr NodeId kMostOrthogonalized = 128;  // nodes
constexpr std::size_t kKeptBytes = std::size_t{1} << 30;

double length(const std::vector<double>& x) {
  return std::sqrt(std::inner_product(x.begin(), x.end(), x.begin(), 0.0));
}

void multiply_transposed(const DirectedMatrix& w, const Column& x, Column& y) {
  for (NodeId i = 0; i < w.graph.nodes(); ++i) y[i] = w.diagonal[i] * x[i];
  for (NodeId i = 0; i < w.graph.nodes(); ++i) {
    const auto sources = w.graph.sources(i);
    const auto row = w.row(i);
    for (std::size_t k = 0; k < sources.size(); ++k) y[sources[k]] += row[k] * x[i];
  }
}

// M = W_{t+K-1} ... W_t - J and its transpose, as products with vectors. Rounds are kept up to a
// limit; the others are computed again in each product.
class Window {
 public:
  Window(const Schedule& schedule, std::uint64_t t, std::uint64_t rounds)
      : schedule_(schedule), t_(t), rounds_(rounds) {
    distinct_ = std::min(rounds, schedule.period().value_or(rounds));
    std::size_t bytes = 0;
    for (std::uint64_t k = 0; k < distinct_ && bytes < kKeptBytes; ++k) {
      kept_.push_back(schedule.round(t + k));
      bytes += 24 * (schedule.nodes() + kept_.back().weights.size());
    }
  }

  // |M|_2 where it needs no iteration, which would take longest just here.
  std::optional<double> known_norm() const {
    if (kept_.size() < distinct_) return std::nullopt;
    if (is_split()) return 1;
    std::vector<double> factors(schedule_.nodes() / 2, 1.0);  // circulant rounds commute
    for (std::uint64_t k = 0; k < distinct_; ++k) {
      const auto gaps = circulant_gaps(kept_[k]);
      if (!gaps) return std::nullopt;
      const auto times = static_cast<double>((rounds_ - k + distinct_ - 1) / distinct_);
      for (std::size_t j = 0; j < factors.size(); ++j)
        factors[j] *= std::pow(std::max(1 - (*gaps)[j], 0.0), times / 2);
    }
    // The square of a modulus near 0 has lost its digits, and there the iteration is fast.
    const double norm = std::ranges::max(factors);
    return norm > 0.5 ? std::optional(norm) : std::nullopt;
  }

  Column times(Column x) const {
    remove_mean(x);
    Column y(x.size());
    for (std::uint64_t k = 0; k < rounds_; ++k) {
      at(k, [&](const DirectedMatrix& w) {
        multiply(w, {x.data(), static_cast<std::size_t>(x.size())},
                 {y.data(), static_cast<std::size_t>(y.size())});
      });
      x.swap(y);
    }
    remove_mean(x);
    return x;
  }

  Column transposed_times(Column x) const {
    remove_mean(x);
    Column y(x.size());
    for (std::uint64_t k = rounds_; k-- > 0;) {
      at(k, [&](const DirectedMatrix& w) { multiply_transposed(w, x, y); });
      x.swap(y);
    }
    remove_mean(x);
    return x;
  }

 private:
  // Whether the rounds only average, and within groups that exchange nothing.
  bool is_split() const {
    const auto negative = [](double w) { return w < 0; };
    for (const DirectedMatrix& w : kept_)
      if (std::ranges::any_of(w.weights, negative) || std::ranges::any_of(w.diagonal, negative))
        return false;
    std::vector<NodeId> found{0};
    std::vector<bool> is_found(schedule_.nodes(), false);
    is_found[0] = true;
    for (std::size_t k = 0; k < found.size(); ++k)
      for (const DirectedMatrix& w : kept_)
        for (const NodeId j : w.graph.sources(found[k]))
          if (!is_found[j]) {
            is_found[j] = true;
            found.push_back(j);
          }
    return found.size() < schedule_.nodes();
  }

  static void remove_mean(Column& x) { x.array() -= x.mean(); }

  template <class Use>
  void at(std::uint64_t k, Use use) const {
    const std::uint64_t same = k % distinct_;
    if (same < kept_.size())
      use(kept_[same]);
    else
      use(schedule_.round(t_ + k));
  }

  const Schedule& schedule_;
  std::uint64_t t_, rounds_, distinct_ = 0;
  std::vector<DirectedMatrix> kept_;
};

// Makes x orthogonal to the earlier vectors. The second pass removes the rounding of the first.
void orthogonalize(const std::vector<Column>& earlier, Column& x) {
  for (int pass = 0; pass < 2; ++pass)
    for (const Column& other : earlier) x -= other.dot(x) * other;
}

// The largest singular value of the upper bidiagonal B, and the last entry of its left vector.
//
// They belong to the tridiagonal T = B B^T. Bisection finds the least shift for which shift - T has
// positive pivots, and inverse iteration with these pivots gives the vector. Each pass costs O(k).
std::pair<double, double> top_of_bidiagonal(const std::vector<double>& alpha,
                                            const std::vector<double>& beta) {
  constexpr int kBisections = 60, kInverseIterations = 3;
  const std::size_t k = alpha.size();
  std::vector<double> diagonal(k), beside(k, 0.0), pivot(k), x(k, 1.0);
  for (std::size_t i = 0; i < k; ++i) {
    diagonal[i] = alpha[i] * alpha[i] + (i + 1 < k ? beta[i] * beta[i] : 0);
    if (i > 0) beside[i] = alpha[i] * beta[i - 1];
  }
  const auto is_above = [&](double shift) {
    for (std::size_t i = 0; i < k; ++i) {
      pivot[i] = shift - diagonal[i] - (i > 0 ? beside[i] * beside[i] / pivot[i - 1] : 0);
      if (!(pivot[i] > 0)) return false;
    }
    return true;
  };
  double low = std::ranges::max(diagonal), high = 4 * low;
  for (int halving = 0; halving < kBisections; ++halving) {
    const double middle = (low + high) / 2;
    (is_above(middle) ? high : low) = middle;
  }
  is_above(high);
  for (int iteration = 0; iteration < kInverseIterations; ++iteration) {
    for (std::size_t i = 1; i < k; ++i) x[i] += beside[i] / pivot[i - 1] * x[i - 1];
    for (std::size_t i = k; i-- > 0;)
      x[i] = (x[i] + (i + 1 < k ? beside[i + 1] * x[i + 1] : 0)) * (1 / pivot[i]);
    const double size = length(x);
    for (double& entry : x) entry /= size;
  }
  return {std::sqrt(low), x.back()};
}

// The largest singular value of M by Golub-Kahan-Lanczos:
//
//   M v_k = beta_{k-1} u_{k-1} + alpha_k u_k,   M^T u_k = alpha_k v_k + beta_k v_{k+1}
//
// We avoid M^T M: its eigenvalues lose everything below 1e-8, but an exact window leaves 1e-16.
// Small windows keep all vectors orthogonal, and so end after n - 1 steps. Large ones keep only the
// last vector. They then find copies of the largest value, which do no harm.
// Source    [GolubKahan1965].
double window_norm(const Window& window, NodeId n) {
  constexpr double kZero = 1e-15;
  const bool keeps_all = n <= kMostOrthogonalized;
  const auto keep = [&](std::vector<Column>& vectors, Column next) {
    if (!keeps_all) vectors.clear();
    vectors.push_back(std::move(next));
  };
  const auto first = disagreement_probe(n).front();
  std::vector<Column> left, right{Eigen::Map<const Column>(first.data(), n)};
  std::vector<double> alpha, beta;
  double before = 0;
  for (std::size_t k = 1, check = 8; k <= kBidiagonalMax; ++k) {
    Column u = window.times(right.back());
    const double scale = u.norm();
    orthogonalize(left, u);
    alpha.push_back(u.norm());
    if (k == 1 && !(alpha[0] >= kZero && std::isfinite(alpha[0]))) return alpha[0];
    if (alpha.back() <= kZero * scale) return top_of_bidiagonal(alpha, beta).first;
    keep(left, u / alpha.back());
    Column v = window.transposed_times(left.back());
    orthogonalize(right, v);
    beta.push_back(v.norm());
    const bool ended = beta.back() < kZero || (keeps_all && k == n - 1);
    if (ended || k == check) {
      const auto [value, u_last] = top_of_bidiagonal(alpha, beta);
      if (ended || beta.back() * std::abs(u_last) <= kSettled * value) return value;
      if (!keeps_all && value - before <= kStagnant * value) return value;
      before = value;
      check += std::max<std::size_t>(8, k / 8);
    }
    keep(right, v / beta.back());
  }
  throw GraphError("the contraction of this schedule did not converge in " +
                   std::to_string(kBidiagonalMax) + " steps of Golub-Kahan-Lanczos");
}

// The fewest rounds from round 0 that map the probe to zero; none when `most` are too few.
std::optional<std::uint64_t> exact_rounds(const Schedule& schedule, std::uint64_t most) {
  Probe probe = disagreement_probe(schedule.nodes());
  for (std::uint64_t t = 0; t <= most; ++t) {
    if (probe_length(probe) <= kExact) return t;
    if (t == most) break;
    const DirectedMatrix w = schedule.round(t);
    for (auto& x : probe) {
      std::vector<double> y(x.size());
      multiply(w, x, y);
      x = std::move(y);
    }
  }
  return std::nullopt;
}

ScheduleRate measure_rate(const Schedule& schedule) {
  if (const auto known = schedule.known_rate()) return *known;
  const auto period = schedule.period();
  if (!period) throw GraphError("this schedule has neither a period nor a known rate");
  if (const auto rounds = exact_rounds(schedule, *period))
    return {rounds, std::max(*rounds, 2 * *period - 1), 0};
  const double contraction = window_contraction(schedule, 0, *period);
  return {{}, {}, std::pow(contraction, 1 / static_cast<double>(*period))};
}

}  // namespace

double window_contraction(const Schedule& schedule, std::uint64_t t, std::uint64_t rounds) {
  const NodeId n = schedule.nodes();
  if (n == 1) return 0;
  if (rounds == 0) return 1;
  return schedule.memo().contraction.at({phase_of(schedule, t), rounds}, [&] {
    const Window window(schedule, t, rounds);
    const auto known = window.known_norm();
    return known ? *known : window_norm(window, n);
  });
}

ScheduleRate schedule_rate(const Schedule& schedule) {
  return schedule.memo().rate.at({}, [&] { return measure_rate(schedule); });
}

Probe disagreement_probe(NodeId nodes) {
  constexpr std::uint64_t kSeed = 1;
  constexpr std::uint32_t kVectors = 4;
  Probe probe;
  if (nodes < 2) return probe;
  for (std::uint32_t v = 0; v < kVectors; ++v) {
    RandomStream stream(kSeed, Purpose::schedule, v);
    std::vector<double> x(nodes);
    for (double& value : x) value = stream.normal();
    const double mean = std::accumulate(x.begin(), x.end(), 0.0) / nodes;
    for (double& value : x) value -= mean;
    const double scale = 1 / length(x);
    for (double& value : x) value *= scale;
    probe.push_back(std::move(x));
  }
  return probe;
}

double probe_length(const Probe& probe) {
  double longest = 0;
  for (const auto& x : probe) longest = std::max(longest, length(x));
  return longest;
}

}  // namespace starling::topology
