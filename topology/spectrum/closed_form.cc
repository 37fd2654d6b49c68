#include "topology/spectrum/closed_form.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <numbers>

namespace starling::topology {
namespace {

// 2 - 2 cos(x) without cancellation.
double chord(double x) {
  const double sine = std::sin(x / 2);
  return 4 * sine * sine;
}

LaplacianSpectrum closed(double l_2, double l_n) { return {l_2, l_n, "closed form"}; }

// A p x q grid, numbered row by row: the neighbors of node 0 are 1 and q.
std::optional<LaplacianSpectrum> grid_spectrum(const Graph& graph) {
  const NodeId n = graph.nodes();
  if (graph.degree(0) != 2 || graph.neighbors(0)[0] != 1) return std::nullopt;
  const NodeId q = graph.neighbors(0)[1];
  if (q < 2 || n % q != 0) return std::nullopt;
  const NodeId p = n / q;
  if (graph.edges() != std::size_t{p} * (q - 1) + std::size_t{q} * (p - 1)) return std::nullopt;
  for (NodeId i = 0; i < n; ++i)
    for (const NodeId j : graph.neighbors(i)) {
      const bool along = i / q == j / q && (j == i + 1 || i == j + 1);
      const bool across = j == i + std::uint64_t{q} || i == j + std::uint64_t{q};
      if (!along && !across) return std::nullopt;
    }
  const double pi = std::numbers::pi;
  return closed(chord(pi / std::max(p, q)), chord(pi * (p - 1.0) / p) + chord(pi * (q - 1.0) / q));
}

using Sides = std::vector<NodeId>;

Sides mixed_radix(NodeId value, const Sides& sides) {
  Sides digit(sides.size());
  for (std::size_t j = sides.size(); j-- > 0; value /= sides[j]) digit[j] = value % sides[j];
  return digit;
}

// Whether i + s is a neighbor of i for every step s; `at` holds the digits of i.
bool invariant_under_translations(const Graph& graph, const Sides& sides) {
  const auto steps = graph.neighbors(0);
  std::vector<Sides> step_digits;
  for (const NodeId s : steps) step_digits.push_back(mixed_radix(s, sides));
  Sides at(sides.size(), 0);
  for (NodeId i = 0; i < graph.nodes(); ++i) {
    if (graph.degree(i) != steps.size()) return false;
    for (const Sides& step : step_digits) {
      std::uint64_t j = 0;
      for (std::size_t k = 0; k < sides.size(); ++k) {
        const std::uint64_t sum = std::uint64_t{at[k]} + step[k];
        j = j * sides[k] + (sum >= sides[k] ? sum - sides[k] : sum);
      }
      if (!graph.adjacent(i, static_cast<NodeId>(j))) return false;
    }
    for (std::size_t k = sides.size(); k-- > 0;) {
      if (++at[k] < sides[k]) break;
      at[k] = 0;
    }
  }
  return true;
}

// 2 sin^2(pi t / n), with the same bits for t and n - t.
std::vector<double> sine_table(NodeId n) {
  std::vector<double> table(n);
  for (NodeId t = 0; t < n; ++t) {
    const double sine = std::sin(std::numbers::pi * std::min(t, n - t) / n);
    table[t] = 2 * sine * sine;
  }
  return table;
}

struct Shift {
  NodeId by = 0;
  double weight = 0;
  auto operator<=>(const Shift&) const = default;
};

// The shifts i - j of the sources j of node i with their weights; ascending.
void shifts_into(const DirectedMatrix& matrix, NodeId i, std::vector<Shift>& shifts) {
  const NodeId n = matrix.graph.nodes();
  const auto sources = matrix.graph.sources(i);
  shifts.clear();
  for (std::size_t k = 0; k < sources.size(); ++k)
    shifts.push_back({i >= sources[k] ? i - sources[k] : n - (sources[k] - i), matrix.row(i)[k]});
  std::sort(shifts.begin(), shifts.end());
}

}  // namespace

bool complete(const Graph& graph) {
  return graph.edges() == std::size_t{graph.nodes()} * (graph.nodes() - 1) / 2;
}

bool cycle(const Graph& graph) {
  for (NodeId i = 0; i < graph.nodes(); ++i)
    if (graph.degree(i) != 2) return false;
  return true;
}

// One side is N(0). A bipartite graph with a b edges is complete.
bool complete_bipartite(const Graph& graph) {
  const std::size_t b = graph.degree(0), a = graph.nodes() - b;
  if (graph.edges() != a * b) return false;
  std::vector<char> right(graph.nodes(), 0);
  for (const NodeId j : graph.neighbors(0)) right[j] = 1;
  for (NodeId i = 0; i < graph.nodes(); ++i)
    for (const NodeId j : graph.neighbors(i))
      if (right[i] == right[j]) return false;
  return true;
}

bool known_edge_transitive(const Graph& graph) {
  if (complete(graph) || cycle(graph) || complete_bipartite(graph)) return true;
  const auto sides = cayley_sides(graph);
  if (sides.size() < 2) return false;
  for (const NodeId side : sides)
    if (side != sides[0]) return false;
  // A square torus or a hypercube: one step along each side, in both directions, and no other step.
  if (graph.degree(0) != (sides[0] == 2 ? 1 : 2) * sides.size()) return false;
  NodeId stride = 1;
  for (std::size_t k = 0; k < sides.size(); ++k, stride *= sides[0])
    if (!graph.adjacent(0, stride)) return false;
  return true;
}

std::optional<LaplacianSpectrum> laplacian_closed_form(const Graph& graph) {
  const NodeId n = graph.nodes();
  const double pi = std::numbers::pi;
  if (complete(graph)) return closed(n, n);
  if (cycle(graph))
    return closed(chord(2 * pi / n), chord(2 * pi * static_cast<double>(n / 2) / n));
  bool path = true;
  for (NodeId i = 0; i < n; ++i) path = path && graph.degree(i) <= 2;
  if (path) return closed(chord(pi / n), chord(pi * (n - 1.0) / n));
  if (complete_bipartite(graph)) {  // eigenvalues: 0, a (b - 1 times), b (a - 1 times), a + b
    const auto b = static_cast<NodeId>(graph.degree(0)), a = n - b;
    return closed(std::min(a, b), n);
  }
  if (auto found = grid_spectrum(graph)) return found;
  // This needs n d table look-ups. Above 10^9 (nearly complete graphs of many nodes), a few
  // products are cheaper.
  if (static_cast<double>(n) * static_cast<double>(graph.degree(0)) > 1e9) return std::nullopt;
  const auto sides = cayley_sides(graph);
  if (sides.empty()) return std::nullopt;
  const auto values = cayley_eigenvalues(graph, sides);
  const auto [least, most] = std::minmax_element(values.begin(), values.end());
  return closed(*least, *most);
}

// Cayley graphs of abelian groups: neighbors(i) = i + S for one set S of steps.
//
//   l_k = sum_{s in S} (1 - cos(2 pi phase)) = sum_{s in S} 2 sin^2(pi phase)
//   phase = sum_j k_j s_j / n_j
//
// The sine form has no cancellation: l_2 of a ring of 10^6 nodes keeps all its digits.
std::vector<NodeId> cayley_sides(const Graph& graph) {
  const NodeId n = graph.nodes();
  if (n < 2) return {};
  for (NodeId i = 1; i < n; ++i)
    if (graph.degree(i) != graph.degree(0)) return {};
  if (invariant_under_translations(graph, {n})) return {n};
  // On a torus, the length of a row is the step to the next row.
  for (const NodeId q : graph.neighbors(0))
    if (q > 1 && q < n && n % q == 0 && invariant_under_translations(graph, {n / q, q}))
      return {n / q, q};
  if ((n & (n - 1)) != 0) return {};
  Sides twos;
  for (NodeId m = n; m > 1; m /= 2) twos.push_back(2);
  return invariant_under_translations(graph, twos) ? twos : Sides{};
}

std::vector<double> cayley_eigenvalues(const Graph& graph, const std::vector<NodeId>& sides) {
  const NodeId n = graph.nodes();
  const std::vector<double> table = sine_table(n);
  std::vector<Sides> steps;
  for (const NodeId s : graph.neighbors(0)) steps.push_back(mixed_radix(s, sides));
  std::vector<double> values;
  values.reserve(n - 1);
  // t[s] = n * phase of step s at character k; both follow the digits of k.
  Sides k(sides.size(), 0);
  std::vector<std::uint64_t> t(steps.size(), 0);
  for (NodeId index = 1; index < n; ++index) {
    for (std::size_t j = sides.size(); j-- > 0;) {
      for (std::size_t s = 0; s < steps.size(); ++s)
        t[s] = (t[s] + std::uint64_t{n / sides[j]} * steps[s][j]) % n;
      if (++k[j] < sides[j]) break;
      k[j] = 0;  // after sides[j] additions of n / sides[j] * step, t has come back modulo n
    }
    double l = 0;
    for (const std::uint64_t phase : t) l += table[phase];
    values.push_back(l);
  }
  return values;
}

std::optional<std::vector<double>> circulant_gaps(const DirectedMatrix& matrix) {
  const NodeId n = matrix.graph.nodes();
  std::vector<Shift> shifts, others;
  shifts_into(matrix, 0, shifts);
  for (NodeId i = 1; i < n; ++i) {
    shifts_into(matrix, i, others);
    if (others != shifts || matrix.diagonal[i] != matrix.diagonal[0]) return std::nullopt;
  }
  std::vector<double> gaps;
  for (std::uint64_t k = 1; k <= n / 2; ++k) {  // lambda_{n-k} is the conjugate of lambda_k
    double a = 0, b = 0;
    for (const Shift& shift : shifts) {
      const double angle = std::numbers::pi * static_cast<double>(k * shift.by % n) / n;
      const double sine = std::sin(angle);
      a += shift.weight * 2 * sine * sine;
      b += shift.weight * 2 * sine * std::cos(angle);
    }
    gaps.push_back(2 * a - a * a - b * b);
  }
  return gaps;
}

std::optional<double> circulant_gap(const DirectedMatrix& matrix) {
  const auto gaps = circulant_gaps(matrix);
  if (!gaps) return std::nullopt;
  double least = 1;
  for (const double gap : *gaps) least = std::min(least, gap);
  return least / (1 + std::sqrt(1 - least));
}

}  // namespace starling::topology
