#include "topology/weights/extreme_pairs.h"

#include <algorithm>
#include <cmath>

#include "topology/random.h"

namespace starling::topology {
namespace {

using Eigen::Index;

constexpr int kFirstSweeps = 30;
constexpr int kLaterSweeps = 4;  // if they are too few, the next call continues

bool converged(const ExtremePairs::End& end, Index needed, double tolerance) {
  return end.values.size() > 0 && end.residuals.head(needed).maxCoeff() <= tolerance;
}

}  // namespace

ExtremePairs::ExtremePairs(const EdgeFlows& flows, Index k) : flows_(flows) {
  std::uint32_t number = 0;
  for (End* end : {&low_, &high_}) {
    RandomStream stream(3, Purpose::weights, number++);
    end->vectors.resize(flows.nodes(), std::min(k, flows.nodes() - 1));
    for (Index i = 0; i < end->vectors.size(); ++i) end->vectors.data()[i] = stream.normal();
  }
}

void ExtremePairs::multiply(const Block& x, Block& y) const {
  y.setZero(x.rows(), x.cols());
  for (Index e = 0; e < flows_.size(); ++e) {
    const auto [u, v] = flows_.edge(e);
    const double a = flows_.root[u], b = flows_.root[v];
    const double *xu = x.row(u).data(), *xv = x.row(v).data();
    double *yu = y.row(u).data(), *yv = y.row(v).data();
    for (Index k = 0; k < x.cols(); ++k) {
      const double flow = s_[e] * (a * xu[k] - b * xv[k]);
      yu[k] += a * flow;
      yv[k] -= b * flow;
    }
  }
}

// Applies the Chebyshev polynomial T_degree of I - S, with [from, to] mapped to [-1, 1]:
// eigenvectors with eigenvalues outside of [from, to] grow.
void ExtremePairs::filter(Block& x, double from, double to, int degree) const {
  const double center = (from + to) / 2, radius = (to - from) / 2;
  Block before = x, now, next;
  multiply(before, now);
  now = (now - center * before) / radius;
  for (int k = 1; k < degree; ++k) {
    multiply(now, next);
    before = (2 / radius) * (next - center * now) - before;
    before.swap(now);
  }
  x.swap(now);
}

// Filters the vectors, makes them orthonormal, and replaces them by their Ritz vectors, with the
// outermost eigenvalue first.
void ExtremePairs::sweep(End& end, double from, double to, int degree) {
  if (degree > 0) filter(end.vectors, from, to, degree);
  DenseMatrix basis = end.vectors;
  basis -= flows_.null * (flows_.null.transpose() * basis);
  basis = orthonormal(basis);
  basis -= flows_.null * (flows_.null.transpose() * basis);
  Block image;
  multiply(basis, image);
  SymmetricEigen ritz = symmetric_eigen(basis.transpose() * image);
  if (&end == &high_) {
    ritz.values.reverseInPlace();
    ritz.vectors.rowwise().reverseInPlace();
  }
  end.values = ritz.values;
  end.vectors = basis * ritz.vectors;
  image = image * ritz.vectors;
  image -= end.vectors * end.values.asDiagonal();
  end.residuals = image.colwise().norm();
}

void ExtremePairs::follow(const Column& s, Index needed, double tolerance) {
  s_ = s;
  Column reach = Column::Zero(flows_.nodes());  // Gershgorin's upper bounds for I - W
  for (Index e = 0; e < flows_.size(); ++e) {
    const auto [u, v] = flows_.edge(e);
    reach[u] += 2 * std::abs(s[e]) / flows_.p[u];
    reach[v] += 2 * std::abs(s[e]) / flows_.p[v];
  }
  const double top = reach.maxCoeff();
  const Index last = low_.vectors.cols() - 1;
  needed = std::min(needed, last + 1);
  const int sweeps = low_.values.size() == 0 ? kFirstSweeps : kLaterSweeps;
  sweep(low_, 0, 0, 0);
  sweep(high_, 0, 0, 0);
  // The degree that separates the last needed pair from the rest of the block.
  const auto degree = [](double width, double distance) {
    const double condition = width / std::max(distance, 1e-3 * width);
    return static_cast<int>(std::clamp(3 * std::sqrt(condition), 8.0, 60.0));
  };
  for (int k = 0; k < sweeps && !converged(low_, needed, tolerance); ++k) {
    const double from = low_.values[last];
    sweep(low_, from, top, degree(top - from, from - low_.values[needed - 1]));
  }
  const double bottom = std::min(0.0, low_.values[0]);
  for (int k = 0; k < sweeps && !converged(high_, needed, tolerance); ++k) {
    const double to = high_.values[last];
    sweep(high_, bottom, to, degree(to - bottom, high_.values[needed - 1] - to));
  }
}

}  // namespace starling::topology
