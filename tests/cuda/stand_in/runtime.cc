// The functions of the CUDA runtime that cuda/device.cc and cuda/staging.cc call.

#if __has_include(<cuda_runtime_api.h>)  // tools/lint also reads this file without CUDA

#include <cuda_runtime_api.h>

#include <cstring>

#include "tests/cuda/stand_in/gpu.h"

using namespace starling::stand_in;

struct CUevent_st {
  bool sleeps;  // otherwise the waiting thread keeps a core busy
  cudaStream_t stream = nullptr;
  std::uint64_t position = 0;
};
struct CUgraph_st {
  Graph work;
};
struct CUgraphExec_st {
  Graph work;
};

namespace {

constexpr int kComputeCapability = 8, kFloat32Gain = 2;

thread_local cudaError_t last_error = cudaSuccess;
thread_local bool capturing = false;

// For the calls that are not allowed between the begin and the end of a capture.
std::unique_lock<std::mutex> lock_outside_capture(const char* call) {
  if (capturing) fail(std::string(call) + " during a capture");
  return std::unique_lock(gpu().mutex);
}

}  // namespace

// --- the device and its errors ---

cudaError_t cudaGetDeviceCount(int* count) {
  *count = 1;
  return cudaSuccess;
}

cudaError_t cudaSetDevice(int device) {
  return device == 0 ? cudaSuccess : last_error = cudaErrorInvalidDevice;
}

cudaError_t cudaGetDevice(int* device) {
  *device = 0;
  return cudaSuccess;
}

cudaError_t cudaDeviceGetAttribute(int* value, cudaDeviceAttr attribute, int) {
  const bool asks_for_gain = attribute == cudaDevAttrSingleToDoublePrecisionPerfRatio;
  require(asks_for_gain || attribute == cudaDevAttrComputeCapabilityMajor,
          "an unknown attribute of the device");
  *value = asks_for_gain ? kFloat32Gain : kComputeCapability;
  return cudaSuccess;
}

cudaError_t cudaGetLastError() { return std::exchange(last_error, cudaSuccess); }

const char* cudaGetErrorString(cudaError_t error) {
  if (error == cudaErrorInvalidDevice) return "invalid device";
  return error == cudaErrorMemoryAllocation ? "out of memory" : "unknown error";
}

// --- memory ---

cudaError_t cudaMalloc(void** pointer, size_t size) {
  const auto lock = lock_outside_capture("cudaMalloc");
  const Address address = gpu().memory.allocate(size);
  std::memcpy(pointer, &address, sizeof address);
  return address != 0 ? cudaSuccess : last_error = cudaErrorMemoryAllocation;
}

cudaError_t cudaFree(void* pointer) {
  if (!pointer) return cudaSuccess;
  const auto lock = lock_outside_capture("cudaFree");
  for (LazyStream* stream : gpu().streams) stream->finish();
  gpu().memory.release(address_of(pointer));
  return cudaSuccess;
}

cudaError_t cudaPointerGetAttributes(cudaPointerAttributes* about, const void* pointer) {
  *about = {};
  about->type =
      Memory::is_of_device(address_of(pointer)) ? cudaMemoryTypeDevice : cudaMemoryTypeUnregistered;
  return cudaSuccess;
}

cudaError_t cudaMemGetInfo(size_t* free, size_t* total) {
  const std::lock_guard lock(gpu().mutex);
  *free = gpu().memory.free_bytes();
  *total = Memory::kCapacity;
  return cudaSuccess;
}

cudaError_t cudaMallocHost(void** pointer, size_t size) {
  *pointer = std::memset(::operator new(size), 0xff, size);
  return cudaSuccess;
}

cudaError_t cudaFreeHost(void* pointer) {
  ::operator delete(pointer);
  return cudaSuccess;
}

cudaError_t cudaMemsetAsync(void* to, int value, size_t size, cudaStream_t stream) {
  const std::lock_guard lock(gpu().mutex);
  if (size == 0) return cudaSuccess;
  gpu().stream(stream).queue(
      [=] { std::memset(gpu().memory.bytes(address_of(to), size), value, size); });
  return cudaSuccess;
}

cudaError_t cudaMemcpyAsync(void* to, const void* from, size_t size, cudaMemcpyKind kind,
                            cudaStream_t stream) {
  const std::lock_guard lock(gpu().mutex);
  require(kind == cudaMemcpyHostToDevice || kind == cudaMemcpyDeviceToHost, "an unknown copy");
  counter("copied bytes") += size;
  gpu().stream(stream).queue([=] {
    if (kind == cudaMemcpyHostToDevice)
      std::memcpy(gpu().memory.bytes(address_of(to), size), from, size);
    else
      std::memcpy(to, gpu().memory.bytes(address_of(from), size), size);
  });
  return cudaSuccess;
}

// --- streams and events ---

cudaError_t cudaStreamCreateWithFlags(cudaStream_t* stream, unsigned) {
  const std::lock_guard lock(gpu().mutex);
  *stream = reinterpret_cast<cudaStream_t>(*gpu().streams.insert(new LazyStream).first);
  return cudaSuccess;
}

cudaError_t cudaStreamSynchronize(cudaStream_t stream) {
  const auto lock = lock_outside_capture("cudaStreamSynchronize");
  gpu().stream(stream).finish();
  return cudaSuccess;
}

cudaError_t cudaStreamDestroy(cudaStream_t stream) {
  const auto lock = lock_outside_capture("cudaStreamDestroy");
  LazyStream* const destroyed = &gpu().stream(stream);
  destroyed->finish();
  gpu().streams.erase(destroyed);
  delete destroyed;
  return cudaSuccess;
}

cudaError_t cudaEventCreateWithFlags(cudaEvent_t* event, unsigned flags) {
  *event = new CUevent_st{.sleeps = (flags & cudaEventBlockingSync) != 0};
  return cudaSuccess;
}

cudaError_t cudaEventRecord(cudaEvent_t event, cudaStream_t stream) {
  const auto lock = lock_outside_capture("cudaEventRecord");
  event->stream = stream;
  event->position = gpu().stream(stream).position();
  return cudaSuccess;
}

cudaError_t cudaEventSynchronize(cudaEvent_t event) {
  const auto lock = lock_outside_capture("cudaEventSynchronize");
  ++counter(event->sleeps ? "sleeping waits" : "spinning waits");
  if (gpu().streams.contains(reinterpret_cast<LazyStream*>(event->stream)))  // else it has finished
    gpu().stream(event->stream).run_until(event->position);
  return cudaSuccess;
}

cudaError_t cudaEventDestroy(cudaEvent_t event) {
  delete event;
  return cudaSuccess;
}

// --- graphs ---

cudaError_t cudaStreamBeginCapture(cudaStream_t stream, cudaStreamCaptureMode) {
  const auto lock = lock_outside_capture("cudaStreamBeginCapture");
  gpu().stream(stream).capture.emplace();
  capturing = true;
  return cudaSuccess;
}

cudaError_t cudaStreamEndCapture(cudaStream_t stream, cudaGraph_t* graph) {
  const std::lock_guard lock(gpu().mutex);
  std::optional<Graph> captured = std::exchange(gpu().stream(stream).capture, std::nullopt);
  require(capturing && captured, "cudaStreamEndCapture without a capture");
  *graph = new CUgraph_st{std::move(*captured)};
  capturing = false;
  return cudaSuccess;
}

cudaError_t cudaGraphInstantiate(cudaGraphExec_t* instance, cudaGraph_t graph, unsigned long long) {
  *instance = new CUgraphExec_st{graph->work};
  return cudaSuccess;
}

cudaError_t cudaGraphLaunch(cudaGraphExec_t instance, cudaStream_t stream) {
  const auto lock = lock_outside_capture("cudaGraphLaunch");
  ++counter("graph launches");
  for (const Work& work : instance->work) gpu().stream(stream).queue(work);
  return cudaSuccess;
}

cudaError_t cudaGraphDestroy(cudaGraph_t graph) {
  delete graph;
  return cudaSuccess;
}

cudaError_t cudaGraphExecDestroy(cudaGraphExec_t instance) {
  delete instance;
  return cudaSuccess;
}

#endif
