#pragma once

// One GPU: memory, copies and dense matrix products. All work goes to one stream, in the order of
// the calls. C++20, because kernels include this file.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>

#include "modules.h"

namespace starling::cuda {

class DeviceError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

using Stream = void*;  // a cudaStream_t

// Errors    DeviceError with the text of CUDA unless `code` is cudaSuccess.
void check(int code, const char* what);

// Returns the number of devices. If it is 0, `why_none` states the reason.
std::uint32_t device_count(std::string& why_none);

// How many times faster this device computes in float32 than in float64. 0: it does not say.
std::uint32_t float32_gain(int index);

enum class Transpose : bool { no, yes };

// Rounding of the factors in products of float matrices, which lets tensor cores multiply them.
// tf32 keeps 10 bits of the fraction, bf16 keeps 7. Sums and results are floats in all cases.
enum class Rounding { none, tf32, bf16 };

// Errors    DeviceError. If memory is short, it states the requested and the free bytes. The next
//           download reports the failure of a kernel.
// Threads   One at a time. Each thread calls make_current() first.
class Device {
 public:
  explicit Device(int index);
  ~Device();
  void make_current();
  Stream stream() const;
  // Sets the rounding of all later products.
  // Errors    DeviceError if the device does not support it: cuBLAS would ignore the request.
  void round_factors(Rounding rounding);

  void* allocate(std::size_t bytes);
  void release(void* pointer) noexcept;
  void clear(void* to, std::size_t bytes);
  // These copy through pinned memory. When they return, the caller may change or use its data.
  void upload(void* to, const void* from, std::size_t bytes);
  void download(void* to, const void* from, std::size_t bytes);

  // Queues the work that `body` queues. The first call runs `body`, so that it can allocate memory.
  // The second call records it as a CUDA graph, and later calls launch that graph with one command.
  // After any allocation, this starts over.
  //
  // Requires  All calls with one `slot` pass the same body. It may only queue kernels, products and
  //           clears, always on the same memory.
  static constexpr std::size_t kSlots = 2;
  void repeat(std::size_t slot, const std::function<void()>& body);

  // C = A B + beta C in the column-major format of BLAS. C is rows x columns. lda, ldb and ldc are
  // the lengths of the stored columns.
  template <class Real>
  void multiply(Transpose a_transposed, Transpose b_transposed, std::size_t rows,
                std::size_t columns, std::size_t inner, const Real* a, std::size_t lda,
                const Real* b, std::size_t ldb, Real beta, Real* c, std::size_t ldc);
  // y = A x or A^T x, where the column-major A is rows x columns.
  template <class Real>
  void multiply(Transpose transposed, std::size_t rows, std::size_t columns, const Real* a,
                const Real* x, Real* y);
  // C += A B^T on and above the diagonal of C, which takes half of the products. A and B are
  // size x inner and column-major, without gaps.
  //
  // Requires  A B^T is symmetric, as for B = A D with a diagonal D.
  void add_symmetric_product(std::size_t size, std::size_t inner, const double* a, const double* b,
                             double* c, std::size_t ldc);

 private:
  // Between begin and end, the stream records work instead of doing it. The new recording replaces
  // the last one of its slot. After a failure, `drop` takes the place of `end`.
  void begin_recording(std::size_t slot);
  void end_recording(std::size_t slot);
  void drop_recording() noexcept;
  void launch_recording(std::size_t slot);

  struct State;
  std::unique_ptr<State> state_;
  std::uint64_t allocations_ = 0;  // so far
  struct Repeated {
    std::uint64_t allocations = 0;  // when its body last ran unrecorded
    bool recorded = false;
  } repeated_[kSlots];
};

inline void Device::repeat(std::size_t slot, const std::function<void()>& body) {
  Repeated& repeated = repeated_[slot];
  if (repeated.allocations != allocations_) {
    repeated.recorded = false;
    body();
    repeated.allocations = allocations_;
    return;
  }
  if (!repeated.recorded) {
    begin_recording(slot);
    try {
      body();
    } catch (...) {
      drop_recording();
      throw;
    }
    end_recording(slot);
    repeated.recorded = true;
  }
  launch_recording(slot);
}

// An array on the device.
//
// Requires  The device outlives it.
template <class T>
class Buffer {
 public:
  explicit Buffer(Device& device) : device_(&device) {}
  ~Buffer() { device_->release(data_); }
  Buffer(const Buffer&) = delete;
  Buffer& operator=(const Buffer&) = delete;

  // Makes room for `size` values. If the array grows, it loses its content.
  T* reserve(std::size_t size) {
    if (size > capacity_) {
      device_->release(data_);
      data_ = nullptr;
      capacity_ = 0;
      data_ = static_cast<T*>(device_->allocate(size * sizeof(T)));
      capacity_ = size;
    }
    return data_;
  }
  T* assign(const T* from, std::size_t size) {
    device_->upload(reserve(size), from, size * sizeof(T));
    return data_;
  }
  T* data() const { return data_; }

 private:
  Device* device_;
  T* data_ = nullptr;
  std::size_t capacity_ = 0;
};

}  // namespace starling::cuda
