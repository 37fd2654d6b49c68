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

std::uint64_t busiest_vectors(const Mixing& mixing, const MixPlan& plan) {
  if (plan.relay) return plan.relay->largest_degree();
  Gossip gossip(mixing);
  std::vector<std::uint64_t> sent(mixing.matrix.graph.nodes());
  for (std::uint64_t k = 0; k < plan.omega.size(); ++k)
    for (NodeId i = 0; i < sent.size(); ++i) sent[i] += gossip.row(k, i).targets.size();
  return std::ranges::max(sent);
}

}  // namespace

std::optional<MixPlan> plan_sum(const Mixing& mixing, RouteKind kind) {
  const Graph& graph = mixing.matrix.graph;
  const std::uint64_t n = graph.nodes();
  if ((kind == RouteKind::schedule || kind == RouteKind::flood) != (mixing.schedule != nullptr))
    return std::nullopt;
  const bool polynomials = n > 1 && n <= kMostPolynomialNodes;
  MixPlan plan;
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
      plan.relay = std::make_shared<const Relay>(mixing.matrix);
      route.steps = std::max(plan.relay->rounds(), 1);
  }
  if (!possible) return std::nullopt;
  plan.omega.assign(static_cast<std::size_t>(route.steps), 0.0);
  route.busiest_vectors = busiest_vectors(mixing, plan);
  plan.sum = std::make_shared<const SumRoute>(std::move(route));
  return plan;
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

// On a tree, a node passes a chunk on only after it has received it.
double sum_seconds(const SumRoute& route, std::uint64_t words, const AssumedLink& link) {
  constexpr double kChunkBytes = 256 * 1024;
  if (route.nodes == 1) return 0;
  const auto vector = static_cast<double>(route.bytes(words));
  const double waits =
      route.kind == RouteKind::relay ? (route.steps - 1) * std::min(vector, kChunkBytes) : 0;
  return route.steps * link.latency_s +
         (static_cast<double>(route.busiest_vectors) * vector + waits) / link.bytes_per_s;
}

const MixPlan& fastest_sum(const std::vector<MixPlan>& plans, std::uint64_t words,
                           const AssumedLink& link) {
  return *std::ranges::min_element(
      plans, {}, [&](const MixPlan& plan) { return sum_seconds(*plan.sum, words, link); });
}

}  // namespace starling::mixing
