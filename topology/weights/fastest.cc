#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "topology/spectrum.h"
#include "topology/spectrum/closed_form.h"
#include "topology/weights/edge_flows.h"
#include "topology/weights/fastest.h"
#include "topology/weights/rules.h"

namespace starling::topology {
namespace {

constexpr std::size_t kBarrierEdges = 1500;
constexpr NodeId kBarrierNodes = 500;
// The limits of `auto`: a node computes the weights at its start, and fdla takes 0.2 s here.
constexpr std::size_t kAutoEdges = 300;
constexpr NodeId kAutoNodes = 100;

const char* rule_name(Entries entries) { return entries == Entries::any_sign ? "fdla" : "fmmc"; }

// W = 1 pi^T: one step gives the mean.
Column exact_flows(const EdgeFlows& flows) {
  Column s(flows.size());
  for (Eigen::Index e = 0; e < s.size(); ++e) {
    const auto [u, v] = flows.edge(e);
    s[e] = flows.p[u] * flows.p[v] / static_cast<double>(flows.nodes());
  }
  return s;
}

// One constant for all edges. Probabilities limit it, since no w_ii may be negative; the slem is
// convex in the constant, so the limit is then the best value.
MixingMatrix best_equal_weights(const Graph& graph, Entries entries) {
  const LaplacianSpectrum l = laplacian_spectrum(graph);
  double a = 2 / (l.l_2 + l.l_n);
  if (entries == Entries::probabilities)
    for (NodeId i = 0; i < graph.nodes(); ++i)
      a = std::min(a, 1 / static_cast<double>(graph.degree(i)));
  MixingMatrix matrix = constant_weights(graph, a);
  matrix.note.slem_at_least = std::max(1 - a * l.l_2, a * l.l_n - 1);
  matrix.note.why = "closed form: equal weights are the best on an edge-transitive graph";
  return matrix;
}

MixingMatrix fastest(const Graph& graph, std::span<const double> samples, Entries entries) {
  const EdgeFlows flows(graph, samples, rule_name(entries));
  require_connected(graph);
  MixingMatrix matrix;
  if (graph.nodes() == 1 || complete(graph)) {
    matrix = flows.matrix(exact_flows(flows));
    matrix.note.why = "closed form: one step gives the mean";
  } else if (flows.uniform && known_edge_transitive(graph)) {
    matrix = best_equal_weights(graph, entries);
  } else {
    const bool small = graph.edges() <= kBarrierEdges && graph.nodes() <= kBarrierNodes;
    const FastestFlows found =
        small ? fastest_by_barrier(flows, entries) : fastest_by_surrogate(flows, entries);
    matrix = flows.matrix(found.flows);
    matrix.note.slem_at_least = found.slem_at_least;
    matrix.note.iterations = found.steps;
    matrix.note.why = small ? "interior-point method" : "smooth surrogate, extreme eigenvectors";
  }
  matrix.note.rule = rule_name(entries);
  return matrix;
}

}  // namespace

MixingMatrix fdla(const Graph& graph, std::span<const double> samples) {
  return fastest(graph, samples, Entries::any_sign);
}

MixingMatrix fmmc(const Graph& graph, std::span<const double> samples) {
  return fastest(graph, samples, Entries::probabilities);
}

MixingMatrix auto_weights(const Graph& graph, std::span<const double> samples) {
  const bool equal = std::all_of(samples.begin(), samples.end(),
                                 [&](double count) { return count == samples[0]; });
  const std::string size =
      std::to_string(graph.nodes()) + " nodes and " + std::to_string(graph.edges()) + " edges";
  MixingMatrix matrix;
  if (graph.nodes() == 1 || complete(graph) || (equal && known_edge_transitive(graph))) {
    matrix = fdla(graph, equal ? std::span<const double>() : samples);
  } else if (graph.nodes() <= kAutoNodes && graph.edges() <= kAutoEdges) {
    matrix = fdla(graph, samples);
    matrix.note.why = size + " are few enough for fdla, which needs the fewest gossip steps (" +
                      matrix.note.why + "; limit " + std::to_string(kAutoNodes) + " and " +
                      std::to_string(kAutoEdges) + ")";
  } else {
    matrix = equal ? metropolis(graph) : data_weighted(graph, samples);
    matrix.note.rule = equal ? "metropolis" : "data_weighted";
    matrix.note.why = size + " are too many to optimize at every start (limit " +
                      std::to_string(kAutoNodes) + " and " + std::to_string(kAutoEdges) +
                      "); set weights = \"fdla\", or write the weights to a file once";
  }
  return matrix;
}

}  // namespace starling::topology
