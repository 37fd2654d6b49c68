#pragma once

#include <cstdint>
#include <vector>

#include "consensus/objectives/starling_objective.h"
#include "modules.h"

// Generated problems with known optimum. Their numbers come from one SplitMix64 stream with the key
// `seed`, so that other programs can generate the same problems.
namespace starling::objectives {

// Quadratics with equal spectrum on all nodes, but different eigenvectors and centers.
//
//   f_i(x) = 1/2 (x - c_i)^T A_i (x - c_i)
//   A_i    = H_i diag(lam) H_i,   H_i = I - 2 v_i v_i^T / |v_i|^2
//   lam_j  = mu kappa^{j/(d-1)}   from mu = 1/kappa to L = 1; lam = 1 if d = 1
//   v_i    = v_0 + spread u_i
//
//   stream: v_0, then for each node u_i and c_i / heterogeneity, d symmetric() numbers each
struct QuadraticFamily {
  std::uint64_t dimension = 10;
  double kappa = 100, heterogeneity = 1, spread = 0.3;
  std::uint64_t seed = 1;
  std::uint32_t nodes = 1;

  std::vector<double> spectrum() const;  // lam, ascending
  // Computes v_i and c_i of one node without generating those of the others.
  void node(std::uint32_t i, std::vector<double>& v, std::vector<double>& c) const;

  // The minimizer x of the mean: (sum A_i) x = sum A_i c_i. A dense solver finds it up to
  // kDenseDimension; beyond, conjugate gradients find it to a relative residual of 1e-14.
  std::vector<double> optimum() const;
  struct Bounds {
    double largest, smallest;
  };
  // The extreme eigenvalues of the mean of the A_i; beyond kDenseDimension their bounds L and mu.
  Bounds mean_spectrum() const;

  static constexpr std::uint64_t kDenseDimension = 2000;
};

// y = A x for one node, in O(d). x and y may be the same vector. Returns x^T A x.
double apply_quadratic(const std::vector<double>& spectrum, const std::vector<double>& v,
                       const double* x, double* y);

// Dense rows with |a| <= 1 and labels 0 and 1.
struct ReferenceSamples {
  std::vector<double> value, label;
  starling_data view(std::uint64_t columns) const {
    starling_data data{};
    data.rows = label.size();
    data.columns = columns;
    data.classes = 2;
    data.value = value.data();
    data.label = label.data();
    return data;
  }
};

// Data for logistic regression. One hidden plane w, with noise, labels the rows of all nodes. The
// rows of each node lie around a shift of its own.
//
//   stream: w = 3 uni(d);  for each node: shift = heterogeneity/2 uni(d);
//           for each row: a = uni(d) + shift, a /= max(1, |a|), label = w.a + 0.3 uni() > 0
//
// uni(d) stands for d symmetric() numbers.
struct LogisticFamily {
  std::uint64_t dimension = 8, samples = 40;  // samples: rows per node
  double heterogeneity = 1;
  std::uint64_t seed = 7;

  // Computes the rows of one node without generating those of the others.
  ReferenceSamples node(std::uint32_t i) const;
};

}  // namespace starling::objectives
