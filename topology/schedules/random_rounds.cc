// random_matching, od_equidyn, ou_equidyn: every node draws the same round from (seed, round).
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <numbers>
#include <numeric>
#include <utility>
#include <vector>

#include "topology/graphs/graphs.h"
#include "topology/random.h"
#include "topology/schedules/schedules.h"

namespace starling::topology {
namespace {

constexpr double kShare = 0.5;  // eta; its rate is within O(1/n) of the best one for OD and OU

class RandomRounds : public Schedule {
 public:
  RandomRounds(std::string_view kind, NodeId n, std::uint64_t seed)
      : kind_(kind), n_(n), seed_(seed) {}
  NodeId nodes() const final { return n_; }
  Graph links() const final { return all_links(kind_, n_); }
  std::uint64_t link_count() const final { return std::uint64_t{n_} * (n_ - 1) / 2; }

 protected:
  RandomStream stream(std::uint64_t t) const {
    return RandomStream(seed_, Purpose::schedule, static_cast<std::uint32_t>(t >> 32),
                        static_cast<std::uint32_t>(t));
  }

  std::string_view kind_;
  NodeId n_;
  std::uint64_t seed_;
};

// The two nodes of each pair take their mean. The pairs are a uniform perfect matching; for odd n,
// one node is idle.
//
//   rho^2 = (n - 2) / (2 (n - 1)) for even n, 1/2 for odd n > 1
//
// This holds because two nodes meet with probability 1/(n-1) (even n) or 1/n (odd n), and
// W^T W = W = I - L/2 with the Laplacian L of the pairs.
// Source    [BoydEtAl2006].
class RandomMatching final : public RandomRounds {
 public:
  RandomMatching(NodeId n, std::uint64_t seed) : RandomRounds("random_matching", n, seed) {}
  bool symmetric() const override { return true; }

  DirectedMatrix round(std::uint64_t t) const override {
    std::vector<NodeId> order(n_);
    std::iota(order.begin(), order.end(), NodeId{0});
    RandomStream draws = stream(t);
    shuffle(order, draws);
    WeightedArcs arcs(n_);
    arcs.reserve(n_);
    for (NodeId i = 1; i < n_; i += 2) arcs.pair(order[i - 1], order[i], 0.5);
    return arcs.matrix();
  }

  std::optional<ScheduleRate> known_rate() const override {
    if (n_ <= 2) return ScheduleRate{n_ - 1, n_ - 1, 0};
    const double n = n_;
    return ScheduleRate{{}, {}, std::sqrt(n_ % 2 == 0 ? (n - 2) / (2 * (n - 1)) : 0.5)};
  }
};

// i receives from i + u mod n, where the shift u is uniform in 1 .. n-1.
//
//   W = (1 - eta) I + eta (((n-1)/n) P_u + I/n)
//
//   rho^2 = p^2 + q^2 - 2 p eta / n,   p = 1 - eta + eta/n,   q = eta (n-1)/n
//
// Source    [SongEtAl2022], OD-EquiDyn.
class OdEquidyn final : public RandomRounds {
 public:
  OdEquidyn(NodeId n, std::uint64_t seed, double eta)
      : RandomRounds("od_equidyn", n, seed), eta_(eta) {}
  bool symmetric() const override { return n_ <= 2; }

  DirectedMatrix round(std::uint64_t t) const override {
    WeightedArcs arcs(n_);
    if (n_ == 1) return arcs.matrix();
    const NodeId shift = 1 + static_cast<NodeId>(stream(t).below(n_ - 1));
    arcs.reserve(n_);
    for (NodeId i = 0; i < n_; ++i) arcs.arc((i + shift) % n_, i, eta_ * (n_ - 1) / n_);
    return arcs.matrix();
  }

  std::optional<ScheduleRate> known_rate() const override {
    if (n_ == 1) return ScheduleRate{0, 0, 0};
    const double n = n_, p = 1 - eta_ + eta_ / n, q = eta_ * (n - 1) / n;
    return ScheduleRate{{}, {}, std::sqrt(p * p + q * q - 2 * p * eta_ / n)};
  }

 private:
  double eta_;
};

// The same W on a matching. A shift u and a start s are drawn; then i = s, s + 1, ... pairs with
// i + u if both are still free.
// Source    [SongEtAl2022], OU-EquiDyn.
class OuEquidyn final : public RandomRounds {
 public:
  OuEquidyn(NodeId n, std::uint64_t seed, double eta)
      : RandomRounds("ou_equidyn", n, seed), eta_(eta) {}
  bool symmetric() const override { return true; }

  DirectedMatrix round(std::uint64_t t) const override {
    WeightedArcs arcs(n_);
    if (n_ == 1) return arcs.matrix();
    RandomStream draws = stream(t);
    const NodeId shift = 1 + static_cast<NodeId>(draws.below(n_ - 1));
    const NodeId start = static_cast<NodeId>(draws.below(n_));
    std::vector<bool> taken(n_, false);
    arcs.reserve(n_);
    for (NodeId step = 0; step < n_; ++step) {
      const NodeId i = (start + step) % n_, j = (i + shift) % n_;
      if (taken[i] || taken[j]) continue;
      taken[i] = taken[j] = true;
      arcs.pair(i, j, eta_ * (n_ - 1) / n_);
    }
    return arcs.matrix();
  }

  std::optional<ScheduleRate> known_rate() const override {
    if (n_ == 1) return ScheduleRate{0, 0, 0};
    return ScheduleRate{{}, {}, std::sqrt(ou_equidyn_rate_squared(n_, eta_))};
  }

 private:
  double eta_;
};

}  // namespace

std::unique_ptr<Schedule> random_matching(const GraphParameters& given) {
  if (!given.graphs.empty()) return matchings_on_links(given);
  if (given.degree || given.rows || given.columns || given.probability || given.radius)
    throw GraphError("kind random_matching reads only nodes and seed, unless graphs names a graph");
  const NodeId n = Reader{"random_matching", given}.nodes();
  return std::make_unique<RandomMatching>(n, given.seed);
}

std::unique_ptr<Schedule> od_equidyn(NodeId nodes, std::uint64_t seed, double eta) {
  return std::make_unique<OdEquidyn>(nodes, seed, eta);
}

std::unique_ptr<Schedule> ou_equidyn(NodeId nodes, std::uint64_t seed, double eta) {
  return std::make_unique<OuEquidyn>(nodes, seed, eta);
}

std::unique_ptr<Schedule> od_equidyn(const GraphParameters& given) {
  return od_equidyn(Reader{"od_equidyn", given}.nodes(), given.seed, kShare);
}

std::unique_ptr<Schedule> ou_equidyn(const GraphParameters& given) {
  return ou_equidyn(Reader{"ou_equidyn", given}.nodes(), given.seed, kShare);
}

NodeId ou_equidyn_pairs(NodeId n, NodeId u) {
  if (u <= n / 2) {
    const NodeId twos = n / u / 2, left = n - 2 * u * twos;
    return u * twos + (left > u ? left - u : 0);
  }
  // Blocks of v nodes after the first one. Block 0 finds no free partner, block 1 pairs with block
  // 0, and so on.
  const NodeId v = n - u, rest = n - 2 * v;
  return v + v * (rest / v / 2) + (rest / v % 2 == 1 ? rest % v : 0);
}

double ou_equidyn_rate_squared(NodeId n, double eta) {
  std::vector<double> pairs(n), cosine(n);
  double total = 0, variation = 0;
  for (NodeId u = 1; u < n; ++u) total += pairs[u] = ou_equidyn_pairs(n, u);
  pairs[0] = pairs[1];  // any value will do: the bound below is for the sum that includes it
  for (NodeId u = 0; u < n; ++u) {
    variation += std::abs(pairs[(u + 1) % n] - pairs[u]);
    cosine[u] = std::cos(2 * std::numbers::pi * std::min(u, n - u) / n);
  }
  double largest = -total;  // of sum_u m_u cos(2 pi f u / n)
  for (NodeId f = 1; f <= n / 2; ++f) {
    const double bound = variation / (2 * std::sin(std::numbers::pi * f / n)) - pairs[0];
    if (bound < largest) break;
    double sum = -pairs[0];
    std::uint64_t at = 0;
    for (NodeId u = 0; u < n; ++u) {
      sum += pairs[u] * cosine[at];
      at += f;
      if (at >= n) at -= n;
    }
    largest = std::max(largest, sum);
  }
  const double w = eta * (n - 1) / n;
  const double least = 2 * (total - largest) / (static_cast<double>(n) * (n - 1));
  return 1 - 2 * w * (1 - w) * least;
}

}  // namespace starling::topology
