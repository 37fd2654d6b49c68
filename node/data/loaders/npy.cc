#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>
#include <cstring>
#include <vector>

#include "node/data/loaders/loaders.h"

namespace starling::data {

namespace {

// The header of an NPY file: a Python dictionary with exactly these three keys.
struct NpyHeader {
  std::string descr;  // "<f8"
  bool fortran_order = false;
  std::vector<std::uint64_t> shape;
};

// Reads the subset of Python that numpy writes.
class Reader {
 public:
  explicit Reader(std::string_view text) : text_(text) {}

  bool take(char wanted) {
    skip_blanks();
    if (!text_.starts_with(wanted)) return false;
    text_.remove_prefix(1);
    return true;
  }
  bool take(std::string_view wanted) {
    skip_blanks();
    if (!text_.starts_with(wanted)) return false;
    text_.remove_prefix(wanted.size());
    return true;
  }
  bool text(std::string& result) {
    skip_blanks();
    if (text_.empty() || (text_[0] != '\'' && text_[0] != '"')) return false;
    const auto end = text_.find(text_[0], 1);
    if (end == std::string_view::npos) return false;
    result = text_.substr(1, end - 1);
    text_.remove_prefix(end + 1);
    return true;
  }
  bool number(std::uint64_t& result) {
    skip_blanks();
    const auto [end, error] = std::from_chars(text_.data(), text_.data() + text_.size(), result);
    if (error != std::errc()) return false;
    text_.remove_prefix(static_cast<std::size_t>(end - text_.data()));
    return true;
  }
  bool at_end() {
    skip_blanks();
    return text_.empty();
  }

 private:
  void skip_blanks() {
    const auto begin = text_.find_first_not_of(" \t\n");
    text_.remove_prefix(begin == std::string_view::npos ? text_.size() : begin);
  }
  std::string_view text_;
};

bool read_shape(Reader& reader, std::vector<std::uint64_t>& shape) {
  if (!reader.take('(')) return false;
  while (!reader.take(')')) {
    std::uint64_t size = 0;
    if (shape.size() == 8 || !reader.number(size)) return false;
    shape.push_back(size);
    if (!reader.take(',')) return reader.take(')');
  }
  return true;
}

// Returns an error text, or an empty one.
std::string parse_npy_header(std::string_view text, NpyHeader& header) {
  Reader reader(text);
  bool descr = false, order = false, shape = false;
  if (!reader.take('{')) return "is not a dictionary";
  while (!reader.take('}')) {
    std::string key;
    if (!reader.text(key) || !reader.take(':')) return "has no key where one is expected";
    if (key == "descr" && !descr) {
      if (!reader.text(header.descr))
        return "has a descr that is not a simple type: save a plain array of numbers, not records";
      descr = true;
    } else if (key == "fortran_order" && !order) {
      header.fortran_order = reader.take(std::string_view("True"));
      if (!header.fortran_order && !reader.take(std::string_view("False")))
        return "has a fortran_order that is neither True nor False";
      order = true;
    } else if (key == "shape" && !shape) {
      if (!read_shape(reader, header.shape)) return "has a shape that is not a tuple of sizes";
      shape = true;
    } else {
      return "has an unexpected key";
    }
    if (reader.take(',')) continue;
    if (reader.take('}')) break;
    return "does not end";
  }
  if (!reader.at_end()) return "has text after its end";
  if (!descr || !order || !shape) return "lacks descr, fortran_order or shape";
  return {};
}

constexpr std::size_t kPieceValues = 8192;
constexpr std::uint64_t kStripValues = 1 << 20;
constexpr std::size_t kMaxHeaderBytes = 64 * 1024;
static_assert(std::endian::native == std::endian::little, "NPY values are little-endian");

template <class Stored>
void convert(const char* bytes, std::size_t count, Array<double>& values) {
  for (std::size_t k = 0; k < count; ++k) {
    Stored stored;
    std::memcpy(&stored, bytes + k * sizeof stored, sizeof stored);
    values.push_back(static_cast<double>(stored));
  }
}

struct Type {
  std::string_view descr;
  std::size_t bytes;
  void (*convert)(const char*, std::size_t, Array<double>&);
};
constexpr Type kTypes[] = {{"<f8", 8, convert<double>},        {"<f4", 4, convert<float>},
                           {"<i8", 8, convert<std::int64_t>},  {"<i4", 4, convert<std::int32_t>},
                           {"<i2", 2, convert<std::int16_t>},  {"|i1", 1, convert<std::int8_t>},
                           {"<u8", 8, convert<std::uint64_t>}, {"<u4", 4, convert<std::uint32_t>},
                           {"<u2", 2, convert<std::uint16_t>}, {"|u1", 1, convert<std::uint8_t>},
                           {"|b1", 1, convert<std::uint8_t>}};

NpyHeader read_header(Source& source) {
  char start[8];
  source.read_exactly(start, sizeof start, "the magic text");
  if (std::string_view(start, 6) != "\x93NUMPY") source.fail("is not an NPY file");
  if ((start[6] != 1 && start[6] != 2) || start[7] != 0)
    source.fail("NPY version " + std::to_string(static_cast<unsigned char>(start[6])) + "." +
                std::to_string(static_cast<unsigned char>(start[7])) + ": expected 1.0 or 2.0");
  unsigned char length[4] = {};
  source.read_exactly(length, start[6] == 1 ? 2 : 4, "the header's length");
  const std::size_t size =
      length[0] | length[1] << 8 | length[2] << 16 | static_cast<std::size_t>(length[3]) << 24;
  if (size > kMaxHeaderBytes)
    source.fail("NPY header of " + std::to_string(size) + " bytes: expected at most " +
                std::to_string(kMaxHeaderBytes));
  std::string text(size, '\0');
  source.read_exactly(text.data(), size, "the header");
  NpyHeader header;
  const auto wrong = parse_npy_header(text, header);
  if (!wrong.empty()) source.fail("the NPY header " + wrong);
  return header;
}

const Type& type_of(const Source& source, const NpyHeader& header) {
  const auto type = std::find_if(std::begin(kTypes), std::end(kTypes), [&](const Type& candidate) {
    return candidate.descr == header.descr;
  });
  if (type == std::end(kTypes))
    source.fail("NPY of type " + in_quotes(header.descr) +
                ": expected little-endian float64, float32, integers or booleans; convert it with "
                "astype(float)");
  return *type;
}

std::uint64_t count_values(const Source& source, const NpyHeader& header, const DataStore& store) {
  std::uint64_t total = 1;
  for (const std::uint64_t size : header.shape) {
    if (size == 0) source.fail("NPY with a size of 0");
    if (size > store.max_values() / total) source.fail("NPY of " + too_many(store));
    total *= size;
  }
  return total;
}

// Maps the doubles of a plain file. Empty if the data set is in memory, or if the file does not
// have aligned doubles.
Array<double> mapped_values(const Source& source, const Type& type, std::uint64_t total,
                            const DataStore& store) {
  Array<double> none(store);
  const std::uint64_t begin = source.offset();
  if (!store.on_disk() || type.descr != "<f8" || begin % alignof(double) != 0) return none;
  const MappedFile file = map_file(source.plain_file(), begin + total * sizeof(double));
  if (!file.block) return none;
  return {store, file.block, reinterpret_cast<const double*>(file.bytes + begin), total};
}

// Reads piece by piece, so that a wrong size in the header cannot reserve memory.
Array<double> copied_values(Source& source, const Type& type, std::uint64_t total,
                            const DataStore& store) {
  Array<double> values(store);
  std::vector<char> piece(kPieceValues * type.bytes);
  while (values.size() < total) {
    const auto count = std::min<std::uint64_t>(kPieceValues, total - values.size());
    source.read_exactly(piece.data(), count * type.bytes, "the values");
    type.convert(piece.data(), count, values);
  }
  source.expect_end();
  return values;
}

// All values in the order of the file.
Array<double> read_values(Source& source, const NpyHeader& header, const DataStore& store) {
  const Type& type = type_of(source, header);
  const std::uint64_t total = count_values(source, header, store);
  Array<double> values = mapped_values(source, type, total, store);
  if (values.empty()) values = copied_values(source, type, total, store);
  const auto bad = std::find_if(values.begin(), values.end(),
                                [](double value) { return !std::isfinite(value); });
  if (bad != values.end()) {
    const auto at = static_cast<std::uint64_t>(bad - values.begin()), rows = header.shape[0];
    const std::uint64_t columns = total / rows;
    const std::uint64_t row = header.fortran_order ? at % rows : at / columns;
    const std::uint64_t column = header.fortran_order ? at / rows : at % columns;
    source.fail("the value in row " + std::to_string(row + 1) + ", column " +
                std::to_string(column + 1) + " is not finite");
  }
  return values;
}

// Works on a strip of rows at a time: reads a run of each column, then writes the rows in order.
Array<double> transposed(const Array<double>& values, std::uint64_t rows, std::uint64_t columns) {
  Array<double> result(values.store());
  const std::uint64_t most = std::max<std::uint64_t>(1, kStripValues / columns);
  std::vector<double> strip;
  for (std::uint64_t first = 0; first < rows; first += most) {
    const std::uint64_t count = std::min(most, rows - first);
    strip.resize(count * columns);
    for (std::uint64_t j = 0; j < columns; ++j)
      for (std::uint64_t i = 0; i < count; ++i)
        strip[i * columns + j] = values[j * rows + first + i];
    result.append(strip.data(), strip.size());
  }
  return result;
}

}  // namespace

bool is_npy(std::string_view start) { return start.starts_with("\x93NUMPY"); }

Dataset parse_npy(Source& source, const DataStore& store) {
  const NpyHeader header = read_header(source);
  if (header.shape.empty()) source.fail("NPY with a single number: expected rows and columns");
  if (header.fortran_order && header.shape.size() > 2)
    source.fail("NPY in Fortran order: expected at most 2 dimensions");
  auto values = read_values(source, header, store);
  const std::uint64_t rows = header.shape[0], columns = values.size() / rows;
  if (columns > kMaxColumns) source.fail("NPY of too many columns");
  if (header.fortran_order && columns > 1) values = transposed(values, rows, columns);
  return dense_rows(std::move(values), columns);
}

Array<double> parse_npy_labels(Source& source, const DataStore& store) {
  const NpyHeader header = read_header(source);
  if (header.shape.size() != 1)
    source.fail("NPY of " + std::to_string(header.shape.size()) + " dimensions: labels have one");
  return read_values(source, header, store);
}

}  // namespace starling::data
