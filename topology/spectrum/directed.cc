// The spectrum of W on a directed graph.
#include <algorithm>
#include <cmath>
#include <utility>

#include "topology/dense.h"
#include "topology/directed_matrix.h"
#include "topology/random.h"
#include "topology/spectrum/closed_form.h"

namespace starling::topology {
namespace {

constexpr NodeId kDenseDirected = 400;  // a second or two
constexpr Eigen::Index kBasis = 40;     // vectors of a Krylov space
constexpr Eigen::Index kRestarts = 2000;
constexpr double kTolerance = 1e-10;  // of a residual

// C = W, or W^T if only the rows of W sum to one. So the columns of C always sum to one, and C has
// the eigenvalues of W.
class ColumnStochastic {
 public:
  ColumnStochastic(const DirectedMatrix& matrix, Stochastic sums)
      : matrix_(matrix), transposed_(sums == Stochastic::rows) {}
  Eigen::Index size() const { return matrix_.graph.nodes(); }
  void apply(const double* x, double* y, bool transpose = false) const {
    const auto n = static_cast<std::size_t>(size());
    if (transpose == transposed_)
      multiply(matrix_, {x, n}, {y, n});
    else
      scatter(x, y);
  }
  DenseMatrix dense() const {
    DenseMatrix result(size(), size());
    for (Eigen::Index j = 0; j < size(); ++j) {
      const Column unit = Column::Unit(size(), j);
      apply(unit.data(), result.col(j).data());
    }
    return result;
  }

 private:
  void scatter(const double* x, double* y) const {
    for (NodeId i = 0; i < matrix_.graph.nodes(); ++i) y[i] = matrix_.diagonal[i] * x[i];
    for (NodeId i = 0; i < matrix_.graph.nodes(); ++i) {
      const auto sources = matrix_.graph.sources(i);
      for (std::size_t k = 0; k < sources.size(); ++k) y[sources[k]] += matrix_.row(i)[k] * x[i];
    }
  }
  const DirectedMatrix& matrix_;
  bool transposed_;
};

void center(double* x, Eigen::Index n) {
  Eigen::Map<Column> vector(x, n);
  vector.array() -= vector.mean();
}

// P C P, where P removes the mean: the eigenvalues of C without the 1.
Product centered(const ColumnStochastic& c) {
  return [&c](const double* x, double* y) {
    Column in = Eigen::Map<const Column>(x, c.size());
    center(in.data(), c.size());
    c.apply(in.data(), y);
    center(y, c.size());
  };
}

Column random_start(Eigen::Index n) {
  RandomStream stream(1, Purpose::weights);
  Column start(n);
  for (double& value : start) value = stream.normal();
  return start;
}

double residual(const ColumnStochastic& c, const ComplexPair& pair) {
  const Column real = pair.vector.real(), imaginary = pair.vector.imag();
  Column y(c.size());
  Eigen::VectorXcd product(c.size());
  c.apply(real.data(), y.data());
  product.real() = y;
  c.apply(imaginary.data(), y.data());
  product.imag() = y;
  return (product - pair.value * pair.vector).norm() / pair.vector.norm();
}

template <class Found>
auto require_found(std::optional<Found> found, Eigen::Index nodes, const char* what) {
  if (!found)
    throw GraphError(std::string(what) + " of this directed graph of " + std::to_string(nodes) +
                     " nodes was not found: it mixes too slowly for Arnoldi to converge");
  return std::move(*found);
}

ComplexPair second_dense(const ColumnStochastic& c) {
  DenseMatrix matrix = c.dense();
  matrix.rowwise() -= matrix.colwise().mean().eval();
  return largest_eigenpair(matrix);
}

ComplexPair second_arnoldi(const ColumnStochastic& c) {
  return require_found(
      largest_pair(centered(c), random_start(c.size()), kBasis, kRestarts, kTolerance), c.size(),
      "the second eigenvalue");
}

// p = C p with sum p = 1. The equations of p = C p are dependent, so the sum replaces the last one.
Column perron_dense(const ColumnStochastic& c) {
  DenseMatrix matrix = DenseMatrix::Identity(c.size(), c.size()) - c.dense();
  matrix.bottomRows(1).setOnes();
  return solve(matrix, Column::Unit(c.size(), c.size() - 1));
}

Column perron_arnoldi(const ColumnStochastic& c) {
  const Product product = [&c](const double* x, double* y) { c.apply(x, y); };
  const Column p =
      require_found(largest_pair(product, random_start(c.size()), kBasis, kRestarts, kTolerance),
                    c.size(), "the Perron vector")
          .vector.real();
  return p / p.sum();
}

double norm_dense(const ColumnStochastic& c) {
  DenseMatrix matrix = c.dense();
  matrix.array() -= 1.0 / static_cast<double>(c.size());
  return largest_singular_value(matrix);
}

// From the largest eigenvalue of (C - J)^T (C - J).
double norm_lanczos(const ColumnStochastic& c) {
  const Product gram = [&c](const double* x, double* y) {
    Column in = Eigen::Map<const Column>(x, c.size()), middle(c.size());
    center(in.data(), c.size());
    c.apply(in.data(), middle.data());
    c.apply(middle.data(), y, true);
    center(y, c.size());
  };
  return std::sqrt(require_found(largest_symmetric_pair(gram, random_start(c.size()), kBasis,
                                                        kRestarts, kTolerance),
                                 c.size(), "|W - J|")
                       .value);
}

}  // namespace

void require_strongly_connected(const Digraph& graph) {
  if (strongly_connected(graph)) return;
  for (const bool forward : {true, false}) {
    std::vector<bool> seen(graph.nodes(), false);
    std::vector<NodeId> open = {0};
    seen[0] = true;
    while (!open.empty()) {
      const NodeId i = open.back();
      open.pop_back();
      for (const NodeId j : forward ? graph.targets(i) : graph.sources(i))
        if (!seen[j]) {
          seen[j] = true;
          open.push_back(j);
        }
    }
    const auto missing = std::find(seen.begin(), seen.end(), false) - seen.begin();
    if (missing == graph.nodes()) continue;
    const std::string other = std::to_string(missing);
    throw GraphError("the graph is not strongly connected: there is no path from node " +
                     (forward ? "0 to node " + other : other + " to node 0"));
  }
}

DirectedSpectrum directed_spectrum(const DirectedMatrix& matrix) {
  require_strongly_connected(matrix.graph);
  DirectedSpectrum found;
  found.sums = stochastic_sums(matrix);
  const NodeId n = matrix.graph.nodes();
  const bool both = found.sums == Stochastic::both;
  if (both) found.perron.assign(n, 1 / static_cast<double>(n));
  if (n == 1) {
    found.norm = 0;
    found.method = "closed form";
    return found;
  }
  if (const auto gap = both ? circulant_gap(matrix) : std::nullopt) {
    found.gap = *gap;
    found.norm = 1 - *gap;
    found.method = "closed form";
    return found;
  }
  const ColumnStochastic c(matrix, found.sums);
  const bool dense = n <= kDenseDirected;
  const ComplexPair second = dense ? second_dense(c) : second_arnoldi(c);
  found.gap = 1 - std::abs(second.value);
  found.residual = residual(c, second);
  found.method = dense ? "dense" : "arnoldi";
  if (both) {
    found.norm = dense ? norm_dense(c) : norm_lanczos(c);
  } else {
    const Column p = dense ? perron_dense(c) : perron_arnoldi(c);
    found.perron.assign(p.begin(), p.end());
  }
  return found;
}

long long rounds_to(const DirectedSpectrum& spectrum, double target) {
  if (target >= 1) return 0;
  const double rounds = std::ceil(std::log(target) / std::log1p(-spectrum.gap));
  if (!(rounds < 9e18)) throw GraphError("no number of rounds reaches the target: the slem is 1");
  return std::max(static_cast<long long>(rounds), 1LL);  // also for a slem of 0
}

}  // namespace starling::topology
