// The inner loops of the linear models, compiled once per instruction set like mix_simd.cc.
#include "consensus/kernels/row_blocks.h"

#include <cstring>

namespace starling::kernels::STARLING_SIMD {

extern const RowBlockKernels kRowBlocks;

namespace {

template <std::size_t kLanes>
struct Vector {
  using Type __attribute__((vector_size(8 * kLanes))) = double;
  using Narrow __attribute__((vector_size(4 * kLanes))) = float;
};
template <>
struct Vector<1> {  // g++ would keep a vector with one lane in memory
  using Type = double;
};
template <std::size_t kLanes>
using Lanes = typename Vector<kLanes>::Type;

// The number of doubles in a register.
#if defined(__AVX512F__)
constexpr std::size_t kLanes = 8;
#elif defined(__AVX2__)
constexpr std::size_t kLanes = 4;
#else
constexpr std::size_t kLanes = 2;
#endif
constexpr std::size_t kDotLanes = 8;                   // as in dot_in_order()
constexpr std::size_t kDotRows = kLanes >= 4 ? 4 : 1;  // their sums fit into the registers

// p may have any alignment. clang drops the attribute `aligned` from a type in a template.
template <std::size_t kWidth>
Lanes<kWidth> at(const double* p) {
  Lanes<kWidth> lanes;
  std::memcpy(&lanes, p, sizeof lanes);
  return lanes;
}
template <std::size_t kWidth>
Lanes<kWidth> at(const float* p) {
  if constexpr (kWidth == 1) {
    return *p;
  } else {
    typename Vector<kWidth>::Narrow lanes;
    std::memcpy(&lanes, p, sizeof lanes);
    return __builtin_convertvector(lanes, Lanes<kWidth>);
  }
}
// Entries of a row from k on. Only those in float32 still have their mean.
template <std::size_t kWidth>
Lanes<kWidth> centered(const double* row, const double*, std::size_t k) {
  return at<kWidth>(row + k);
}
template <std::size_t kWidth>
Lanes<kWidth> centered(const float* row, const double* mean, std::size_t k) {
  return at<kWidth>(row + k) - at<kWidth>(mean + k);
}
template <std::size_t kWidth>
void store(double* p, Lanes<kWidth> lanes) {
  std::memcpy(p, &lanes, sizeof lanes);
}

// Calls visit<N>(r) for rows r .. r + N - 1, where N is kMost or 1, until all rows are covered.
template <std::size_t kMost, class Visit>
void in_blocks(std::size_t count, Visit visit) {
  std::size_t r = 0;
  for (; r + kMost <= count; r += kMost) visit.template operator()<kMost>(r);
  for (; r < count; ++r) visit.template operator()<1>(r);
}

template <std::size_t kRows, class Stored>
void dot_rows(const Stored* const* rows, std::size_t columns, const double* mean, const double* x,
              double* out) {
  // g++ would keep a vector that is wider than a register in memory.
  Lanes<kLanes> lane[kRows][kDotLanes / kLanes] = {};
  std::size_t k = 0;
  for (; k + kDotLanes <= columns; k += kDotLanes)
    for (std::size_t r = 0; r < kRows; ++r)
      for (std::size_t l = 0; l < kDotLanes; l += kLanes)
        lane[r][l / kLanes] += centered<kLanes>(rows[r], mean, k + l) * at<kLanes>(x + k + l);
  for (std::size_t r = 0; r < kRows; ++r) {
    double sum[kDotLanes];
    for (std::size_t l = 0; l < kDotLanes; ++l) sum[l] = lane[r][l / kLanes][l % kLanes];
    for (std::size_t rest = k, l = 0; rest < columns; ++rest, ++l)
      sum[l] += centered<1>(rows[r], mean, rest) * x[rest];
    out[r] = ((sum[0] + sum[1]) + (sum[2] + sum[3])) + ((sum[4] + sum[5]) + (sum[6] + sum[7]));
  }
}

template <class Stored>
void centered_dots(const Stored* const* rows, std::size_t count, std::size_t columns,
                   const double* mean, const double* x, double* out) {
  in_blocks<kDotRows>(count, [&]<std::size_t kRows>(std::size_t r) {
    dot_rows<kRows>(rows + r, columns, mean, x, out + r);
  });
}

void dots(const double* const* rows, std::size_t count, std::size_t columns, const double* x,
          double* out) {
  centered_dots(rows, count, columns, nullptr, x, out);
}

// These rows are in the cache by now, so the memory has time for those behind them.
template <std::size_t kRows, class Stored>
void add_rows(const Stored* const* rows, std::size_t columns, const double* mean,
              const double* factors, double* y) {
  constexpr std::size_t kLineBytes = 64, kBytes = kRows * kLanes * sizeof(Stored);
  const char* later = reinterpret_cast<const char*>(rows[kRows - 1] + columns);
  const Stored* own[kRows];  // which no store can change
  double factor[kRows];
  for (std::size_t r = 0; r < kRows; ++r) own[r] = rows[r], factor[r] = factors[r];
  std::size_t k = 0;
  for (; k + kLanes <= columns; k += kLanes) {
    if constexpr (kRows > 1)
      for (std::size_t line = 0; line < kBytes; line += kLineBytes)
        __builtin_prefetch(later + k * kRows * sizeof(Stored) + line, 0, 2);
    Lanes<kLanes> sum = at<kLanes>(y + k);
    for (std::size_t r = 0; r < kRows; ++r) sum += factor[r] * centered<kLanes>(own[r], mean, k);
    store<kLanes>(y + k, sum);
  }
  for (; k < columns; ++k)
    for (std::size_t r = 0; r < kRows; ++r) y[k] += factor[r] * centered<1>(own[r], mean, k);
}

template <class Stored>
void centered_add(const Stored* const* rows, std::size_t count, std::size_t columns,
                  const double* mean, const double* factors, double* y) {
  in_blocks<kRowBlock>(count, [&]<std::size_t kRows>(std::size_t r) {
    add_rows<kRows>(rows + r, columns, mean, factors + r, y);
  });
}

void add(const double* const* rows, std::size_t count, std::size_t columns, const double* factors,
         double* y) {
  centered_add(rows, count, columns, nullptr, factors, y);
}

void widen(const float* row, std::size_t columns, const double* mean, const double* factor,
           double* out) {
  constexpr std::size_t kAhead = 1024;  // values; the processor does not look into the next page
  std::size_t j = 0;
  for (; j + kLanes <= columns; j += kLanes) {
    __builtin_prefetch(row + j + kAhead, 0, 2);
    store<kLanes>(out + j, centered<kLanes>(row, mean, j) * at<kLanes>(factor + j));
  }
  for (; j < columns; ++j) out[j] = (row[j] - mean[j]) * factor[j];
}

// Calls visit for strips of classes: as wide as a register, then half as wide, and so on.
template <std::size_t kWidth = kLanes, class Visit>
void in_strips(std::size_t classes, Visit visit, std::size_t first = 0) {
  for (; first + kWidth <= classes; first += kWidth) visit.template operator()<kWidth>(first);
  if constexpr (kWidth > 1)
    if (first < classes) in_strips<kWidth / 2>(classes, visit, first);
}

template <std::size_t kRows, std::size_t kWidth>
void score_strip(const double* const* rows, std::size_t columns, const double* w,
                 std::size_t classes, double* z) {
  Lanes<kWidth> sum[kRows] = {};
  for (std::size_t j = 0; j < columns; ++j) {
    const Lanes<kWidth> weights = at<kWidth>(w + j * classes);
    for (std::size_t r = 0; r < kRows; ++r) sum[r] += rows[r][j] * weights;
  }
  for (std::size_t r = 0; r < kRows; ++r) store<kWidth>(z + r * classes, sum[r]);
}

void scores(const double* const* rows, std::size_t count, std::size_t columns, const double* w,
            std::size_t classes, double* z) {
  in_blocks<kRowBlock>(count, [&]<std::size_t kRows>(std::size_t r) {
    in_strips(classes, [&]<std::size_t kWidth>(std::size_t c) {
      score_strip<kRows, kWidth>(rows + r, columns, w + c, classes, z + r * classes + c);
    });
  });
}

template <std::size_t kRows, std::size_t kWidth>
void outer_strip(const double* const* rows, std::size_t columns, const double* slopes,
                 std::size_t classes, double* g) {
  Lanes<kWidth> slope[kRows];
  const double* own[kRows];  // which no store can change
  for (std::size_t r = 0; r < kRows; ++r)
    own[r] = rows[r], slope[r] = at<kWidth>(slopes + r * classes);
  for (std::size_t j = 0; j < columns; ++j) {
    Lanes<kWidth> sum = at<kWidth>(g + j * classes);
    for (std::size_t r = 0; r < kRows; ++r) sum += own[r][j] * slope[r];
    store<kWidth>(g + j * classes, sum);
  }
}

void outer(const double* const* rows, std::size_t count, std::size_t columns, const double* slopes,
           std::size_t classes, double* g) {
  in_blocks<kRowBlock>(count, [&]<std::size_t kRows>(std::size_t r) {
    in_strips(classes, [&]<std::size_t kWidth>(std::size_t c) {
      outer_strip<kRows, kWidth>(rows + r, columns, slopes + r * classes + c, classes, g + c);
    });
  });
}

void entry_scores(const std::uint32_t* column, const double* value, std::size_t size,
                  const double* w, std::size_t classes, double* z) {
  in_strips(classes, [&]<std::size_t kWidth>(std::size_t c) {
    Lanes<kWidth> sum = {};
    for (std::size_t e = 0; e < size; ++e)
      sum += value[e] * at<kWidth>(w + column[e] * classes + c);
    store<kWidth>(z + c, sum);
  });
}

void entry_outer(const std::uint32_t* column, const double* value, std::size_t size,
                 const double* slopes, std::size_t classes, double* g) {
  in_strips(classes, [&]<std::size_t kWidth>(std::size_t c) {
    const Lanes<kWidth> slope = at<kWidth>(slopes + c);
    for (std::size_t e = 0; e < size; ++e)
      store<kWidth>(g + column[e] * classes + c,
                    at<kWidth>(g + column[e] * classes + c) + value[e] * slope);
  });
}

// A tile of H stays in the registers while all rows pass. Both factors are first copied into strips
// of kTileColumns, and the weighted ones for a panel of H that keeps them in the L2 cache.
constexpr std::size_t kTileColumns = 8, kTileRows = kLanes;
constexpr std::size_t kPanelColumns = kGramScratch - kTileColumns;

// weights  null: 1
void copy_strip(const double* a, std::size_t count, std::size_t columns, std::size_t first,
                const double* weights, double* strip) {
  for (std::size_t r = 0; r < count; ++r, strip += kTileColumns) {
    const double *const from = a + r * columns + first, weight = weights ? weights[r] : 1;
    if (first + kTileColumns <= columns)
      for (std::size_t l = 0; l < kTileColumns; l += kLanes)
        store<kLanes>(strip + l, weight * at<kLanes>(from + l));
    else
      for (std::size_t l = 0; l < kTileColumns; ++l)
        strip[l] = first + l < columns ? weight * from[l] : 0;
  }
}

template <std::size_t kRows>
void gram_tile(const double* a, std::size_t count, const double* strip, double* h,
               std::size_t stride) {
  constexpr std::size_t kVectors = kTileColumns / kLanes;
  for (std::size_t j = 0; j < kRows; ++j) __builtin_prefetch(h + j * stride + kTileColumns - 1);
  Lanes<kLanes> sum[kRows][kVectors] = {};
  for (std::size_t r = 0; r < count; ++r, a += kTileColumns, strip += kTileColumns)
    for (std::size_t j = 0; j < kRows; ++j)
      for (std::size_t v = 0; v < kVectors; ++v) sum[j][v] += a[j] * at<kLanes>(strip + v * kLanes);
  for (std::size_t j = 0; j < kRows; ++j)
    for (std::size_t v = 0; v < kVectors; ++v)
      store<kLanes>(h + j * stride + v * kLanes,
                    at<kLanes>(h + j * stride + v * kLanes) + sum[j][v]);
}

void gram(const double* a, std::size_t count, std::size_t columns, const double* weights,
          double* scratch, double* h) {
  const std::size_t stride = (columns + kTileColumns - 1) / kTileColumns * kTileColumns;
  double* const plain = scratch + count * kPanelColumns;
  for (std::size_t panel = 0; panel < columns; panel += kPanelColumns) {
    const std::size_t end = columns - panel < kPanelColumns ? columns : panel + kPanelColumns;
    for (std::size_t k = panel; k < end; k += kTileColumns)
      copy_strip(a, count, columns, k, weights, scratch + (k - panel) * count);
    for (std::size_t first = panel; first < columns; first += kTileColumns) {
      copy_strip(a, count, columns, first, nullptr, plain);
      const std::size_t rows = columns - first < kTileColumns ? columns - first : kTileColumns;
      for (std::size_t k = panel; k < end && k <= first; k += kTileColumns)
        in_blocks<kTileRows>(rows, [&]<std::size_t kRows>(std::size_t j) {
          gram_tile<kRows>(plain + j, count, scratch + (k - panel) * count,
                           h + (first + j) * stride + k, stride);
        });
    }
  }
}

// Adding 1.5 2^52 times a power of two rounds to a multiple of that power.
template <std::size_t kWidth, class Stored>
void limb_strip(const Stored* a, std::size_t count, std::size_t columns, std::size_t stride,
                const double* units, double* sums) {
  constexpr double kToLow = 0x1.8p52, kToMiddle = 0x1p21 * kToLow, kToHigh = 0x1p42 * kToLow;
  Lanes<kWidth> sum[kLimbSums] = {};
  for (std::size_t r = 0; r < count; ++r) {
    const Lanes<kWidth> scaled = at<kWidth>(a + r * stride) * at<kWidth>(units);
    const Lanes<kWidth> h = (scaled + kToHigh) - kToHigh,
                        m = ((scaled - h) + kToMiddle) - kToMiddle;
    const Lanes<kWidth> l = ((scaled - h - m) + kToLow) - kToLow;
    const Lanes<kWidth> terms[] = {h + m, l, h * h, h * m, (h + h) * l + m * m, m * l, l * l};
    for (std::size_t k = 0; k < kLimbSums; ++k) sum[k] += terms[k];
  }
  for (std::size_t k = 0; k < kLimbSums; ++k)
    store<kWidth>(sums + k * columns, at<kWidth>(sums + k * columns) + sum[k]);
}

template <class Stored>
void limbs(const Stored* a, std::size_t count, std::size_t columns, std::size_t stride,
           const double* units, double* sums) {
  for (std::size_t r = 0; r < count; r += kRowBlock)
    in_strips(columns, [&]<std::size_t kWidth>(std::size_t j) {
      limb_strip<kWidth>(a + r * stride + j, count - r < kRowBlock ? count - r : kRowBlock, columns,
                         stride, units + j, sums + j);
    });
}

}  // namespace

const RowBlockKernels kRowBlocks = {STARLING_SIMD_NAME,
                                    dots,
                                    add,
                                    scores,
                                    outer,
                                    entry_scores,
                                    entry_outer,
                                    gram,
                                    centered_dots<float>,
                                    centered_add<float>,
                                    widen,
                                    limbs<double>,
                                    limbs<float>};

}  // namespace starling::kernels::STARLING_SIMD
