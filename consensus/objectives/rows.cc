#include "consensus/objectives/rows.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <string>

#include "consensus/objectives/objective.h"
#include "topology/dense.h"
#include "topology/random.h"

namespace starling::objectives {
namespace {

[[noreturn]] void refuse_rows(std::string_view objective, const std::string& why) {
  throw ObjectiveError(std::string(objective) + ": " + why);
}

void require_finite(std::string_view objective, const char* name, const double* values,
                    std::uint64_t size) {
  if (all_finite(std::span(values, size))) return;
  const auto* end = values + size;
  const auto* bad = std::find_if(values, end, [](double value) { return !std::isfinite(value); });
  if (bad != end)
    refuse_rows(objective, std::string(name) + " " + std::to_string(bad - values) +
                               " of the data is not finite");
}

}  // namespace

Batch BatchSampler::draw(std::uint64_t seed, std::uint64_t step, std::uint64_t size) {
  if (size >= rows_) return {nullptr, rows_};
  const std::uint64_t batches = (rows_ + size - 1) / size;
  const std::uint64_t begin = step % batches * size;
  return {order(seed, step / batches).data() + begin, std::min(size, rows_ - begin)};
}

const std::vector<std::uint64_t>& BatchSampler::order(std::uint64_t seed, std::uint64_t epoch) {
  if (order_.empty() || seed != seed_ || epoch != epoch_) {
    order_.resize(rows_);
    std::iota(order_.begin(), order_.end(), std::uint64_t{0});
    RandomStream stream(seed, Purpose::batch, node_, static_cast<std::uint32_t>(epoch));
    shuffle(order_, stream);
    seed_ = seed;
    epoch_ = epoch;
  }
  return order_;
}

DataRows::DataRows(const starling_data* data, std::string_view objective, bool labeled) {
  if (!data || data->rows == 0) refuse_rows(objective, "needs data: set objective.data = FILE");
  data_ = *data;
  if (data_.columns == 0 || data_.columns > std::numeric_limits<std::uint32_t>::max())
    refuse_rows(objective, "the data has " + std::to_string(data_.columns) +
                               " columns; allowed are 1 to 4294967295");
  if ((!data_.value && !narrow()) || (data_.column && !data_.row_begin))
    refuse_rows(objective, "the data has no values");
  if (labeled && !data_.label) refuse_rows(objective, "needs labels: set objective.labels = FILE");
  std::uint64_t values = data_.rows * data_.columns;
  if (data_.column) {
    if (data_.row_begin[0] != 0) refuse_rows(objective, "row 0 of the data does not start at 0");
    for (std::uint64_t row = 0; row < data_.rows; ++row)
      if (data_.row_begin[row + 1] < data_.row_begin[row])
        refuse_rows(objective, "row " + std::to_string(row) + " of the data ends before its start");
    values = data_.row_begin[data_.rows];
    for (std::uint64_t k = 0; k < values; ++k)
      if (data_.column[k] >= data_.columns)
        refuse_rows(objective, "the data names column " + std::to_string(data_.column[k]) +
                                   " but has " + std::to_string(data_.columns) + " columns");
  }
  if (!narrow()) require_finite(objective, "value", data_.value, values);  // or their reader has
  if (labeled) require_finite(objective, "label", data_.label, data_.rows);
}

double* DataRows::room() const {
  thread_local std::vector<double> values;
  if (narrow()) values.resize(columns());
  return values.data();
}

void require_classes(const DataRows& rows, std::string_view objective) {
  const std::uint64_t classes = rows.classes();
  if (classes < 2)
    refuse_rows(objective,
                "needs data with 2 or more classes; this data has " + std::to_string(classes));
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double label = rows.label(row);
    if (!(label >= 0 && label < static_cast<double>(classes) && label == std::floor(label)))
      refuse_rows(objective, "the label of row " + std::to_string(row) +
                                 " is not a class from 0 to " + std::to_string(classes - 1));
  }
}

std::uint64_t on_their_side(const DataRows& rows, const double* x) {
  const std::vector<double> scores = rows.scores(x);
  std::uint64_t correct = 0;
  for (std::uint64_t row = 0; row < rows.count(); ++row)
    correct += (scores[row] + rows.offset(row) > 0) == (rows.label(row) > 0.5);
  return correct;
}

std::vector<double> DataRows::for_entries(const double* x, std::uint64_t outputs) const {
  std::vector<double> moved(x, x + columns() * outputs);
  for (std::uint64_t j = 0; data_.shift && j + 1 < columns(); ++j)
    add_scaled(&moved[(columns() - 1) * outputs], -data_.shift[j], x + j * outputs, outputs);
  return moved;
}

std::vector<double> DataRows::scores(const double* x, std::uint64_t outputs) const {
  const std::vector<double> w = for_entries(x, outputs);
  std::vector<double> z(count() * outputs);
  in_ranges(count(), work(count()) * outputs, [&](std::size_t begin, std::size_t end) {
    const Batch part{nullptr, end - begin, begin};
    if (outputs == 1) {
      through(part, w.data(), nullptr,
              [&](std::uint64_t row, double score) { return z[row] = score; });
    } else if (sparse()) {
      for (std::uint64_t row = begin; row < end; ++row) {
        const auto [column, value, size] = entries(row);
        row_blocks().entry_scores(column, value, size, w.data(), outputs, &z[row * outputs]);
      }
    } else {
      for_each_block(part, [&](const double* const* rows, std::uint64_t size, std::uint64_t first) {
        row_blocks().scores(rows, size, columns(), w.data(), outputs,
                            &z[(begin + first) * outputs]);
      });
    }
  });
  return z;
}

void DataRows::normal_product(const double* x, double* y) const {
  gradient_of({nullptr, count()}, x, y,
              [&](std::uint64_t row, double product, double&) { return weight(row) * product; });
}

double DataRows::regularize(double l2, std::uint64_t outputs, const double* x,
                            double* gradient) const {
  const std::uint64_t dimension = columns() * outputs;
  if (penalized_equally()) {
    if (gradient) add_scaled(gradient, l2, x, dimension);
    return l2 / 2 * dot_in_order(x, x, dimension);
  }
  double sum = 0;
  for (std::uint64_t j = 0; j < columns(); ++j) {
    const double factor = l2 * penalty(j), *const from = x + j * outputs;
    if (gradient) add_scaled(gradient + j * outputs, factor, from, outputs);
    sum += factor / 2 * dot_in_order(from, from, outputs);
  }
  return sum;
}

namespace {

constexpr std::uint64_t kDenseColumns = 256;
constexpr std::size_t kLanczosSteps = 200;
constexpr double kRounding = 1e-14;  // relative error of the eigenvalue solver

// A^T A
DenseMatrix normal_matrix(const DataRows& rows) {
  const auto d = static_cast<Eigen::Index>(rows.columns());
  DenseMatrix gram(d, d);
  rows.sum_over({nullptr, rows.count()}, rows.columns(), gram.data(),
                [&](const Batch& part, double* into) {
                  std::vector<double> room(rows.columns());
                  for (std::uint64_t row = part.first; row < part.first + part.size; ++row) {
                    const double* const a = rows.sparse() ? nullptr : rows.values(row, room.data());
                    rows.for_each(row, [&](std::uint64_t j, double value) {
                      double* const to = into + j * rows.columns();
                      a ? add_scaled(to, rows.weight(row) * value, a, rows.columns())
                        : rows.add(row, rows.weight(row) * value, to);
                    });
                  }
                  return 0.0;
                });
  return gram;
}

NormalSpectrum dense_spectrum(const DenseMatrix& matrix) {
  const Column eigenvalues = symmetric_eigenvalues(matrix);
  const double largest = eigenvalues[eigenvalues.size() - 1], slack = kRounding * largest;
  return {std::max(0.0, eigenvalues[0] - slack), largest + slack};
}

// Subtracts the projections of w on the basis. Rounding makes a second pass necessary.
void orthogonalize(std::vector<double>& w, const std::vector<std::vector<double>>& basis) {
  for (int pass = 0; pass < 2; ++pass)
    for (const auto& q : basis)
      add_scaled(w.data(), -dot_in_order(w.data(), q.data(), w.size()), q.data(), w.size());
}

// An upper bound of the largest eigenvalue of a matrix of this rank, given by its product with a
// vector. After each step an eigenvalue lies within beta |s| of the Ritz value theta, where s is
// the last entry of the Ritz vector.
template <class Product>
double lanczos_largest(std::size_t d, std::size_t rank, Product product) {
  const std::size_t most = std::min({kLanczosSteps, d, rank});
  std::vector<std::vector<double>> basis;
  std::vector<double> alpha, beta, q(d), w(d);
  SplitMix64 random(1);
  for (double& entry : q) entry = random.symmetric();
  // This product removes the null space from the start vector.
  product(q.data(), w.data());
  double norm = std::sqrt(dot_in_order(w.data(), w.data(), d)), bound = 0;
  if (norm == 0) return 0;
  for (std::size_t k = 0; k < most; ++k) {
    for (std::size_t j = 0; j < d; ++j) q[j] = w[j] / norm;
    product(q.data(), w.data());
    alpha.push_back(dot_in_order(q.data(), w.data(), d));
    basis.push_back(q);
    orthogonalize(w, basis);
    norm = std::sqrt(dot_in_order(w.data(), w.data(), d));
    const auto size = static_cast<Eigen::Index>(alpha.size());
    const SymmetricEigen ritz = tridiagonal_eigen(Eigen::Map<const Column>(alpha.data(), size),
                                                  Eigen::Map<const Column>(beta.data(), size - 1));
    const double theta = ritz.values[size - 1];
    const double residual = norm * std::abs(ritz.vectors(size - 1, size - 1));
    bound = theta + residual;
    if (residual <= 1e-12 * theta || norm <= 1e-14 * theta) break;
    beta.push_back(norm);
  }
  return bound * (1 + kRounding);
}

}  // namespace

NormalSpectrum normal_spectrum(const DataRows& rows) {
  if (rows.columns() <= kDenseColumns) return dense_spectrum(normal_matrix(rows));
  return {0, lanczos_largest(rows.columns(), rows.count(),
                             [&](const double* x, double* y) { rows.normal_product(x, y); })};
}

Curvature intercept_curvature(const DataRows& rows, double l2, const LossCurvature& loss) {
  const std::uint64_t d = rows.columns();
  const double m = static_cast<double>(rows.count());
  Column ridge(static_cast<Eigen::Index>(d));
  double weakest = std::numeric_limits<double>::infinity();
  for (std::uint64_t j = 0; j < d; ++j) {
    const double own = ridge[static_cast<Eigen::Index>(j)] = l2 * rows.penalty(j);
    if (rows.penalty(j) > 0) weakest = std::min(weakest, own);
  }
  Curvature found{0, std::isfinite(weakest) ? weakest : 0};
  if (d <= kDenseColumns) {
    const DenseMatrix normal = normal_matrix(rows) / m;
    const auto ends = [&](double factor) {
      DenseMatrix hessian = factor * normal;
      hessian.diagonal() += ridge;
      return dense_spectrum(hessian);
    };
    found.smoothness = ends(loss.most).largest;
    found.strong_convexity =
        std::max(found.strong_convexity, loss.kept * ends(loss.at_zero).smallest);
  } else {
    found.smoothness = lanczos_largest(d, d, [&](const double* x, double* y) {
      rows.normal_product(x, y);
      for (std::uint64_t j = 0; j < d; ++j)
        y[j] = loss.most / m * y[j] + ridge[static_cast<Eigen::Index>(j)] * x[j];
    });
  }
  found.strong_convexity = std::max(found.strong_convexity, 1e-5 * found.smoothness);
  return found;
}

}  // namespace starling::objectives
