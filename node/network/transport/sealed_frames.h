#pragma once

// Encrypts and authenticates the frames of one direction of one connection.
//
// Both ends count frames and bytes, so neither nonces nor new keys travel. A frame therefore opens
// only at its own place in its own direction: any other frame has a wrong tag there.
//
// Source    docs/internals/protocol.md; AES-256-GCM and ChaCha20-Poly1305 of OpenSSL.

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "consensus/kernels/thread_pool.h"

namespace starling::transport {

// Of two ends, the smaller one counts.
enum class Cipher : std::uint8_t { none, chacha20_poly1305, aes_256_gcm };
std::string_view name_of_cipher(Cipher cipher);
// Whether the OpenSSL of this host offers it. Its configuration may exclude a cipher.
bool is_available(Cipher cipher);
// The fastest available cipher on this processor.
Cipher best_cipher();

using SealKey = std::array<std::byte, 32>;
// Requires  a secret of 16 to 64 bytes.
SealKey derive_key(std::span<const std::byte> secret, std::string_view purpose);

// Threads   One at a time.
class FrameSeal {
 public:
  static constexpr std::size_t kTagBytes = 16, kRecordBytes = 128 << 10;
  static constexpr std::uint64_t kBytesPerKey = std::uint64_t{4} << 30;
  // What the head of a frame with this payload grows by.
  static std::size_t tag_bytes(std::size_t payload_bytes) {
    return kTagBytes * (1 + (payload_bytes + kRecordBytes - 1) / kRecordBytes);
  }

  // Requires  is_available(cipher), and a key that seals nothing else.
  FrameSeal(Cipher cipher, const SealKey& key, ThreadPool& pool,
            std::uint64_t bytes_per_key = kBytesPerKey)
      : cipher_(cipher), key_(key), pool_(pool), bytes_per_key_(bytes_per_key) {}
  ~FrameSeal();
  FrameSeal(const FrameSeal&) = delete;  // a copy would repeat nonces
  FrameSeal& operator=(const FrameSeal&) = delete;

  // Seals the next frame. Returns false if OpenSSL fails.
  // Shapes    sealed_payload has room for the payload.
  bool seal(std::span<const std::byte> head, std::span<const std::byte> payload,
            std::vector<std::byte>& sealed_head, std::byte* sealed_payload);
  // Opens the next frame in place; the head then ends before its tag_bytes(). Returns false for
  // any other bytes, which are garbage afterwards, and from then on for every frame.
  bool open(std::span<std::byte> head, std::span<std::byte> payload);

 private:
  struct Part {
    std::span<const std::byte> in;
    std::byte* out = nullptr;
  };
  bool transform(bool seals, const Part& head, const Part& payload);

  const Cipher cipher_;
  SealKey key_;
  ThreadPool& pool_;
  const std::uint64_t bytes_per_key_;
  std::uint64_t num_frames_ = 0, bytes_of_key_ = 0;
  bool is_broken_ = false;
};

}  // namespace starling::transport
