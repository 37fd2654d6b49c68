#include "consensus/mixing/sum_planner.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "consensus/mixing/chebyshev.h"
#include "consensus/mixing/relay.h"
#include "topology/random.h"
#include "topology/spectrum/closed_form.h"
#include "topology/spectrum/distinct_eigenvalues.h"

namespace starling::mixing {

namespace {

using RouteKind = SumRoute::Kind;

constexpr int kMostSumSteps = 4096;
constexpr NodeId kMostDenseNodes = 256;        // every node computes all eigenvalues, in O(n^3)
constexpr NodeId kMostPolynomialNodes = 4096;  // a double has no room for more nodes
constexpr double kLargestLimb = 0x1p31;

// A sum is wrong from an error of 1/2 on. A probe is only a sample, so it must stay far below.
constexpr double kMostProbeError = 1.0 / 32;

// Sends limbs of the largest size along a route, with the arithmetic of a run, to see its error.
class RouteProbe {
 public:
  explicit RouteProbe(NodeId nodes) : now_(nodes), before_(nodes) {
    RandomStream random(1, Purpose::simulation, 0, 0);
    for (NodeId i = 0; i < nodes; ++i)
      for (std::size_t c = 0; c < kColumns; ++c) {
        // Columns 0 and 1 are what words without masks look like: all alike, or in two blocks.
        const bool positive = c == 0 || (c == 1 ? 2 * i < nodes : random.below(2) == 0);
        now_[i][c] =
            (positive ? 1 : -1) * (kLargestLimb - static_cast<double>(random.below(1 << 24)));
        sums_[c] += now_[i][c];
      }
  }

  void step(const SumRoute& route, Gossip& gossip, std::uint32_t k) {
    std::vector<const void*> sources;
    for (NodeId i = 0; i < route.nodes; ++i) {
      const GossipRow row = gossip.row(k, i);
      sources.clear();
      for (const NodeId j : row.sources) sources.push_back(now_[j].data());
      route.step(k, row.weights, now_[i].data(), sources, sizeof(Limbs), before_[i].data());
    }
    now_.swap(before_);
  }

  bool within(double error) const {
    for (const Limbs& limbs : now_)
      for (std::size_t c = 0; c < kColumns; ++c)
        if (!(std::abs(static_cast<double>(now_.size()) * limbs[c] - sums_[c]) <= error))
          return false;
    return true;
  }

 private:
  static constexpr std::size_t kColumns = 32;
  using Limbs = std::array<double, kColumns>;
  std::vector<Limbs> now_, before_;
  Limbs sums_{};
};

bool precise(const Mixing& mixing, const SumRoute& route, double error) {
  RouteProbe probe(route.nodes);
  Gossip gossip(mixing);
  for (int k = 0; k < route.steps; ++k) probe.step(route, gossip, static_cast<std::uint32_t>(k));
  return probe.within(error);
}

// Source    [Kibangou2012].
bool plan_finite_time(const Mixing& mixing, SumRoute& route) {
  const Graph& graph = mixing.matrix.graph;
  if (graph.nodes() > kMostDenseNodes && cayley_sides(graph).empty()) return false;
  for (const double root : leja_order(distinct_laplacian_eigenvalues(graph), 1e-6))
    route.weight.push_back(1 / root);
  route.steps = static_cast<int>(route.weight.size());
  return precise(mixing, route, kMostProbeError);
}

// On W = I - L / l_n. A limb begins at most sqrt(n) 2^31 from the mean, and must end within
// 1 / (4 n) of it.
bool plan_chebyshev(const Mixing& mixing, SumRoute& route) {
  const LaplacianSpectrum ends = laplacian_spectrum(mixing.matrix.graph);
  Spectrum interval;
  interval.gap_2 = std::min(ends.l_2 / ends.l_n, 1.0);
  const double n = route.nodes;
  const long long steps = chebyshev_steps(interval, 0.25 / (n * std::sqrt(n) * kLargestLimb));
  if (steps > kMostSumSteps) return false;
  route.steps = std::max(static_cast<int>(steps), 1);
  const MixPlan mix = chebyshev_mix(interval, route.steps);
  route.omega = mix.omega;
  route.weight.assign(mix.omega.size(), mix.scale / ends.l_n);
  return precise(mixing, route, 0.25);
}

// An exact schedule needs one period. Others only approach the mean, so they get a wider margin.
bool plan_schedule(const Mixing& mixing, SumRoute& route) {
  if (!satisfies(nature_of(mixing), GraphNeed::doubly_stochastic)) return false;
  const bool exact = schedule_rate(*mixing.schedule).exact_after.has_value();
  const double error = exact ? kMostProbeError : kMostProbeError / std::sqrt(route.nodes);
  RouteProbe probe(route.nodes);
  Gossip gossip(mixing);
  for (route.steps = 1; route.steps <= kMostSumSteps; ++route.steps) {
    probe.step(route, gossip, static_cast<std::uint32_t>(route.steps - 1));
    if (probe.within(error)) return true;
  }
  return false;
}

std::uint64_t busiest_vectors(const Mixing& mixing, int steps) {
  Gossip gossip(mixing);
  std::vector<std::uint64_t> sent(mixing.matrix.graph.nodes());
  for (std::uint64_t k = 0; k < static_cast<std::uint64_t>(steps); ++k)
    for (NodeId i = 0; i < sent.size(); ++i) sent[i] += gossip.row(k, i).targets.size();
  return std::ranges::max(sent);
}

MixPlan plan_of(SumRoute route, std::shared_ptr<const Relay> relay) {
  MixPlan plan;
  plan.omega.assign(static_cast<std::size_t>(route.steps), 0.0);
  plan.relay = std::move(relay);
  plan.sum = std::make_shared<const SumRoute>(std::move(route));
  return plan;
}

void plan_trees(const MixingMatrix& matrix, SumRoute& route) {
  constexpr std::uint64_t kMostTrees = 8;  // a link carries so many mixes at once
  const std::uint64_t n = route.nodes, count = std::min(n, kMostTrees);
  if (matrix.graph.edges() < n) return;  // the graph is its only tree
  std::vector<std::size_t> load(n);
  for (std::uint64_t k = 0; k < count; ++k) {
    auto tree = std::make_shared<const Relay>(matrix, static_cast<NodeId>(k * n / count), load);
    SumRoute piece;
    piece.kind = RouteKind::relay;
    piece.nodes = route.nodes;
    piece.steps = tree->rounds();
    route.trees.push_back(plan_of(std::move(piece), std::move(tree)));
  }
  route.busiest_pieces = std::ranges::max(load);
}

// On a tree, a node passes a chunk on only after it has received it.
double seconds_of_route(const SumRoute& route, std::uint64_t words, bool is_split,
                        const AssumedLink& link) {
  constexpr double kChunkBytes = 256 * 1024;
  const double piece = static_cast<double>(route.bytes(words)) /
                       static_cast<double>(is_split ? route.trees.size() : 1);
  const int steps =
      is_split ? std::ranges::max(route.trees, {}, &MixPlan::steps).steps() : route.steps;
  const auto pieces = static_cast<double>(is_split ? route.busiest_pieces : route.busiest_vectors);
  const double waits =
      route.kind == RouteKind::relay ? (steps - 1) * std::min(piece, kChunkBytes) : 0;
  return steps * link.latency_s + (pieces * piece + waits) / link.bytes_per_s;
}

}  // namespace

std::optional<MixPlan> plan_sum(const Mixing& mixing, RouteKind kind) {
  const Graph& graph = mixing.matrix.graph;
  const std::uint64_t n = graph.nodes();
  if ((kind == RouteKind::schedule || kind == RouteKind::flood) != (mixing.schedule != nullptr))
    return std::nullopt;
  const bool polynomials = n > 1 && n <= kMostPolynomialNodes;
  std::shared_ptr<const Relay> relay;
  SumRoute route;
  route.kind = kind;
  route.nodes = graph.nodes();
  bool possible = true;
  switch (kind) {
    case RouteKind::direct:
      possible = graph.edges() == n * (n - 1) / 2;
      break;
    case RouteKind::finite_time:
      possible = polynomials && plan_finite_time(mixing, route);
      break;
    case RouteKind::chebyshev:
      possible = polynomials && plan_chebyshev(mixing, route);
      break;
    case RouteKind::schedule:
      possible = plan_schedule(mixing, route);
      break;
    case RouteKind::flood: {
      const auto rounds = reach(*mixing.schedule, 0, 1000 + 100 * n);
      route.steps = std::max(static_cast<int>(rounds.value_or(0)), 1);
      possible = rounds.has_value();
      break;
    }
    case RouteKind::relay:
      relay = std::make_shared<const Relay>(mixing.matrix);
      route.steps = std::max(relay->rounds(), 1);
      plan_trees(mixing.matrix, route);
  }
  if (!possible) return std::nullopt;
  route.busiest_vectors = relay ? relay->largest_degree() : busiest_vectors(mixing, route.steps);
  return plan_of(std::move(route), std::move(relay));
}

std::vector<MixPlan> sum_plans(const Mixing& mixing, std::string_view acceleration) {
  std::vector<MixPlan> plans;
  const auto add = [&](RouteKind kind) {
    auto plan = plan_sum(mixing, kind);
    if (plan) plans.push_back(std::move(*plan));
    return plan.has_value();
  };
  add(RouteKind::schedule);
  if (acceleration != "relay" && !add(RouteKind::direct)) {
    add(RouteKind::finite_time);
    add(RouteKind::chebyshev);
  }
  if (acceleration != "chebyshev" || plans.empty()) add(RouteKind::relay);
  return plans;
}

std::optional<MixPlan> plain_sum_plan(const Mixing& mixing) {
  constexpr NodeId kMostFloodNodes = 32;
  const bool floods = mixing.matrix.graph.nodes() <= kMostFloodNodes;
  for (const RouteKind kind : {RouteKind::direct, RouteKind::relay,
                               floods ? RouteKind::flood : RouteKind::schedule, RouteKind::flood})
    if (auto plan = plan_sum(mixing, kind)) return plan;
  return std::nullopt;
}

bool splits_sum(const SumRoute& route, std::uint64_t words) {
  constexpr std::size_t kLeastPieceBytes = 32 * 1024;  // a shorter one is not worth its frames
  return !route.trees.empty() && route.bytes(words) >= kLeastPieceBytes * route.trees.size() &&
         seconds_of_route(route, words, true, {}) <= seconds_of_route(route, words, false, {});
}

double busiest_bytes(const SumRoute& route, std::uint64_t words) {
  const auto vector = static_cast<double>(route.bytes(words));
  if (!splits_sum(route, words)) return static_cast<double>(route.busiest_vectors) * vector;
  return static_cast<double>(route.busiest_pieces) * vector /
         static_cast<double>(route.trees.size());
}

double sum_seconds(const SumRoute& route, std::uint64_t words, const AssumedLink& link) {
  return route.nodes == 1 ? 0 : seconds_of_route(route, words, splits_sum(route, words), link);
}

const MixPlan& fastest_sum(const std::vector<MixPlan>& plans, std::uint64_t words,
                           const AssumedLink& link) {
  return *std::ranges::min_element(
      plans, {}, [&](const MixPlan& plan) { return sum_seconds(*plan.sum, words, link); });
}

}  // namespace starling::mixing
