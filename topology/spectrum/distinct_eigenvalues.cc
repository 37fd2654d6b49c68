#include "topology/spectrum/distinct_eigenvalues.h"

#include <algorithm>
#include <cmath>

#include "topology/dense.h"
#include "topology/spectrum/closed_form.h"

namespace starling::topology {

namespace {

constexpr double kSameEigenvalue = 1e-9;  // of the largest one

std::vector<double> laplacian_eigenvalues(const Graph& graph) {
  const Eigen::Index n = graph.nodes();
  DenseMatrix laplacian = DenseMatrix::Zero(n, n);
  for (NodeId i = 0; i < graph.nodes(); ++i) {
    laplacian(i, i) = static_cast<double>(graph.degree(i));
    for (const NodeId j : graph.neighbors(i)) laplacian(i, j) = -1;
  }
  const Column values = symmetric_eigenvalues(laplacian);
  return {values.data() + 1, values.data() + n};  // without the zero, which comes first
}

// Sorts the values and replaces values that agree by their mean.
std::vector<double> joined(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  const double same = kSameEigenvalue * values.back();
  std::vector<double> distinct;
  for (std::size_t first = 0; first < values.size();) {
    std::size_t last = first;
    double sum = 0;
    for (; last < values.size() && values[last] - values[first] <= same; ++last)
      sum += values[last] - values[first];
    distinct.push_back(values[first] + sum / static_cast<double>(last - first));
    first = last;
  }
  return distinct;
}

}  // namespace

std::vector<double> distinct_laplacian_eigenvalues(const Graph& graph) {
  const auto sides = cayley_sides(graph);
  return joined(sides.empty() ? laplacian_eigenvalues(graph) : cayley_eigenvalues(graph, sides));
}

std::vector<double> leja_order(std::vector<double> values, double tie) {
  std::vector<double> ordered;
  std::vector<double> distance(values.size(), 0);  // logarithm of the product
  auto next = values.size() - 1;
  while (ordered.size() < values.size()) {
    const double taken = values[next];
    ordered.push_back(taken);
    for (std::size_t k = 0; k < values.size(); ++k)
      distance[k] += std::log(std::abs(values[k] - taken));  // minus infinity for `taken`
    const double least = *std::max_element(distance.begin(), distance.end()) - tie;
    next = 0;
    while (distance[next] < least) ++next;
  }
  return ordered;
}

}  // namespace starling::topology
