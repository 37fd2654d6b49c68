#include "consensus/studies/descent/sandwich.h"

#include <numeric>
#include <unordered_map>

#include "consensus/objectives/linear_derivatives.h"
#include "consensus/objectives/row_basis.h"
#include "consensus/studies/objectives/cox_derivatives.h"

namespace starling::descent {

namespace {

Column packed_triangle(const std::vector<double>& square, Index d, std::size_t stride) {
  Column packed(packed_size(d));
  for (Index i = 0; i < d; ++i)
    std::copy_n(&square[static_cast<std::size_t>(i) * stride], i + 1, &packed[packed_size(i)]);
  return packed;
}

// Sparse rows stay sparse here.
Column meat_of_rows(const Problem& problem, const DataRows& rows, const double* x,
                    const double* basis) {
  const auto d = static_cast<std::size_t>(problem.dimension);
  std::vector<double> square(d * d), gradient(d);
  double value = 0;
  linear_derivatives(rows, problem.loss, 0, {x, basis, &value, gradient.data(), square.data()},
                     SecondOrder::squared_slopes);
  return static_cast<double>(rows.count()) * packed_triangle(square, problem.dimension, d);
}

void add_clusters(const Problem& problem, const DataRows& rows, const double* x,
                  const double* basis, OuterProducts& squares) {
  const auto outputs = static_cast<std::size_t>(problem.outputs);
  const double* const cluster = rows.data().cluster;
  std::vector<std::uint64_t> order(rows.count());
  std::iota(order.begin(), order.end(), std::uint64_t{0});
  std::ranges::stable_sort(order, {}, [&](std::uint64_t row) { return cluster[row]; });
  std::vector<double> scores = rows.scores(x, outputs), u(rows.columns() * outputs);
  DenseRows dense(rows, basis);
  for (std::size_t k = 0; k < order.size(); ++k) {
    const std::uint64_t row = order[k];
    double* const slopes = &scores[row * outputs];
    *slopes += rows.offset(row);
    loss_derivatives(problem.loss, rows.label(row), outputs, slopes, nullptr, 1);
    const double* const a = dense.at(row);
    for (std::size_t j = 0; j < rows.columns(); ++j)
      add_scaled(&u[j * outputs], rows.weight(row) * a[j], slopes, outputs);
    if (k + 1 < order.size() && cluster[order[k + 1]] == cluster[row]) continue;
    squares.add(1, u.data());
    std::ranges::fill(u, 0.0);
  }
}

// With the gradients of the sum of the losses, not of their mean.
Column own_meat(const Problem& problem, const DataRows& rows, const double* x,
                const double* basis) {
  if (!problem.survival && !rows.data().cluster) return meat_of_rows(problem, rows, x, basis);
  const auto d = static_cast<std::size_t>(problem.dimension);
  OuterProducts squares(d);
  if (problem.survival) {
    const std::vector<double> residuals = cox_residuals(
        rows, Hazards(rows, RiskSets(rows), rows.scores(x)), basis, cluster_numbers(rows));
    for (std::size_t at = 0; at < residuals.size(); at += d) squares.add(1, &residuals[at]);
  } else {
    add_clusters(problem, rows, x, basis, squares);
  }
  return packed_triangle(squares.finish(), problem.dimension, gram_stride(d));
}

}  // namespace

std::vector<std::uint64_t> cluster_numbers(const DataRows& rows) {
  std::vector<std::uint64_t> numbers(rows.count());
  std::unordered_map<double, std::uint64_t> seen;
  const double* const cluster = rows.data().cluster;
  for (std::uint64_t row = 0; row < rows.count(); ++row)
    numbers[row] = cluster ? seen.emplace(cluster[row], seen.size()).first->second : row;
  return numbers;
}

// The entries travel in units of the Hessian's diagonal, so that small columns keep their digits.
// In a basis, they are already of one size.
template <class Real>
Task<Column> sum_meat(Context<Real>& self, const Problem& problem, const Iterate& here,
                      const Column& basis, const FitTotals& totals) {
  constexpr int kRoom = 8;  // bits above the size that the model predicts
  const starling_data data = self.data();
  const DataRows rows(&data, "robust errors");
  const double share = self.share(self.rank()) / static_cast<double>(rows.count());
  const Column units =
      packed_diagonal(here.hessian, problem.dimension).unaryExpr([&](double entry) {
        return entry > 0 && basis.size() == 0 ? std::ldexp(1.0, -std::ilogb(entry) / 2) : 1;
      });
  Summand meat;
  meat.values = share * share *
                own_meat(problem, rows, here.x.data(), basis.size() > 0 ? basis.data() : nullptr);
  scale_packed(meat.values, units);
  const double expected = (problem.quadratic() ? 2 * here.value : 1) / totals.rows;
  if (std::isnormal(expected)) meat.exponent = std::ilogb(expected) + kRoom;
  const std::vector<Summand*> parts(1, &meat);
  const SumOutcome outcome = co_await exact_sum(self, parts);
  if (!outcome.finite) co_return Column();
  scale_packed(meat.values, units.cwiseInverse());
  co_return std::move(meat.values);
}

template Task<Column> sum_meat(Context<float>&, const Problem&, const Iterate&, const Column&,
                               const FitTotals&);
template Task<Column> sum_meat(Context<double>&, const Problem&, const Iterate&, const Column&,
                               const FitTotals&);

}  // namespace starling::descent
