#pragma once

// The two forms of a kernel: one thread for each index, or one warp of 32 lanes for each index.
// nvcc compiles them as kernels on a stream. Plain C++ compiles them as loops that add in the same
// order, so that tests need no GPU. C++20.

#include <cstddef>
#include <cstdint>
#include <functional>

#include "consensus/optimizers/update.h"
#include "cuda/device.h"

namespace starling::cuda {

constexpr std::size_t kLanes = 32;

// Many threads may add to one sum at a time.
STARLING_HOST_DEVICE inline void add_atomically(std::int64_t* sum, std::int64_t term) {
#ifdef __CUDA_ARCH__
  atomicAdd(reinterpret_cast<unsigned long long*>(sum), static_cast<unsigned long long>(term));
#else
  *sum += term;
#endif
}

struct Warp {
  // The sum of term(k) for k in [begin, end), equal on all lanes. Lane l adds the terms begin + l,
  // begin + l + 32, ...; then the lanes add the results of lanes at distance 16, 8, 4, 2 and 1.
  template <class Term>
  STARLING_HOST_DEVICE auto sum(std::size_t begin, std::size_t end, Term term) const {
    return join(
        begin, end, term, [](auto a, auto b) { return a + b; }, decltype(term(begin))(0));
  }
  // The largest term(k), at least `least`.
  template <class Real, class Term>
  STARLING_HOST_DEVICE Real most(std::size_t begin, std::size_t end, Real least, Term term) const {
    return join(
        begin, end, term, [](Real a, Real b) { return a > b ? a : b; }, least);
  }
  // Calls body(k) for each k, on one of the lanes. All lanes synchronize before and after.
  template <class Body>
  STARLING_HOST_DEVICE void each(std::size_t begin, std::size_t end, Body body) const {
#ifdef __CUDA_ARCH__
    __syncwarp();
    for (std::size_t k = begin + threadIdx.x % kLanes; k < end; k += kLanes) body(k);
    __syncwarp();
#else
    for (std::size_t k = begin; k < end; ++k) body(k);
#endif
  }
  // True on one lane, which writes the result of the warp.
  STARLING_HOST_DEVICE bool leads() const {
#ifdef __CUDA_ARCH__
    return threadIdx.x % kLanes == 0;
#else
    return true;
#endif
  }

 private:
  template <class Value, class Term, class Join>
  STARLING_HOST_DEVICE static Value join(std::size_t begin, std::size_t end, Term term, Join join,
                                         Value start) {
#ifdef __CUDA_ARCH__
    Value own = start;
    for (std::size_t k = begin + threadIdx.x % kLanes; k < end; k += kLanes)
      own = join(own, term(k));
    for (int apart = kLanes / 2; apart > 0; apart /= 2)
      own = join(own, __shfl_xor_sync(0xffffffffu, own, apart));
    return own;
#else
    Value lane[kLanes];
    for (Value& value : lane) value = start;
    for (std::size_t k = begin; k < end; ++k) {
      Value& value = lane[(k - begin) % kLanes];
      value = join(value, term(k));
    }
    for (std::size_t apart = kLanes / 2; apart > 0; apart /= 2)
      for (std::size_t l = 0; l < apart; ++l) lane[l] = join(lane[l], lane[l + apart]);
    return lane[0];
#endif
  }
};

#ifdef __CUDACC__

constexpr unsigned kThreads = 256;

template <class Body>
__global__ void index_kernel(std::size_t size, Body body) {
  const std::size_t stride = std::size_t{gridDim.x} * blockDim.x;
  for (std::size_t k = std::size_t{blockIdx.x} * blockDim.x + threadIdx.x; k < size; k += stride)
    body(k);
}

template <class Body>
__global__ void warp_kernel(std::size_t size, Body body) {
  const std::size_t stride = std::size_t{gridDim.x} * (blockDim.x / kLanes);
  std::size_t k = std::size_t{blockIdx.x} * (blockDim.x / kLanes) + threadIdx.x / kLanes;
  for (; k < size; k += stride) body(k, Warp());
}

inline unsigned blocks_for(std::size_t threads) {
  const std::size_t blocks = (threads + kThreads - 1) / kThreads;
  return static_cast<unsigned>(blocks < (1u << 30) ? blocks : (1u << 30));
}

template <class Body>
void for_each_index(Stream stream, std::size_t size, Body body) {
  if (size == 0) return;
  index_kernel<<<blocks_for(size), kThreads, 0, static_cast<cudaStream_t>(stream)>>>(size, body);
  check(cudaGetLastError(), "the launch of a kernel");
}

template <class Body>
void for_each_warp(Stream stream, std::size_t size, Body body) {
  if (size == 0) return;
  warp_kernel<<<blocks_for(size * kLanes), kThreads, 0, static_cast<cudaStream_t>(stream)>>>(size,
                                                                                             body);
  check(cudaGetLastError(), "the launch of a kernel");
}

#else

// Does `work` at once, or stores it if the stream is recording (tests/cuda/device_on_host.cc).
void queue_on_host(Stream stream, std::function<void()> work);

template <class Body>
void for_each_index(Stream stream, std::size_t size, Body body) {
  queue_on_host(stream, [=] {
    for (std::size_t k = 0; k < size; ++k) body(k);
  });
}

template <class Body>
void for_each_warp(Stream stream, std::size_t size, Body body) {
  queue_on_host(stream, [=] {
    for (std::size_t k = 0; k < size; ++k) body(k, Warp());
  });
}

#endif

}  // namespace starling::cuda
