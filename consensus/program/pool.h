#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "modules.h"

namespace starling::program {

class Pool;

// A counted reference to a pooled block. The last one, on any thread, returns the block to its
// pool.
class Buffer {
 public:
  Buffer() = default;
  Buffer(const Buffer& other) : block_(other.block_) {
    if (block_) block_->references.fetch_add(1, std::memory_order_relaxed);
  }
  Buffer(Buffer&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
  Buffer& operator=(Buffer other) noexcept {
    std::swap(block_, other.block_);
    return *this;
  }
  ~Buffer() { release(); }

  std::byte* data() const { return block_ ? block_->data : nullptr; }
  std::size_t size() const { return block_ ? block_->bytes : 0; }
  Pool* pool() const { return block_ ? block_->pool : nullptr; }
  explicit operator bool() const { return block_ != nullptr; }

 private:
  friend class Pool;
  struct Block {
    std::atomic<int> references{0};
    std::size_t bytes = 0;
    std::byte* data = nullptr;
    Pool* pool = nullptr;
  };
  explicit Buffer(Block* block) : block_(block) {}
  void release();
  Block* block_ = nullptr;
};

// Reuses blocks of memory. They are 64-byte aligned; from 1 MiB on the pool asks for huge pages.
// AddressSanitizer reports a read of a free block, such as a result after its operation.
//
// Requires  the pool outlives its buffers.
// Threads   any.
class Pool {
 public:
  Pool() = default;
  ~Pool();
  Pool(const Pool&) = delete;
  Pool& operator=(const Pool&) = delete;

  Buffer take(std::size_t bytes);  // contents unspecified
  std::size_t allocated_bytes() const;

 private:
  friend class Buffer;
  void give_back(Buffer::Block* block);

  mutable std::mutex mutex_;
  std::vector<std::unique_ptr<Buffer::Block>> blocks_;
  // By size, because all nodes of a simulation share one pool.
  struct Shelf {
    std::size_t blocks = 0;  // in use or free
    std::vector<Buffer::Block*> free;
  };
  std::map<std::size_t, Shelf> shelves_;
};

}  // namespace starling::program
