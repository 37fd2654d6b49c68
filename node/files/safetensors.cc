#include "node/files/safetensors.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <set>

#include "node/files/file.h"

namespace starling::files {

namespace {

static_assert(std::endian::native == std::endian::little, "safetensors is little-endian");

template <class Real>
TensorView view_of(std::string name, const char* dtype, std::span<const Real> values) {
  return {std::move(name), dtype, {values.size()}, std::as_bytes(values)};
}

}  // namespace

TensorView TensorView::of(std::string name, std::span<const float> values) {
  return view_of(std::move(name), "F32", values);
}
TensorView TensorView::of(std::string name, std::span<const double> values) {
  return view_of(std::move(name), "F64", values);
}

std::uint64_t Tensor::size() const { return bytes.size() / dtype_bytes(dtype); }

namespace {

std::vector<double> values_in(std::span<const std::byte> bytes, std::string_view dtype) {
  std::vector<double> result(bytes.size() / dtype_bytes(dtype));
  if (dtype == "F64") {
    if (!bytes.empty()) std::memcpy(result.data(), bytes.data(), bytes.size());
    return result;
  }
  for (std::size_t k = 0; k < result.size(); ++k) {
    float value;
    std::memcpy(&value, bytes.data() + k * sizeof value, sizeof value);
    result[k] = static_cast<double>(value);
  }
  return result;
}

}  // namespace

std::vector<double> Tensor::values() const { return values_in(bytes, dtype); }

const Tensor& Safetensors::tensor(std::string_view name) const {
  for (const Tensor& tensor : tensors)
    if (tensor.name == name) return tensor;
  throw RunError("safetensors: no tensor \"" + std::string(name) + "\"");
}

namespace {

constexpr std::size_t kLengthBytes = 8;

[[noreturn]] void fail(const std::string& path, const std::string& reason) {
  throw RunError("cannot read " + printable(path) + ": " + reason);
}

// A regular file, mapped for reading.
class MappedFile {
 public:
  explicit MappedFile(const std::string& path) {
    const int descriptor = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (descriptor < 0) fail(path, std::strerror(errno));
    struct stat status {};
    const bool regular = fstat(descriptor, &status) == 0 && S_ISREG(status.st_mode);
    size_ = regular ? static_cast<std::size_t>(status.st_size) : 0;
    if (size_ > 0) data_ = mmap(nullptr, size_, PROT_READ, MAP_PRIVATE, descriptor, 0);
    const int error = errno;
    close(descriptor);
    if (S_ISDIR(status.st_mode))
      fail(path, "it is a folder; a run folder has the model in node-0/model.safetensors");
    if (!regular) fail(path, "it is not a regular file");
    if (data_ == MAP_FAILED) fail(path, std::strerror(error));
  }
  ~MappedFile() {
    if (data_ && data_ != MAP_FAILED) munmap(data_, size_);
  }
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;
  std::span<const std::byte> bytes() const { return {static_cast<const std::byte*>(data_), size_}; }

 private:
  void* data_ = nullptr;
  std::size_t size_ = 0;
};

// Takes the header from the front of `content`, and leaves the data.
SafetensorsHeader take_header(std::span<const std::byte>& content, std::string_view name) {
  std::uint64_t length = 0;
  if (content.size() < kLengthBytes)
    throw RunError(std::string(name) + ": not a safetensors file: shorter than 8 bytes");
  std::memcpy(&length, content.data(), kLengthBytes);
  content = content.subspan(kLengthBytes);
  if (length > kMaxSafetensorsHeader || length > content.size())
    throw RunError(std::string(name) + ": not a safetensors file: a header of " +
                   std::to_string(length) + " bytes in a file of " +
                   std::to_string(content.size() + kLengthBytes));
  const std::string_view json(reinterpret_cast<const char*>(content.data()), length);
  content = content.subspan(length);
  return parse_safetensors_header(json, content.size(), name);
}

}  // namespace

std::vector<double> read_values(const std::string& path, std::string_view tensor) {
  const MappedFile file(path);
  std::span<const std::byte> data = file.bytes();
  const SafetensorsHeader header = take_header(data, printable(path));
  for (const TensorPlace& place : header.tensors)
    if (place.name == tensor)
      return values_in(data.subspan(place.begin, place.end - place.begin), place.dtype);
  fail(path, "no tensor \"" + std::string(tensor) + "\"");
}

Safetensors parse_safetensors(std::span<const std::byte> content, std::string_view name,
                              std::string_view prefix) {
  const SafetensorsHeader header = take_header(content, name);
  Safetensors result;
  result.metadata = header.metadata;
  for (const TensorPlace& place : header.tensors) {
    if (!place.name.starts_with(prefix)) continue;
    const auto bytes = content.subspan(place.begin, place.end - place.begin);
    result.tensors.push_back({place.name, place.dtype, place.shape, {bytes.begin(), bytes.end()}});
  }
  return result;
}

Safetensors read_safetensors(const std::string& path, std::string_view prefix) {
  const MappedFile file(path);
  return parse_safetensors(file.bytes(), printable(path), prefix);
}

void write_safetensors(const std::string& path, const std::map<std::string, std::string>& metadata,
                       std::span<const TensorView> tensors) {
  const std::string header = safetensors_header(metadata, tensors);
  const std::uint64_t length = header.size();
  std::vector<std::span<const std::byte>> parts = {std::as_bytes(std::span(&length, 1)),
                                                   std::as_bytes(std::span(header))};
  for (const TensorView& tensor : tensors) parts.push_back(tensor.bytes);
  write_file_atomically(path, parts);
}

namespace {

using Json = nlohmann::json;

[[noreturn]] void refuse(std::string_view name, const std::string& what) {
  throw RunError(std::string(name) + ": not a safetensors file: " + what);
}

// Parses JSON, but refuses an object that has a key twice: readers disagree which one counts.
Json parse_strictly(std::string_view text, std::string_view name) {
  std::vector<std::set<std::string>> keys;
  std::string twice;
  const auto watch = [&](int, Json::parse_event_t event, Json& parsed) {
    if (event == Json::parse_event_t::object_start) keys.emplace_back();
    if (event == Json::parse_event_t::object_end) keys.pop_back();
    if (event == Json::parse_event_t::key) {
      const auto key = parsed.get<std::string>();
      if (!keys.back().insert(key).second) twice = key;
    }
    return true;
  };
  Json json = Json::parse(text.begin(), text.end(), watch, false);
  if (!twice.empty()) refuse(name, "key \"" + printable(twice) + "\" is given twice");
  if (!json.is_object()) refuse(name, "the header is not a JSON object");
  return json;
}

std::uint64_t natural(const Json& json, std::string_view name, const std::string& what) {
  if (!json.is_number_unsigned()) refuse(name, what + " is not a whole number >= 0");
  return json.get<std::uint64_t>();
}

TensorPlace read_place(const std::string& key, const Json& json, std::string_view name) {
  const std::string which = "tensor \"" + printable(key) + "\": ";
  const bool has_all = json.is_object() && json.size() == 3 && json.contains("dtype") &&
                       json.contains("shape") && json.contains("data_offsets");
  if (!has_all) refuse(name, which + "expected the keys dtype, shape and data_offsets");
  TensorPlace place;
  place.name = key;
  const Json &dtype = json["dtype"], &shape = json["shape"], &offsets = json["data_offsets"];
  if (!dtype.is_string() || !dtype_bytes(dtype.get_ref<const std::string&>()))
    refuse(name, which + "dtype " + printable(dtype.is_string() ? dtype.get<std::string>() : "?") +
                     " is not supported: expected F32 or F64");
  place.dtype = dtype.get<std::string>();
  if (!shape.is_array()) refuse(name, which + "shape is not a list");
  if (!offsets.is_array() || offsets.size() != 2)
    refuse(name, which + "data_offsets is not a list of two numbers");
  place.begin = natural(offsets[0], name, which + "data_offsets");
  place.end = natural(offsets[1], name, which + "data_offsets");
  std::uint64_t bytes = dtype_bytes(place.dtype);
  for (const Json& side : shape) {
    place.shape.push_back(natural(side, name, which + "shape"));
    if (__builtin_mul_overflow(bytes, place.shape.back(), &bytes))
      refuse(name, which + "shape overflows");
  }
  if (place.begin > place.end || place.end - place.begin != bytes)
    refuse(name,
           which + "data_offsets cover " +
               (place.begin > place.end ? "less than 0" : std::to_string(place.end - place.begin)) +
               " bytes, but dtype and shape need " + std::to_string(bytes));
  return place;
}

void read_metadata(SafetensorsHeader& header, const Json& json, std::string_view name) {
  if (!json.is_object()) refuse(name, "__metadata__ is not an object");
  for (const auto& [key, value] : json.items()) {
    if (!value.is_string()) refuse(name, "__metadata__ \"" + printable(key) + "\" is not a string");
    header.metadata[key] = value.get<std::string>();
  }
}

}  // namespace

std::uint64_t dtype_bytes(std::string_view dtype) {
  return dtype == "F64" ? 8 : dtype == "F32" ? 4 : 0;
}

SafetensorsHeader parse_safetensors_header(std::string_view text, std::uint64_t data_bytes,
                                           std::string_view name) {
  if (text.empty() || text.front() != '{') refuse(name, "the header does not begin with {");
  const Json json = parse_strictly(text, name);
  SafetensorsHeader header;
  for (const auto& [key, value] : json.items()) {
    if (key == "__metadata__")
      read_metadata(header, value, name);
    else
      header.tensors.push_back(read_place(key, value, name));
  }
  std::sort(header.tensors.begin(), header.tensors.end(),
            [](const TensorPlace& a, const TensorPlace& b) {
              return std::tie(a.begin, a.end) < std::tie(b.begin, b.end);
            });
  std::uint64_t at = 0;  // where the next tensor must begin
  for (const TensorPlace& place : header.tensors) {
    if (place.begin != at)
      refuse(name, "tensor \"" + printable(place.name) + "\" begins at " +
                       std::to_string(place.begin) + ", expected " + std::to_string(at));
    at = place.end;
  }
  if (at != data_bytes)
    refuse(name, "the tensors have " + std::to_string(at) + " bytes, but the file has " +
                     std::to_string(data_bytes));
  return header;
}

std::string safetensors_header(const std::map<std::string, std::string>& metadata,
                               std::span<const TensorView> tensors) {
  nlohmann::ordered_json json = nlohmann::ordered_json::object();
  if (!metadata.empty()) json["__metadata__"] = metadata;
  std::uint64_t at = 0;
  for (const TensorView& tensor : tensors) {
    std::uint64_t bytes = dtype_bytes(tensor.dtype);
    for (const std::uint64_t side : tensor.shape) bytes *= side;
    const bool known = dtype_bytes(tensor.dtype) && !json.contains(tensor.name);
    if (!known || bytes != tensor.bytes.size())
      throw RunError("safetensors: tensor \"" + tensor.name +
                     "\": unknown dtype, duplicate name, or bytes that do not fit the shape");
    json[tensor.name] = {
        {"dtype", tensor.dtype}, {"shape", tensor.shape}, {"data_offsets", {at, at + bytes}}};
    at += bytes;
  }
  std::string text = json.dump();
  text.append((8 - text.size() % 8) % 8, ' ');
  return text;
}

}  // namespace starling::files
