#include "consensus/objectives/linear_derivatives.h"

#include <algorithm>
#include <optional>
#include <ranges>

#include "consensus/kernels/product.h"
#include "consensus/objectives/row_basis.h"
#include "consensus/objectives/wide_gradient.h"

namespace starling::objectives {

namespace {

// Adds up one range of rows, block by block. A block stays in the cache for all its products.
class RowPass {
 public:
  // wide  of `wanted`, if that is a basis with few mixed columns; else null
  RowPass(const DataRows& rows, RowLoss loss, SecondOrder order, const starling_derivatives& wanted,
          const RowBasis* wide)
      : rows_(rows),
        loss_(loss),
        order_(order),
        wanted_(wanted),
        wide_(wide),
        columns_(rows.columns()),
        outputs_(loss == RowLoss::cross_entropy ? rows.classes() : 1),
        pairs_(wanted.hessian ? triangle(outputs_) : 0),
        by_entries_(rows.sparse() && (!wanted.basis || (wide && !wide->mixes(columns_ - 1))) &&
                    (!wanted.hessian || mostly_zeros(rows))),
        stays_narrow_(rows.narrow() && outputs_ == 1 && !wanted.hessian && !wanted.basis),
        block_(block_rows(rows, wanted)),
        sums_(columns_, outputs_, wanted.hessian != nullptr),
        scores_(kBlock * outputs_),
        second_(kBlock * pairs_),
        strip_(wanted.hessian && !by_entries_ ? kBlock * kGramScratch : 0),
        dense_(by_entries_ || stays_narrow_ || is_in_place() ? 0 : block_ * columns_),
        in_basis_(wanted.basis ? kBlock * columns_ : 0) {
    if (stays_narrow_ || (by_entries_ && rows.data().shift))
      stored_x_ = rows.for_entries(wanted.x, outputs_);
    if (stays_narrow_) apply_factors(stored_x_);
    for (std::size_t k = 0; wide && k < wide->mixed().size(); ++k)
      mixed_shift_.push_back(
          rows.data().shift ? dot_in_order(rows.data().shift, wide->mixed_column(k), columns_) : 0);
  }

  void add(std::uint64_t begin, std::uint64_t end) {
    for (std::uint64_t first = begin; first < end; first += block_) {
      const std::size_t count = std::min<std::uint64_t>(block_, end - first);
      by_entries_     ? add_sparse(first, count)
      : stays_narrow_ ? add_narrow(first, count)
                      : add_dense(first, count);
    }
    if (stays_narrow_) apply_factors(sums_.gradient);
    if (by_entries_ && rows_.data().shift) subtract_shift();
  }
  RowSums& sums() { return sums_; }

 private:
  static constexpr std::size_t kBlock = 64;
  static constexpr std::size_t kShortRow = 256;  // kBlock such rows fit into every L2 cache

  // A Hessian is larger than the rows of a block, so it should be visited seldom.
  static std::size_t block_rows(const DataRows& rows, const starling_derivatives& wanted) {
    return wanted.hessian || rows.sparse() || rows.columns() <= kShortRow ? kBlock : kRowBlock;
  }

  // The dense kernel is about 16 times faster per product.
  static bool mostly_zeros(const DataRows& rows) {
    return 4 * rows.stored() < rows.count() * rows.columns();
  }
  bool is_in_place() const { return !rows_.sparse() && !rows_.narrow(); }
  double* block(std::size_t pair) { return &sums_.blocks[pair * columns_ * gram_stride(columns_)]; }

  void add_losses(std::uint64_t first, std::size_t count) {
    SplitLoss sum;
    for (std::size_t r = 0; r < count; ++r) {
      const std::uint64_t row = first + r;
      double* const z = &scores_[r * outputs_];
      double* const second = pairs_ > 0 ? &second_[r] : nullptr;
      if (!rows_.has_row_terms()) {
        sum.add(loss_derivatives(loss_, rows_.label(row), outputs_, z, second, kBlock));
        continue;
      }
      sums_.loss += weighted_derivatives(loss_, rows_.label(row), rows_.offset(row),
                                         rows_.weight(row), z, second, outputs_, kBlock);
    }
    sums_.loss += sum.value();
    for (std::size_t r = 0; order_ == SecondOrder::squared_slopes && r < count; ++r)
      for (std::size_t c = 0; c < outputs_; ++c)
        for (std::size_t e = 0; e <= c; ++e)
          second_[(triangle(c) + e) * kBlock + r] =
              scores_[r * outputs_ + c] * scores_[r * outputs_ + e];
  }

  // The rows of a block are in the cache for their second use, so the memory has time for the next.
  static void prefetch(const DataRows::Entries& a, std::uint64_t ahead) {
    constexpr std::size_t kLineValues = 8;
    for (std::size_t k = ahead; k < ahead + a.size; k += kLineValues) {
      __builtin_prefetch(a.value + k, 0, 2);
      __builtin_prefetch(a.column + k, 0, 2);
    }
  }

  void add_sparse(std::uint64_t first, std::size_t count) {
    const double* const x = stored_x_.empty() ? wanted_.x : stored_x_.data();
    for (std::size_t r = 0; r < count; ++r) {
      const DataRows::Entries a = rows_.entries(first + r);
      if (outputs_ == 1)
        scores_[r] = rows_.dot(first + r, x);
      else
        row_blocks().entry_scores(a.column, a.value, a.size, x, outputs_, &scores_[r * outputs_]);
    }
    add_losses(first, count);
    double* const gradient = sums_.gradient.data();
    const std::uint64_t ahead =
        rows_.data().row_begin[first + count] - rows_.data().row_begin[first];
    for (std::size_t r = 0; r < count; ++r) {
      prefetch(rows_.entries(first + r), ahead);
      const DataRows::Entries a = wide_ ? entries_in_basis(first + r) : rows_.entries(first + r);
      if (outputs_ > 1)
        row_blocks().entry_outer(a.column, a.value, a.size, &scores_[r * outputs_], outputs_,
                                 gradient);
      else
        for (const double slope = scores_[r];
             const auto [j, value] :
             std::views::zip(std::span(a.column, a.size), std::span(a.value, a.size)))
          gradient[j] += slope * value;
      for (std::size_t pair = 0; pair < pairs_; ++pair)
        add_square(a, second_[pair * kBlock + r], block(pair));
    }
  }

  // The mixed columns already lack their shift, because it may cancel most of their digits.
  DataRows::Entries entries_in_basis(std::uint64_t row) {
    const DataRows::Entries a = rows_.entries(row);
    const auto& mixed = wide_->mixed();
    entry_columns_.clear();
    in_basis_.clear();
    for (std::size_t k = 0, m = 0; k < a.size || m < mixed.size();) {
      if (m < mixed.size() && (k == a.size || mixed[m] <= a.column[k])) {
        entry_columns_.push_back(mixed[m]);
        in_basis_.push_back(rows_.dot(row, wide_->mixed_column(m)) - mixed_shift_[m]);
        if (k < a.size && a.column[k] == mixed[m]) ++k;
        ++m;
      } else {
        entry_columns_.push_back(a.column[k]);
        in_basis_.push_back(a.value[k] * wide_->scale(a.column[k]));
        ++k;
      }
    }
    return {entry_columns_.data(), in_basis_.data(), entry_columns_.size()};
  }

  // A row is its entries minus s times its last column, so the sums of that column correct the
  // rest.
  void subtract_shift() {
    const std::size_t last = columns_ - 1, stride = gram_stride(columns_);
    std::vector<double> s(rows_.data().shift, rows_.data().shift + columns_);
    for (std::size_t j = 0; wide_ && j < columns_; ++j)
      s[j] *= wide_->scale(j) / wide_->scale(last);
    for (std::size_t j = 0; j < last; ++j)
      add_scaled(&sums_.gradient[j * outputs_], -s[j], &sums_.gradient[last * outputs_], outputs_);
    for (std::size_t pair = 0; pair < pairs_; ++pair) {
      double* const h = block(pair);
      const std::vector<double> v(h + last * stride, h + last * stride + columns_);
      for (std::size_t j = 0; j < columns_; ++j)
        for (std::size_t k = 0; k <= j; ++k)
          h[j * stride + k] -= s[j] * v[k] + s[k] * (v[j] - s[j] * v[last]);
    }
  }

  void add_square(const DataRows::Entries& a, double weight, double* h) const {
    for (std::size_t j = 0; j < a.size; ++j) {
      double* const row = h + a.column[j] * gram_stride(columns_);
      const double factor = weight * a.value[j];
      for (std::size_t k = 0; k <= j; ++k) row[a.column[k]] += factor * a.value[k];
    }
  }

  // The factors of narrow rows apply to x and to the gradient, and not to each value.
  void apply_factors(std::vector<double>& v) const {
    for (std::size_t j = 0; j + 1 < columns_; ++j) v[j] *= rows_.data().factor[j];
  }

  void add_narrow(std::uint64_t first, std::size_t count) {
    const std::size_t last = columns_ - 1;
    const double* const mean = rows_.data().mean;
    const float* a[kBlock];
    for (std::size_t r = 0; r < count; ++r) a[r] = rows_.narrow_values(first + r);
    row_blocks().narrow_dots(a, count, last, mean, stored_x_.data(), scores_.data());
    for (std::size_t r = 0; r < count; ++r) scores_[r] += stored_x_[last];
    add_losses(first, count);
    row_blocks().narrow_add(a, count, last, mean, scores_.data(), sums_.gradient.data());
    for (std::size_t r = 0; r < count; ++r) sums_.gradient[last] += scores_[r];
  }

  const double* dense_block(std::uint64_t first, std::size_t count) {
    if (is_in_place()) {
      // The kernels read several short rows at once, which the processor does not foresee.
      for (std::size_t k = 0; columns_ <= kShortRow && k < count * columns_; k += 8)
        __builtin_prefetch(rows_.values(first) + k, 0, 2);
      return rows_.values(first);
    }
    for (std::size_t r = 0; r < count; ++r) write_dense(rows_, first + r, &dense_[r * columns_]);
    return dense_.data();
  }

  void add_dense(std::uint64_t first, std::size_t count) {
    const RowBlockKernels& kernels = row_blocks();
    const double* a[kBlock] = {};
    const auto point_to = [&](const double* values) {
      for (std::size_t r = 0; r < count; ++r) a[r] = values + r * columns_;
    };
    point_to(dense_block(first, count));
    if (outputs_ == 1)
      kernels.dots(a, count, columns_, wanted_.x, scores_.data());
    else
      kernels.scores(a, count, columns_, wanted_.x, outputs_, scores_.data());
    add_losses(first, count);
    if (wanted_.basis) {
      if (!wide_) kernels.scores(a, count, columns_, wanted_.basis, columns_, in_basis_.data());
      for (std::size_t r = 0; wide_ && r < count; ++r)
        wide_->project(a[r], &in_basis_[r * columns_]);
      point_to(in_basis_.data());
    }
    if (outputs_ == 1)
      kernels.add(a, count, columns_, scores_.data(), sums_.gradient.data());
    else
      kernels.outer(a, count, columns_, scores_.data(), outputs_, sums_.gradient.data());
    for (std::size_t pair = 0; pair < pairs_; ++pair)
      kernels.gram(a[0], count, columns_, &second_[pair * kBlock], strip_.data(), block(pair));
  }

  const DataRows& rows_;
  const RowLoss loss_;
  const SecondOrder order_;
  const starling_derivatives& wanted_;
  const RowBasis* const wide_;
  const std::size_t columns_, outputs_, pairs_;
  const bool by_entries_, stays_narrow_;
  const std::size_t block_;
  std::vector<double> stored_x_;  // for the values as they are stored; empty: x itself
  RowSums sums_;
  std::vector<double> scores_, second_, strip_, dense_, in_basis_, mixed_shift_;
  std::vector<std::uint32_t> entry_columns_;
};

// The penalty of column j is like one more row e_j, which becomes row j of the basis.
void add_penalty(const DataRows& rows, std::size_t outputs, double l2,
                 const starling_derivatives& wanted) {
  const std::size_t d = rows.columns() * outputs;
  double sum = 0;
  for (std::size_t j = 0, k = 0; j < rows.columns(); ++j)
    for (const double factor = l2 * rows.penalty(j); k < (j + 1) * outputs; ++k) {
      sum += factor * wanted.x[k] * wanted.x[k];
      if (!wanted.basis) {
        wanted.gradient[k] += factor * wanted.x[k];
        if (wanted.hessian) wanted.hessian[k * d + k] += factor;
        continue;
      }
      const double* const row = wanted.basis + j * rows.columns();
      for (std::size_t a = 0, c = k % outputs; a < rows.columns(); ++a) {
        if (row[a] == 0) continue;
        wanted.gradient[a * outputs + c] += factor * wanted.x[k] * row[a];
        for (std::size_t b = 0; wanted.hessian && b <= a; ++b)
          wanted.hessian[(a * outputs + c) * d + b * outputs + c] += factor * row[a] * row[b];
      }
    }
  *wanted.value += sum / 2;
}

// A Hessian has a product for each pair of entries in a row, and each pair of outputs.
PartsOfSum parts_of_pass(const DataRows& rows, std::uint64_t outputs, bool has_hessian) {
  const std::uint64_t m = rows.count(), d = rows.columns(),
                      pairs = has_hessian ? triangle(outputs) : 0;
  const std::uint64_t work =
      rows.work(m) * (outputs + pairs * (rows.stored() / rows.count()) / kProductsPerWork);
  return {m, work, d * (outputs + pairs * d), rows.stored()};
}

void add_sums(RowSums& total, const RowSums& more) {
  total.loss += more.loss;
  add_scaled(total.gradient.data(), 1, more.gradient.data(), more.gradient.size());
  in_ranges(more.blocks.size(), more.blocks.size(), [&](std::size_t begin, std::size_t end) {
    add_scaled(total.blocks.data() + begin, 1, more.blocks.data() + begin, end - begin);
  });
}

}  // namespace

double weighted_gradient(const DataRows& rows, RowLoss loss, const Batch& batch, double l2,
                         const double* x, double* gradient) {
  const auto m = static_cast<double>(batch.size);
  const double sum =
      rows.gradient_of(batch, x, gradient, [&](std::uint64_t row, double z, double& losses) {
        losses += weighted_derivatives(loss, rows.label(row), rows.offset(row), rows.weight(row),
                                       &z, nullptr);
        return z / m;
      });
  return sum / m + rows.regularize(l2, 1, x, gradient);
}

RowSums::RowSums(std::size_t columns, std::size_t outputs, bool second_order)
    : gradient(columns * outputs),
      blocks(second_order ? triangle(outputs) * columns * gram_stride(columns) : 0) {}

void finish_derivatives(const DataRows& rows, const RowSums& sums, double l2,
                        const starling_derivatives& wanted) {
  const std::size_t d = sums.gradient.size(), columns = rows.columns(), outputs = d / columns;
  const double share = 1 / static_cast<double>(rows.count());
  *wanted.value = share * sums.loss;
  for (std::size_t k = 0; k < d; ++k) wanted.gradient[k] = share * sums.gradient[k];
  for (std::size_t i = 0; wanted.hessian && i < d; ++i) {
    const std::size_t j = i / outputs, c = i % outputs;
    for (std::size_t e = 0; e < outputs; ++e) {
      const std::size_t pair = triangle(std::max(c, e)) + std::min(c, e);
      const double* const row = &sums.blocks[(pair * columns + j) * gram_stride(columns)];
      for (std::size_t k = 0; k <= j; ++k) wanted.hessian[i * d + k * outputs + e] = share * row[k];
    }
  }
  if (l2 > 0) add_penalty(rows, outputs, l2, wanted);
}

void linear_derivatives(const DataRows& rows, RowLoss loss, double l2,
                        const starling_derivatives& wanted, SecondOrder order) {
  const std::uint64_t outputs = loss == RowLoss::cross_entropy ? rows.classes() : 1;
  if (has_wide_rows(rows) && outputs == 1 && !wanted.hessian && !wanted.basis)
    return wide_gradient(rows, loss, l2, wanted);
  std::optional<RowBasis> wide;
  if (wanted.basis && rows.columns() > kMostFullBasisColumns)
    wide.emplace(wanted.basis, rows.columns());
  const PartsOfSum parts = parts_of_pass(rows, outputs, wanted.hessian != nullptr);
  const RowSums none(0, 0, false);
  std::vector<RowSums> sums(parts.slots(), none);
  RowSums total = none;
  parts.in_waves(
      [&](std::uint64_t begin, std::uint64_t end, std::size_t slot) {
        RowPass pass(rows, loss, order, wanted, wide ? &*wide : nullptr);
        pass.add(begin, end);
        sums[slot] = std::move(pass.sums());
      },
      [&](std::size_t first, std::size_t count) {
        if (first == 0) total = std::move(sums[0]);
        for (std::size_t slot = first == 0 ? 1 : 0; slot < count; ++slot)
          add_sums(total, RowSums(std::move(sums[slot])));
      });
  finish_derivatives(rows, total, l2, wanted);
}

}  // namespace starling::objectives
