#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "modules.h"

namespace starling::kernels {

inline constexpr std::size_t kRowBlock = 8;

// The length of a stored row in `gram`: a multiple of every tile.
constexpr std::size_t gram_stride(std::size_t columns) { return (columns + 7) / 8 * 8; }

inline constexpr std::size_t kGramScratch = 264;  // values that `gram` needs for each row

// The sums of RowBlockKernels::limbs for one column. With q = h + m + l, which are multiples of
// 2^42, 2^21 and 1, they are those of  h + m,  l,  h h,  h m,  2 h l + m m,  m l  and  l l.
inline constexpr std::size_t kLimbSums = 7;
inline constexpr std::size_t kExactLimbRows = 2048;  // whose sums need no rounding

// The inner loops of the linear models, over up to kRowBlock dense rows at a time. Values that the
// rows share (x, W, a gradient) are then read and written once per block, not once per row.
//
//   dots    out[r] = rows[r] . x                        in the order of dot_in_order()
//   add     y += sum_r factors[r] rows[r]               one row after the other
//   scores  z[r][c] = sum_j rows[r][j] W[j][c]          j ascending
//   outer   G[j][c] += sum_r rows[r][j] slopes[r][c]    one row after the other
//
// entry_scores and entry_outer do the same for the entries of one sparse row. The order of products
// and sums is fixed, so the bits depend neither on the processor nor on the blocks.
//
// Shapes    rows[r], x, y: columns; W, G: columns x classes; z, slopes: count x classes; row-major.
struct RowBlockKernels {
  std::string_view name;
  void (*dots)(const double* const* rows, std::size_t count, std::size_t columns, const double* x,
               double* out);
  void (*add)(const double* const* rows, std::size_t count, std::size_t columns,
              const double* factors, double* y);
  void (*scores)(const double* const* rows, std::size_t count, std::size_t columns, const double* w,
                 std::size_t classes, double* z);
  void (*outer)(const double* const* rows, std::size_t count, std::size_t columns,
                const double* slopes, std::size_t classes, double* g);
  void (*entry_scores)(const std::uint32_t* column, const double* value, std::size_t size,
                       const double* w, std::size_t classes, double* z);
  void (*entry_outer)(const std::uint32_t* column, const double* value, std::size_t size,
                      const double* slopes, std::size_t classes, double* g);
  // H[j][k] += sum_r A[r][j] (weights[r] A[r][k]) for k <= j, over any number of rows. It also
  // changes some entries above the diagonal.
  //
  // Shapes    A: count x columns; scratch: count x kGramScratch; H: columns x gram_stride(columns).
  void (*gram)(const double* a, std::size_t count, std::size_t columns, const double* weights,
               double* scratch, double* h);

  // dots and add for rows in float32. Each value is widened, and then loses the mean of its column.
  void (*narrow_dots)(const float* const* rows, std::size_t count, std::size_t columns,
                      const double* mean, const double* x, double* out);
  void (*narrow_add)(const float* const* rows, std::size_t count, std::size_t columns,
                     const double* mean, const double* factors, double* y);
  // out = (row - mean) factor, entry by entry
  void (*widen)(const float* row, std::size_t columns, const double* mean, const double* factor,
                double* out);

  // Adds the limbs of the whole numbers q = round(A[r][j] units[j]), with |q| <= 2^62.
  //
  // Shapes    A: count x columns, in rows that are `stride` apart; sums: kLimbSums x columns.
  template <class Stored>
  using Limbs = void (*)(const Stored* a, std::size_t count, std::size_t columns,
                         std::size_t stride, const double* units, double* sums);
  Limbs<double> limbs;
  Limbs<float> narrow_limbs;
};

// All versions that this processor runs, the fastest last.
std::span<const RowBlockKernels> row_block_kernels();
inline const RowBlockKernels& row_blocks() {
  static const RowBlockKernels& fastest = row_block_kernels().back();
  return fastest;
}

}  // namespace starling::kernels
