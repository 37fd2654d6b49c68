#include "consensus/objectives/column_parts.h"

#include <algorithm>
#include <stdexcept>

#include "consensus/objectives/rows.h"

namespace starling::objectives {

namespace {

constexpr std::uint64_t kWorkOfCopy = 8;  // of a value

template <class Value>
std::unique_ptr<Value[]> of_each_row(const Value* all, std::uint64_t rows, std::uint64_t width,
                                     std::span<const std::uint32_t> columns) {
  auto some = std::make_unique_for_overwrite<Value[]>(rows * columns.size());
  in_ranges(rows, kWorkOfCopy * rows * columns.size(), [&](std::size_t begin, std::size_t end) {
    Value* to = some.get() + begin * columns.size();
    for (std::size_t row = begin; row < end; ++row)
      for (const std::uint32_t j : columns) *to++ = all[row * width + j];
  });
  return some;
}

// Lets `values` point to its entries for these columns, which `kept` then holds.
void take_of_columns(const double*& values, std::span<const std::uint32_t> columns,
                     std::vector<double>& kept) {
  if (!values) return;
  for (const std::uint32_t j : columns) kept.push_back(values[j]);
  values = kept.data();
}

}  // namespace

SomeColumns::SomeColumns(const starling_data& all, std::span<const std::uint32_t> columns)
    : data_(all) {
  if (columns.back() + 1 != all.columns) throw std::logic_error("the last column always stays");
  const auto stored = columns.first(columns.size() - 1);  // by narrow rows
  data_.columns = columns.size();
  take_of_columns(data_.penalty, columns, penalty_);
  take_of_columns(data_.shift, columns, shift_);
  take_of_columns(data_.mean, stored, mean_);
  take_of_columns(data_.factor, stored, factor_);
  if (all.column) {
    take_entries(all, columns);
  } else if (all.narrow) {
    narrow_ = of_each_row(all.narrow, all.rows, all.columns - 1, stored);
    data_.narrow = narrow_.get();
  } else {
    value_ = of_each_row(all.value, all.rows, all.columns, columns);
    data_.value = value_.get();
  }
}

// If the rows have no other columns, they keep their values.
void SomeColumns::take_entries(const starling_data& all, std::span<const std::uint32_t> columns) {
  constexpr std::uint32_t kLeftOut = UINT32_MAX;
  const std::uint64_t entries = stored_values(all);
  std::vector<std::uint32_t> places(all.columns, kLeftOut);
  for (std::uint32_t place = 0; const std::uint32_t j : columns) places[j] = place++;
  column_ = std::make_unique_for_overwrite<std::uint32_t[]>(entries);
  data_.column = column_.get();
  in_ranges(entries, kWorkOfCopy * entries, [&](std::size_t begin, std::size_t end) {
    for (std::size_t k = begin; k < end; ++k) column_[k] = places[all.column[k]];
  });
  if (!std::ranges::contains(std::span(data_.column, entries), kLeftOut)) return;
  value_ = std::make_unique_for_overwrite<double[]>(entries);  // its unused pages cost nothing
  row_begin_.resize(all.rows + 1);
  for (std::uint64_t row = 0, to = 0; row < all.rows; row_begin_[++row] = to)
    for (std::uint64_t k = all.row_begin[row]; k < all.row_begin[row + 1]; ++k) {
      value_[to] = all.value[k];
      column_[to] = column_[k];
      to += column_[to] != kLeftOut;  // a branch would be a guess
    }
  data_.value = value_.get();
  data_.row_begin = row_begin_.data();
}

ColumnParts::ColumnParts(const starling_objective_vtable& table,
                         const starling_objective_request& request)
    : table_(table),
      request_(request),
      config_(request.config),
      local_(request.local ? request.local : "{}") {}

Objective& ColumnParts::copy_of(const starling_data& all, std::span<const std::uint32_t> columns) {
  constexpr std::size_t kMostParts = 2;
  const auto known = std::ranges::find_if(
      parts_, [&](const Part& part) { return std::ranges::equal(part.columns, columns); });
  if (known != parts_.end()) {
    parts_.splice(parts_.begin(), parts_, known);
    return *known->objective;
  }
  if (parts_.size() == kMostParts) parts_.pop_back();
  Part& part = parts_.emplace_front(all, columns);
  request_.config = config_.c_str();
  request_.local = local_.c_str();
  request_.data = &part.rows.data();
  return part.objective.emplace(*table_, request_, /*needs_constants=*/false);
}

template <class Real>
void ColumnParts::derivatives(Objective& whole, const starling_derivatives& wanted,
                              std::span<const std::uint32_t> columns) {
  if (wanted.hessian || wanted.basis) throw std::logic_error("a Hessian has all columns");
  if (table_) return copy_of(whole.data(), columns).derivatives<Real>(wanted);
  const std::size_t outputs = whole.dimension() / whole.data().columns;
  x_.assign(whole.dimension(), 0);
  gradient_.resize(whole.dimension());
  for (std::size_t k = 0; k < columns.size(); ++k)
    std::copy_n(wanted.x + k * outputs, outputs, &x_[columns[k] * outputs]);
  whole.derivatives<Real>({x_.data(), nullptr, wanted.value, gradient_.data(), nullptr});
  for (std::size_t k = 0; k < columns.size(); ++k)
    std::copy_n(&gradient_[columns[k] * outputs], outputs, wanted.gradient + k * outputs);
}

template void ColumnParts::derivatives<float>(Objective&, const starling_derivatives&,
                                              std::span<const std::uint32_t>);
template void ColumnParts::derivatives<double>(Objective&, const starling_derivatives&,
                                               std::span<const std::uint32_t>);

}  // namespace starling::objectives
