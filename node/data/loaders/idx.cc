#include <array>
#include <vector>

#include "node/data/loaders/stored_array.h"

namespace starling::data {
namespace {

std::uint32_t big_endian(const std::array<unsigned char, 4>& bytes) {
  return static_cast<std::uint32_t>(bytes[0]) << 24 | static_cast<std::uint32_t>(bytes[1]) << 16 |
         static_cast<std::uint32_t>(bytes[2]) << 8 | static_cast<std::uint32_t>(bytes[3]);
}

std::uint32_t read_number(Source& source, std::string_view what) {
  std::array<unsigned char, 4> bytes{};
  source.read_exactly(bytes.data(), bytes.size(), what);
  return big_endian(bytes);
}

}  // namespace

bool is_idx(std::string_view start) { return start.size() >= 4 && start[0] == 0 && start[1] == 0; }

StoredArray idx_header(Source& source) {
  const std::uint32_t magic = read_number(source, "the magic number");
  const std::uint32_t type = magic >> 8, dimensions = magic & 0xff;
  if (type != 0x08)
    source.fail("IDX of element type " + std::to_string(type) + ": expected unsigned bytes (8)");
  if (dimensions < 1 || dimensions > 4)
    source.fail("IDX of " + std::to_string(dimensions) + " dimensions: expected 1 to 4");
  std::vector<std::uint64_t> shape(dimensions);
  for (auto& size : shape) size = read_number(source, "the sizes");
  return {"IDX", NumberType::of("|u1"), shape};
}

}  // namespace starling::data
