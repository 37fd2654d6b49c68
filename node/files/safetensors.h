#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "node/cli/error.h"

namespace starling::files {

// A tensor to write: little-endian values in row-major order, owned by the caller.
struct TensorView {
  std::string name;
  std::string dtype;  // "F32" or "F64"
  std::vector<std::uint64_t> shape;
  std::span<const std::byte> bytes;

  static TensorView of(std::string name, std::span<const float> values);
  static TensorView of(std::string name, std::span<const double> values);
};

// A tensor from a file.
struct Tensor {
  std::string name;
  std::string dtype;
  std::vector<std::uint64_t> shape;
  std::vector<std::byte> bytes;

  std::uint64_t size() const;          // number of values
  std::vector<double> values() const;  // F32 is converted
};

struct Safetensors {
  std::map<std::string, std::string> metadata;
  std::vector<Tensor> tensors;  // in the order of their data

  // Errors  RunError when no tensor has this name.
  const Tensor& tensor(std::string_view name) const;
};

// Replaces a file atomically (write_file_atomically()).
//
// Errors  RunError with path and reason, such as a full disk.
void write_safetensors(const std::string& path, const std::map<std::string, std::string>& metadata,
                       std::span<const TensorView> tensors);

// Reads a file and checks it strictly: the header has at most 100 MB and no key twice, metadata are
// strings, tensors are F32 or F64, and together they cover every byte of the data once.
//
// prefix  of the tensors to keep
// Errors  RunError with the name and the reason.
Safetensors read_safetensors(const std::string& path, std::string_view prefix = {});
Safetensors parse_safetensors(std::span<const std::byte> content,
                              std::string_view name = "safetensors", std::string_view prefix = {});

// The values of one tensor, as Tensor::values(). The others cost neither time nor memory.
//
// Errors  as read_safetensors(), and if no tensor has this name.
std::vector<double> read_values(const std::string& path, std::string_view tensor);

// One tensor in the header. Its bytes are [begin, end) of the data.
struct TensorPlace {
  std::string name, dtype;
  std::vector<std::uint64_t> shape;
  std::uint64_t begin = 0, end = 0;
};

struct SafetensorsHeader {
  std::map<std::string, std::string> metadata;
  std::vector<TensorPlace> tensors;  // ascending begin
};

constexpr std::uint64_t kMaxSafetensorsHeader = 100'000'000;  // as in the reference implementation

// 4 or 8; 0 for an unsupported type.
std::uint64_t dtype_bytes(std::string_view dtype);

// Reads the JSON header of a file with `data_bytes` of data.
//
// Errors  RunError with the name and the reason.
SafetensorsHeader parse_safetensors_header(std::string_view json, std::uint64_t data_bytes,
                                           std::string_view name);

// The JSON header for these tensors in this order, padded with blanks to a multiple of 8 bytes.
std::string safetensors_header(const std::map<std::string, std::string>& metadata,
                               std::span<const TensorView> tensors);

}  // namespace starling::files
