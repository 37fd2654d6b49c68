// Reads chosen rows of an array of numbers, and skips the others.

#include "node/data/loaders/stored_array.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>

#include "consensus/kernels/team.h"
#include "consensus/objectives/reproducible.h"

namespace starling::data {
namespace {

using Runs = std::span<const RowChoice::Run>;

constexpr std::uint64_t kPieceValues = 8192, kStripValues = 1 << 20;
constexpr std::uint64_t kLeastStripRows = 64, kTileRows = 8;
constexpr std::uint64_t kTooMany = std::uint64_t{1} << 56;  // values, whose bytes still fit 64 bits
constexpr std::string_view kValues = "the values";
static_assert(std::endian::native == std::endian::little, "NPY values are little-endian");

// IEEE 754 binary16.
struct Half {
  std::uint16_t bits;

  // In the place of a float, exponent and fraction give the same number times 2^-112.
  explicit operator double() const {
    constexpr std::uint32_t kSign = 0x8000, kExponent = 0x7C00;
    if ((bits & kExponent) == kExponent) return std::numeric_limits<double>::quiet_NaN();
    return std::bit_cast<float>((bits & kSign) << 16 | (bits & ~kSign) << 13) * 0x1p112;
  }
};

template <class Stored, class Value>
void convert_numbers(const char* bytes, std::size_t count, Value* numbers) {
  for (std::size_t k = 0; k < count; ++k) {
    Stored stored;
    std::memcpy(&stored, bytes + k * sizeof stored, sizeof stored);
    numbers[k] = static_cast<Value>(static_cast<double>(stored));
  }
}

template <class Stored>
constexpr NumberType number_type(std::string_view descr) {
  const bool is_narrow = sizeof(Stored) < sizeof(float) || std::is_same_v<Stored, float>;
  return {descr, sizeof(Stored), convert_numbers<Stored, double>,
          is_narrow ? convert_numbers<Stored, float> : nullptr};
}

constexpr NumberType kNumberTypes[] = {
    number_type<double>("<f8"),        number_type<float>("<f4"),
    number_type<Half>("<f2"),          number_type<std::int64_t>("<i8"),
    number_type<std::int32_t>("<i4"),  number_type<std::int16_t>("<i2"),
    number_type<std::int8_t>("|i1"),   number_type<std::uint64_t>("<u8"),
    number_type<std::uint32_t>("<u4"), number_type<std::uint16_t>("<u2"),
    number_type<std::uint8_t>("|u1"),  number_type<std::uint8_t>("|b1")};

std::uint64_t rows_in(Runs runs) {
  std::uint64_t rows = 0;
  for (const auto& run : runs) rows += run.count;
  return rows;
}

}  // namespace

ArrayReader::ArrayReader(Source& source, const StoredArray& array)
    : source_(source),
      array_(array),
      type_(*array.type),
      begin_(source.offset()),
      rows_(array.rows()),
      columns_(array.columns()),
      numbers_(kPieceValues) {}

void ArrayReader::read_bytes(std::uint64_t position, std::uint64_t count, void* target) {
  if (!target && bytes_.size() < count * type_.bytes) bytes_.resize(count * type_.bytes);
  source_.go_to(begin_ + position * type_.bytes, kValues);
  source_.read_exactly(target ? target : bytes_.data(), count * type_.bytes, kValues);
}

std::span<const double> ArrayReader::read(std::uint64_t position, std::uint64_t most) {
  const std::span<double> numbers(numbers_.data(), std::min(kPieceValues, most));
  read_bytes(position, numbers.size());
  type_.convert(bytes_.data(), numbers.size(), numbers.data());
  require_finite<double>(position, numbers);
  return numbers;
}

// Most of the time goes into new pages, so each thread gets a whole one. A single thread reads
// straight into them, in pieces that stay in the cache for the check.
template <class Value>
void ArrayReader::append(std::uint64_t position, std::uint64_t count, Array<Value>& values) {
  constexpr std::uint64_t kHugePageValues = (2 << 20) / sizeof(Value), kMostPages = 16;
  constexpr std::uint64_t kCachedValues = 1 << 15, kWorkOfValue = 4;
  const std::uint64_t threads = std::min<std::uint64_t>(Team::size(), kMostPages);
  const bool is_direct = threads == 1 && stores<Value>();
  for (const std::uint64_t last = position + count; position < last; position += count) {
    count = std::min(last - position, threads > 1 ? threads * kHugePageValues : kCachedValues);
    Value* const numbers = values.extend(count);
    read_bytes(position, count, is_direct ? numbers : nullptr);
    in_ranges(count, kWorkOfValue * count, [&](std::size_t begin, std::size_t end) {
      const char* const stored = is_direct ? nullptr : &bytes_[begin * type_.bytes];
      if constexpr (std::is_same_v<Value, float>) {
        if (stored) type_.convert_narrow(stored, end - begin, numbers + begin);
      } else if (stored) {
        type_.convert(stored, end - begin, numbers + begin);
      }
      require_finite<Value>(position + begin, {numbers + begin, numbers + end});
    });
  }
}

template <class Value>
bool ArrayReader::map(RowChoice::Run run, Array<Value>& values) const {
  if (!stores<Value>() || begin_ % alignof(Value) != 0) return false;
  const MappedFile file = map_file(source_.plain_file(), end());
  if (!file.block) return false;
  const auto* first = reinterpret_cast<const Value*>(file.bytes + begin_) + run.first * columns_;
  require_finite<Value>(run.first * columns_, {first, run.count * columns_});
  values = {values.store(), file.block, first, run.count * columns_};
  return true;
}

// Reads a piece of each column, then writes these rows in order. A file that cannot go back needs
// all its chosen rows at once.
template <class Value>
void ArrayReader::append_transposed(Runs runs, Array<Value>& values) {
  const std::uint64_t most =
      source_.seekable_size() ? std::max(kStripValues / columns_, kLeastStripRows) : rows_;
  std::vector<RowChoice::Run> strip;
  std::uint64_t rows = 0;
  for (RowChoice::Run run : runs)
    while (run.count > 0) {
      const std::uint64_t count = std::min(run.count, most - rows);
      strip.push_back({run.first, count});
      run = {run.first + count, run.count - count};
      if ((rows += count) < most) continue;
      append_strip(strip, values);
      strip.clear();
      rows = 0;
    }
  if (rows > 0) append_strip(strip, values);
}

void ArrayReader::expect_end() {
  source_.go_to(end(), kValues);
  source_.expect_end();
}

template <class Value>
void ArrayReader::append_strip(Runs runs, Array<Value>& values) {
  Array<Value> strip(values.store());
  for (std::uint64_t j = 0; j < columns_; ++j)
    for (const auto& run : runs) append(j * rows_ + run.first, run.count, strip);
  const std::uint64_t rows = strip.size() / columns_;
  std::vector<Value> tile;
  for (std::uint64_t first = 0; first < rows; first += kTileRows) {
    const std::uint64_t count = std::min(kTileRows, rows - first);
    tile.resize(count * columns_);
    for (std::uint64_t j = 0; j < columns_; ++j)
      for (std::uint64_t i = 0; i < count; ++i)
        tile[i * columns_ + j] = strip[j * rows + first + i];
    values.append(tile.data(), tile.size());
  }
}

template <class Value>
void ArrayReader::require_finite(std::uint64_t position, std::span<const Value> numbers) const {
  if (all_finite(numbers)) return;
  const auto bad = std::ranges::find_if(numbers, [](Value x) { return !std::isfinite(x); });
  const std::uint64_t at = position + static_cast<std::uint64_t>(bad - numbers.begin());
  const std::uint64_t row = array_.fortran_order ? at % rows_ : at / columns_;
  const std::uint64_t column = array_.fortran_order ? at / rows_ : at % columns_;
  source_.fail("the value in row " + std::to_string(row + 1) + ", column " +
               std::to_string(column + 1) + " is not finite");
}

const NumberType* NumberType::of(std::string_view descr) {
  const auto* type = std::ranges::find(kNumberTypes, descr, &NumberType::descr);
  return type == std::end(kNumberTypes) ? nullptr : type;
}

std::uint64_t StoredArray::columns() const {
  std::uint64_t product = 1;
  for (std::size_t k = 1; k < shape.size() && product > 0; ++k)
    product = shape[k] > kTooMany / product ? kTooMany : product * shape[k];
  return product;
}

std::uint64_t checked_columns(const Source& source, const StoredArray& array) {
  const std::string format(array.format);
  if (array.shape.empty()) source.fail(format + " with a single number: expected rows and columns");
  if (array.fortran_order && array.shape.size() > 2)
    source.fail(format + " in Fortran order: expected at most 2 dimensions");
  if (array.columns() == 0) source.fail(format + " with a size of 0");
  return array.columns();
}

template <class Value>
void append_rows(Source& source, const StoredArray& array, Runs runs, Array<Value>& values,
                 bool may_map, const std::function<void()>& before_block) {
  const DataStore& store = values.store();
  const std::uint64_t columns = checked_columns(source, array);
  const bool is_transposed = array.fortran_order && columns > 1;
  const bool in_blocks = before_block && (!is_transposed || source.seekable_size());
  if (array.rows() > kTooMany / columns ||
      (!in_blocks && (array.rows() > store.max_values() ||
                      rows_in(runs) * columns > store.max_values() - values.size())))
    source.fail(std::string(array.format) + " of " + too_many(store));
  if (columns > kMaxColumns) source.fail(std::string(array.format) + " of too many columns");
  if (runs.empty() && array.size_is_checked) return;
  ArrayReader reader(source, array);
  const auto append = [&](Runs some) {
    if (is_transposed) return reader.append_transposed(some, values);
    for (const auto& run : some) reader.append(run.first * columns, run.count * columns, values);
  };
  if (in_blocks) {
    const std::uint64_t most = std::max(Parts::kBlockValues / columns, kLeastStripRows);
    for (const auto& [first, count] : runs)
      for (std::uint64_t done = 0; done < count; done += most) {
        before_block();
        append(std::array{RowChoice::Run{first + done, std::min(most, count - done)}});
      }
  } else if (is_transposed || !may_map || !store.on_disk() || runs.size() != 1 ||
             !reader.map(runs[0], values)) {
    append(runs);
  }
  reader.expect_end();
}

template void ArrayReader::append(std::uint64_t, std::uint64_t, Array<double>&);
template void append_rows(Source&, const StoredArray&, Runs, Array<double>&, bool,
                          const std::function<void()>&);
template void append_rows(Source&, const StoredArray&, Runs, Array<float>&, bool,
                          const std::function<void()>&);

Array<double> read_labels(Source& source, const StoredArray& array, const DataStore& store) {
  if (array.shape.size() != 1 && array.shape != std::vector<std::uint64_t>{array.rows(), 1})
    source.fail(std::string(array.format) + " of " + std::to_string(array.shape.size()) +
                " dimensions: labels have one");
  Array<double> labels(store);
  append_rows(source, array, RowChoice().pass(array.rows()), labels, true);
  return labels;
}

}  // namespace starling::data
