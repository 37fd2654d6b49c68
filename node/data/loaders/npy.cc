#include <charconv>
#include <vector>

#include "node/data/loaders/stored_array.h"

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

constexpr std::size_t kMaxHeaderBytes = 64 * 1024;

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

}  // namespace

bool is_npy(std::string_view start) { return start.starts_with("\x93NUMPY"); }

StoredArray npy_header(Source& source, bool any_type) {
  const NpyHeader header = read_header(source);
  const NumberType* const type = NumberType::of(header.descr);
  if (!type && !any_type)
    source.fail("NPY of type " + in_quotes(header.descr) +
                ": expected little-endian float64, float32, float16, integers or booleans; convert "
                "it with astype(float)");
  return {"NPY", type, header.shape, header.fortran_order};
}

}  // namespace starling::data
