// laplacian_factors: one static graph with weights that change.
#include <algorithm>
#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "topology/graphs/graphs.h"
#include "topology/schedules/schedules.h"
#include "topology/spectrum/closed_form.h"
#include "topology/spectrum/distinct_eigenvalues.h"

namespace starling::topology {
namespace {

constexpr NodeId kEigenvalueNodes = 2000;  // O(n^3) beyond closed forms
constexpr std::size_t kFactorsMax = 2000;

// The distinct nonzero eigenvalues of the Laplacian in Leja order.
// Cost      O(n^3); O(n d) for Cayley graphs that spectrum() recognizes.
std::vector<double> distinct_eigenvalues(const Graph& graph) {
  const std::string kind = "laplacian_factors";
  const NodeId n = graph.nodes();
  require_connected(graph);
  if (n == 1) return {};
  const auto sides = cayley_sides(graph);
  if (sides.empty() && n > kEigenvalueNodes)
    refuse(kind, "nodes", std::to_string(n),
           "1.." + std::to_string(kEigenvalueNodes) + " for graphs without a closed form");
  std::vector<double> values = distinct_laplacian_eigenvalues(graph);
  if (values.size() > kFactorsMax)
    throw GraphError("kind " + kind + ": the graph has " + std::to_string(values.size()) +
                     " distinct eigenvalues, one round each; allowed: up to " +
                     std::to_string(kFactorsMax));
  return leja_order(std::move(values));
}

// Round t:   W_t = I - L / l_k,  k = t mod q,  l_1 .. l_q the distinct nonzero eigenvalues of the
//            Laplacian L
//
// Each factor removes the eigenvectors of one eigenvalue, so q rounds give J, in any order. In
// between a vector may grow: a small l_k makes large weights and a negative w_ii.
// Source    [Kibangou2012], [HendrickxEtAl2015].
class LaplacianFactors final : public Schedule {
 public:
  explicit LaplacianFactors(const Graph& graph)
      : graph_(graph),
        arcs_(Digraph::from_graph(graph)),
        eigenvalues_(distinct_eigenvalues(graph)) {}

  NodeId nodes() const override { return graph_.nodes(); }
  bool symmetric() const override { return true; }
  std::optional<std::uint64_t> period() const override {
    return std::max<std::uint64_t>(1, eigenvalues_.size());
  }
  Graph links() const override { return graph_; }
  std::uint64_t link_count() const override { return graph_.edges(); }

  DirectedMatrix round(std::uint64_t t) const override {
    DirectedMatrix matrix{arcs_, {}, std::vector<double>(nodes(), 1.0)};
    if (eigenvalues_.empty()) return matrix;
    const double weight = 1 / eigenvalues_[t % eigenvalues_.size()];
    matrix.weights.assign(arcs_.arcs(), weight);
    for (NodeId i = 0; i < nodes(); ++i) {
      double sum = 0;
      for (const double w : matrix.row(i)) sum += w;
      matrix.diagonal[i] = 1 - sum;
    }
    return matrix;
  }

  // Exact in theory. With many factors, rounding may leave more than kExact: a test decides.
  std::optional<ScheduleRate> known_rate() const override {
    const std::uint64_t q = eigenvalues_.size();
    auto probe = disagreement_probe(nodes());
    for (const double l : eigenvalues_)
      for (auto& x : probe) apply_factor(l, x);
    if (probe_length(probe) > kExact) return std::nullopt;
    return ScheduleRate{q, q, 0};
  }

 private:
  void apply_factor(double eigenvalue, std::vector<double>& x) const {
    std::vector<double> y = x;
    const double weight = 1 / eigenvalue;
    for (NodeId i = 0; i < nodes(); ++i)
      for (const NodeId j : graph_.neighbors(i)) y[i] += weight * (x[j] - x[i]);
    x = std::move(y);
  }

  Graph graph_;
  Digraph arcs_;
  std::vector<double> eigenvalues_;
};

}  // namespace

std::unique_ptr<Schedule> laplacian_factors(const GraphParameters& given) {
  const auto graphs = named_graphs("laplacian_factors", given);
  if (graphs.size() != 1)
    throw GraphError("kind laplacian_factors: graphs = " + given.graphs + "; allowed: one graph");
  return std::make_unique<LaplacianFactors>(graphs.front().graph);
}

}  // namespace starling::topology
