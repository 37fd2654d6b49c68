// The part of libstarling.so that writes to a model of bfloat16 in host memory. Only the Python
// package of the same build calls it, so it is no part of starling.h.
//
// PyTorch needs a dozen passes for this stochastic rounding, which took most of the time of a
// slice. The bits equal those of _rounded() in _torch/tensors/rounding.py, which serves all other
// devices.

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace {

constexpr int kHalf = 16;  // bfloat16 is the upper half of float32
constexpr std::uint32_t kSign = 0x80000000;
constexpr std::int32_t kLargestFinite = 0x7F7FFFFF;

float widened(float value) { return value; }
float widened(std::uint16_t value) { return std::bit_cast<float>(std::uint32_t{value} << kHalf); }

// Adds noise to the lower half, and keeps the carry. A finite value stays finite.
std::uint16_t rounded(float value, std::uint32_t noise) {
  const auto bits = std::bit_cast<std::uint32_t>(value);
  const std::int32_t room = std::max(kLargestFinite - static_cast<std::int32_t>(bits & ~kSign), 0);
  const std::int32_t added = std::min(static_cast<std::int32_t>((noise ^ kSign) >> kHalf), room);
  return static_cast<std::uint16_t>((bits + static_cast<std::uint32_t>(added)) >> kHalf);
}

template <class Value>
void write(std::uint16_t* own, const Value* values, std::size_t count, float add,
           std::uint32_t noise, std::uint32_t slope) {
  if (add == 0)
    for (std::size_t k = 0; k < count; ++k, noise += slope)
      own[k] = rounded(widened(values[k]), noise);
  else
    for (std::size_t k = 0; k < count; ++k, noise += slope)
      own[k] = rounded(widened(own[k]) + add * widened(values[k]), noise);
}

}  // namespace

// Copies the values, or adds them `add` times. They are float32, or else bfloat16. The noise of
// value k is noise + k * slope.
extern "C" void starling_write_bfloat16(std::uint16_t* own, const void* values, int are_float32,
                                        std::size_t count, float add, std::uint32_t noise,
                                        std::uint32_t slope) {
  if (are_float32)
    write(own, static_cast<const float*>(values), count, add, noise, slope);
  else
    write(own, static_cast<const std::uint16_t*>(values), count, add, noise, slope);
}
