#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "modules.h"

namespace starling::data {

// Unpacks one stream of gzip, bzip2, xz or zstd.
class Decoder {
 public:
  struct Step {
    bool ended = false;  // the stream is complete, and all its bytes are out
    std::string damage;  // empty: none
  };

  // For a stream that begins so; null if it is not compressed.
  static std::unique_ptr<Decoder> of(std::string_view start);
  virtual ~Decoder() = default;
  Decoder(const Decoder&) = delete;
  Decoder& operator=(const Decoder&) = delete;

  std::string_view name() const { return name_; }
  // Shortens `in` by what it has used, and `out` by what it has filled.
  virtual Step unpack(std::span<char>& in, std::span<char>& out) = 0;

 protected:
  explicit Decoder(std::string_view name) : name_(name) {}

 private:
  std::string_view name_;
};

}  // namespace starling::data
