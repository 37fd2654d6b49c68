#include <algorithm>
#include <cmath>
#include <limits>
#include <string>
#include <vector>

#include "cuda/model.h"

namespace starling::cuda {
namespace {

// Copies the values to the device and rounds them if it computes in float.
template <class Real>
const Real* store(Buffer<Real>& buffer, const double* values, std::size_t size) {
  if constexpr (sizeof(Real) == sizeof(double)) return buffer.assign(values, size);
  std::vector<Real> rounded(size);
  std::transform(values, values + size, rounded.begin(),
                 [](double value) { return static_cast<Real>(value); });
  return buffer.assign(rounded.data(), size);
}

}  // namespace

template <class Real>
ResidentRows<Real>::ResidentRows(Device& device, const starling_data& data)
    : label_(device),
      offset_(device),
      weight_(device),
      largest_(device),
      value_(device),
      column_value_(device),
      row_begin_(device),
      segment_begin_(device),
      first_segment_(device),
      column_(device),
      row_(device) {
  constexpr std::uint32_t kTooMany = std::numeric_limits<std::uint32_t>::max();
  if (data.rows >= kTooMany)
    throw DeviceError(std::to_string(data.rows) + " rows: a device accepts fewer than " +
                      std::to_string(kTooMany) + " rows per node");
  view_.rows = data.rows;
  view_.columns = data.columns;
  view_.label = label_.assign(data.label, data.rows);
  if (data.offset) view_.offset = offset_.assign(data.offset, data.rows);
  if (data.weight) view_.weight = weight_.assign(data.weight, data.rows);
  if (!data.column) {
    view_.value = store(value_, data.value, data.rows * data.columns);
    return;
  }
  const std::size_t nonzeros = data.row_begin[data.rows];
  view_.value = store(value_, data.value, nonzeros);
  view_.row_begin = row_begin_.assign(data.row_begin, data.rows + 1);
  view_.column = column_.assign(data.column, nonzeros);
  store_columns(data);
}

// Stores A by columns.
template <class Real>
void ResidentRows<Real>::store_columns(const starling_data& data) {
  const std::size_t nonzeros = data.row_begin[data.rows];
  std::vector<std::uint64_t> begin(data.columns + 1, 0);
  for (std::size_t e = 0; e < nonzeros; ++e) ++begin[data.column[e] + 1];
  for (std::size_t j = 0; j < data.columns; ++j) begin[j + 1] += begin[j];

  std::vector<std::uint64_t> segment_begin, first_segment(data.columns + 1, 0);
  for (std::size_t j = 0; j < data.columns; ++j) {
    for (std::uint64_t at = begin[j]; at < begin[j + 1]; at += kSegment)
      segment_begin.push_back(at);
    first_segment[j + 1] = segment_begin.size();
  }
  view_.segments = segment_begin.size();
  segment_begin.push_back(nonzeros);

  std::vector<std::uint32_t> row(nonzeros);
  std::vector<double> value(nonzeros), largest(data.columns, std::numeric_limits<double>::min());
  for (std::size_t s = 0; s < data.rows; ++s)
    for (std::uint64_t e = data.row_begin[s]; e < data.row_begin[s + 1]; ++e) {
      const std::uint64_t to = begin[data.column[e]]++;
      row[to] = static_cast<std::uint32_t>(s);
      value[to] = data.value[e];
      largest[data.column[e]] =
          std::max<double>(largest[data.column[e]], std::abs(static_cast<Real>(value[to])));
    }
  view_.segment_begin = segment_begin_.assign(segment_begin.data(), segment_begin.size());
  view_.first_segment = first_segment_.assign(first_segment.data(), first_segment.size());
  view_.row = row_.assign(row.data(), row.size());
  view_.column_value = store(column_value_, value.data(), nonzeros);
  view_.largest = largest_.assign(largest.data(), largest.size());
}

template class ResidentRows<float>;
template class ResidentRows<double>;

}  // namespace starling::cuda
