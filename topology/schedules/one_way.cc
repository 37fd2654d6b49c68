// How long the nodes of a directed graph need to agree.
//
// Eigenvalues do not tell. A directed W need not be normal, so the disagreement may keep its size
// for as many rounds as the diameter, whatever the slem is. And push-sum divides by weights that
// may be as small as 2^-n. So we measure the powers themselves. With C = W, or its transpose if
// only the rows sum to one, and w = C^K 1:
//
//   error(K) = |diag(s) C^K (I - J)|_2,     s_i = max(1 / w_i, |w| / sqrt(n))
//
// The first term of s_i gives the error of push-sum. The second bounds |C^K - p 1^T|_2, because
// that matrix is C^K (I - J) (I - p 1^T), and the last factor has the norm sqrt(n) |p|.
#include "topology/schedules/one_way.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

#include "topology/dense.h"
#include "topology/digraph.h"
#include "topology/directed_matrix.h"
#include "topology/graph.h"
#include "topology/random.h"
#include "topology/schedule.h"
#include "topology/schedules/memo.h"
#include "topology/spectrum/closed_form.h"

namespace starling::topology {
namespace {

constexpr double kNever = std::numeric_limits<double>::infinity();
constexpr NodeId kMostSquaredNodes = 256;     // a product of dense matrices takes 10 ms
constexpr std::size_t kMostSquarings = 30;    // the rounding of C^K grows like K
constexpr double kMostProducts = 3e9;         // of single numbers: a few seconds
constexpr double kRoundingMargin = 1 - 1e-6;  // another order of sums must find the same answer

// For g standard normal, |E g|^2 >= |E|_2^2 chi^2_1. The sum over 16 vectors is below |E|_2^2 with
// a probability of 6e-8, so it serves as a bound.
constexpr Eigen::Index kProbes = 16;

// Rows are nodes, and the last column is w.
using ProbeRows = Eigen::Matrix<double, Eigen::Dynamic, kProbes + 1, Eigen::RowMajor>;

class Powers {
 public:
  explicit Powers(const DirectedMatrix& matrix)
      : matrix_(matrix),
        nodes_(matrix.graph.nodes()),
        transposed_(stochastic_sums(matrix) == Stochastic::rows) {}

  // Finds the first power 2^j that suffices, and then the binary digits of K.
  Agreement by_squaring(double target) const {
    std::vector<DenseMatrix> squares{DenseMatrix::Zero(nodes_, nodes_)};
    each_entry([&](NodeId i, NodeId j, double w) { squares[0](i, j) = w; });
    while (!suffices(squares.back(), target)) {
      if (squares.size() > kMostSquarings) return {kNever, false};
      DenseMatrix next = squares.back() * squares.back();
      squares.push_back(std::move(next));
    }
    DenseMatrix too_few = DenseMatrix::Identity(nodes_, nodes_);
    double rounds = 1;
    for (std::size_t j = squares.size() - 1; j-- > 0;) {
      DenseMatrix more = too_few * squares[j];
      if (suffices(more, target)) continue;
      too_few = std::move(more);
      rounds += std::ldexp(1, static_cast<int>(j));
    }
    return {rounds, true};
  }

  Agreement by_probes(double target) const {
    constexpr std::uint64_t kChecksPerDoubling = 64;
    ProbeRows now = probes(), next(nodes_, kProbes + 1);
    const auto most = std::max<std::uint64_t>(affordable_rounds(matrix_) / (kProbes + 1), 2);
    double halfway = 0;
    for (std::uint64_t k = 1, check = 1; k <= most; ++k) {
      next.setZero();
      each_entry([&](NodeId i, NodeId j, double w) { next.row(i) += w * now.row(j); });
      now.swap(next);
      if (k == most / 2) halfway = error_of(now);
      if (k < check) continue;
      check = k + 1 + k / kChecksPerDoubling;
      if (error_of(now) <= target) return {static_cast<double>(k), true};
    }
    const double last = error_of(now), made = static_cast<double>(most);
    if (!(last < halfway)) return {kNever, false};
    return {std::ceil(made + made / 2 * std::log(target / last) / std::log(last / halfway)), false};
  }

  static std::uint64_t affordable_rounds(const DirectedMatrix& matrix) {
    return static_cast<std::uint64_t>(
        kMostProducts / static_cast<double>(matrix.graph.nodes() + matrix.graph.arcs()));
  }

 private:
  // Calls visit(i, j, c_ij).
  template <class Visit>
  void each_entry(Visit visit) const {
    for (NodeId i = 0; i < nodes_; ++i) {
      visit(i, i, matrix_.diagonal[i]);
      const auto sources = matrix_.graph.sources(i);
      const auto row = matrix_.row(i);
      for (std::size_t k = 0; k < sources.size(); ++k)
        transposed_ ? visit(sources[k], i, row[k]) : visit(i, sources[k], row[k]);
    }
  }

  // s of the equation above. A weight that has underflowed makes it infinite.
  Column scales(const Column& w) const {
    const double spread = w.norm() / std::sqrt(static_cast<double>(nodes_));
    if (transposed_) return Column::Constant(nodes_, spread);
    return w.cwiseInverse().cwiseMax(spread);
  }

  bool suffices(const DenseMatrix& power, double target) const {
    const Column w = power.rowwise().sum();
    const DenseMatrix error = scales(w).asDiagonal() * (power.colwise() - w / nodes_);
    const double frobenius = error.norm();  // between |error|_2 and sqrt(n) times that
    if (frobenius <= target) return true;
    return frobenius <= target * std::sqrt(static_cast<double>(nodes_)) &&
           largest_singular_value(error) <= target;
  }

  ProbeRows probes() const {
    ProbeRows rows(nodes_, kProbes + 1);
    RandomStream stream(1, Purpose::weights);
    for (Eigen::Index c = 0; c < kProbes; ++c) {
      for (NodeId i = 0; i < nodes_; ++i) rows(i, c) = stream.normal();
      rows.col(c).array() -= rows.col(c).mean();
    }
    rows.col(kProbes).setOnes();
    return rows;
  }

  double error_of(const ProbeRows& rows) const {
    return (scales(rows.col(kProbes)).asDiagonal() * rows.leftCols<kProbes>()).norm();
  }

  const DirectedMatrix& matrix_;
  NodeId nodes_;
  bool transposed_;
};

Agreement measure_agreement(const DirectedMatrix& matrix, double target) {
  require_strongly_connected(matrix.graph);
  if (matrix.graph.nodes() == 1) return {0, true};
  if (const auto gap = circulant_gap(matrix)) {  // normal, so the slem is exact
    if (!(*gap > 0)) return {kNever, false};
    return {std::max(std::ceil(std::log(target) / std::log1p(-*gap)), 1.0), true};
  }
  const Powers powers(matrix);
  return matrix.graph.nodes() <= kMostSquaredNodes ? powers.by_squaring(target * kRoundingMargin)
                                                   : powers.by_probes(target);
}

PushGains measure_gains(const Schedule& schedule, std::uint64_t rounds) {
  const DirectedMatrix matrix = schedule.round(0);
  PushGains gains;
  if (stochastic_sums(matrix) != Stochastic::columns) return gains;
  // After these rounds, the weights hardly change.
  const double settled = std::min(rounds_to_agree(schedule, kMixContraction).rounds,
                                  static_cast<double>(Powers::affordable_rounds(matrix)) / 16);
  std::vector<double> w(matrix.graph.nodes(), 1.0), next(w.size()), first;
  for (std::uint64_t k = 1; static_cast<double>(k) <= settled; ++k) {
    multiply(matrix, w, next);
    w.swap(next);
    if (k == rounds) first = w;
    for (std::size_t i = 0; i < first.size(); ++i) {
      gains.push = std::max(gains.push, first[i] / w[i]);
      gains.pull = std::max(gains.pull, w[i] / first[i]);
    }
  }
  if (first.empty()) return gains;
  // Each mix of push_pull keeps u^T w, and makes the entries of w more alike.
  constexpr double kSettlingTimes = 4;
  for (std::uint64_t k = 1; static_cast<double>(k) <= kSettlingTimes * settled; ++k) {
    multiply(matrix, w, next);
    w.swap(next);
    if (k % rounds != 0) continue;
    for (std::size_t i = 0; i < w.size(); ++i) w[i] /= first[i];
    gains.overlap = std::min(gains.overlap, std::ranges::max(w));
  }
  return gains;
}

}  // namespace

Agreement rounds_to_agree(const Schedule& schedule, double target) {
  return schedule.memo().agreement.at(target,
                                      [&] { return measure_agreement(schedule.round(0), target); });
}

double measured_rate(const Schedule& schedule) {
  const double rounds = rounds_to_agree(schedule, kMixContraction).rounds;
  return rounds > 0 ? std::pow(kMixContraction, 1 / rounds) : 0;
}

PushGains push_gains(const Schedule& schedule, std::uint64_t rounds) {
  return schedule.memo().gains.at(rounds, [&] { return measure_gains(schedule, rounds); });
}

}  // namespace starling::topology
