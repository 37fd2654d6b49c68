#pragma once

#include <string>
#include <vector>

#include "topology/mixing_matrix.h"

namespace starling::topology {

// The ends of the spectrum of W off the mean: lambda_n <= ... <= lambda_2 < 1.
//
// The gap is stored instead of lambda_2. On a ring of 10^5 nodes it is 1.3e-9, and 1 - lambda_2
// would keep only six digits of it. For n = 1 there is no eigenvalue off the mean; both ends are 0.
struct Spectrum {
  double gap_2 = 1;  // 1 - lambda_2
  double lambda_n = 0;
  double residual_2 = 0;  // |W v - lambda v| of the returned pair, |v| = 1; 0 for a closed form
  double residual_n = 0;
  // Error bounds of gap_2 and lambda_n: min(residual, residual^2 / distance to the other
  // eigenvalues), with a distance that the next Ritz value estimates; 0 for a closed form.
  double error_2 = 0;
  double error_n = 0;
  // "closed form", "dense", "lanczos", "multigrid", "shift-invert"; "a + b": a found lambda_2.
  std::string method;

  double lambda_2() const { return 1 - gap_2; }
  double slem() const;  // max(|lambda_2|, |lambda_n|)
  double gap() const;   // 1 - slem, without cancellation
};

// A closed form where the graph is recognized and all weights are equal, dense up to 1000 nodes.
// Above that, the graph decides which method comes first; the next method tries what one does not
// reach:
//
//   trees, narrow grids, chains      inverse iteration by sparse Cholesky, with little fill-in
//   expanders, random graphs         Lanczos for both ends at once, a few hundred products
//   grids, geometric graphs          block iteration preconditioned by multigrid, a few tens of
//                                    cycles: the gap is small, and Lanczos would take too long.
//                                    Also for the lower end of bipartite graphs
//
// Norms are those in which W is symmetric: |v|^2 = sum_i pi_i v_i^2.
//
// The error of gap_2 is at most 1e-7 of gap_2: the certificate proves an eigenvalue that close.
// That it is the second one relies on the random start, as in every such iteration.
// Cost      10^6 nodes: seconds to about a minute, below 4 GiB (docs/internals/benchmarks.md).
// Errors    GraphError for a disconnected graph, for a W that does not contract, and when no method
//           reaches its tolerance: a value that may be wrong is never returned.
Spectrum spectrum(const MixingMatrix& matrix);

// An eigenvector to lambda_2, the slowest mode of W; for I - Laplacian this is the Fiedler vector.
// Its signs split the graph at its bottleneck.
//
// W z = lambda_2 z, sum_i pi_i z_i^2 = 1, and the entry of largest size is positive (the first one,
// if several are equal). Where lambda_2 is multiple, this is one of many such vectors.
// Requires  two nodes or more.
// Errors    as spectrum().
std::vector<double> slowest_mode(const MixingMatrix& matrix);

// The ends of the Laplacian's spectrum off the mean: l_2 is the smallest nonzero eigenvalue, l_n
// the largest. For one node both are 1, so that W = I - a Laplacian stays finite.
struct LaplacianSpectrum {
  double l_2 = 1, l_n = 1;
  std::string method;
};
LaplacianSpectrum laplacian_spectrum(const Graph& graph);

// The worst-case factor on the disagreement over one mix of K gossip steps; both bounds are tight.
//
//   plain      slem^K
//   chebyshev  1 / T_K(xi),  xi = (2 - a - b) / (b - a),  a = lambda_n, b = lambda_2
double plain_contraction(const Spectrum& spectrum, int steps);
double chebyshev_contraction(const Spectrum& spectrum, int steps);

// The least K with contraction <= target. Errors: GraphError when no K suffices (slem = 1).
long long plain_steps(const Spectrum& spectrum, double target);
long long chebyshev_steps(const Spectrum& spectrum, double target);

}  // namespace starling::topology
