#include "consensus/mixing/sum_route.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <functional>

#include "consensus/kernels/mix.h"

namespace starling::mixing {

namespace {

constexpr double kHalfLimb = 0x1p31;  // limbs around 0 have smaller rounding errors

void add_words(const void* from, std::size_t size, void* to) {
  for (std::size_t at = 0; at < size; at += sizeof(std::uint64_t)) {
    std::uint64_t sum = 0, word = 0;
    std::memcpy(&sum, static_cast<std::byte*>(to) + at, sizeof sum);
    std::memcpy(&word, static_cast<const std::byte*>(from) + at, sizeof word);
    sum += word;
    std::memcpy(static_cast<std::byte*>(to) + at, &sum, sizeof sum);
  }
}

// A neighbor may have sent anything. The checksum of the sum exposes that.
std::uint64_t limb_sum(double mean, double nodes) {
  const double sum = nodes * mean + (nodes * kHalfLimb + 0.5);
  return sum >= 0 && sum < 0x1p62 ? static_cast<std::uint64_t>(sum) : 0;
}

}  // namespace

std::string_view SumRoute::name() const {
  constexpr std::string_view kNames[] = {"direct",   "finite_time", "chebyshev",
                                         "schedule", "relay",       "flood"};
  return kNames[static_cast<int>(kind)];
}

void SumRoute::write(std::span<const std::uint64_t> words, NodeId self, void* vector) const {
  if (!uses_limbs()) {
    const std::size_t place = kind == Kind::flood ? self * words.size_bytes() : 0;
    if (kind == Kind::flood) std::memset(vector, 0, bytes(words.size()));
    std::memcpy(static_cast<std::byte*>(vector) + place, words.data(), words.size_bytes());
    return;
  }
  auto* limb = static_cast<double*>(vector);
  for (const std::uint64_t word : words) {
    *limb++ = static_cast<std::uint32_t>(word) - kHalfLimb;
    *limb++ = static_cast<std::uint32_t>(word >> 32) - kHalfLimb;
  }
}

void SumRoute::read(const void* vector, std::span<std::uint64_t> words) const {
  if (!uses_limbs()) {
    const std::size_t size = words.size_bytes();
    std::memcpy(words.data(), vector, size);
    for (NodeId i = 1; kind == Kind::flood && i < nodes; ++i)
      add_words(static_cast<const std::byte*>(vector) + i * size, size, words.data());
    return;
  }
  const auto* limbs = static_cast<const double*>(vector);
  for (std::size_t k = 0; k < words.size(); ++k)
    words[k] = limb_sum(limbs[2 * k], nodes) + (limb_sum(limbs[2 * k + 1], nodes) << 32);
}

void SumRoute::step(std::uint32_t k, std::span<const double> row, const void* own,
                    const std::vector<const void*>& sources, std::size_t size, void* out) const {
  if (!uses_limbs()) {
    const bool down = kind == Kind::relay && static_cast<int>(2 * k) >= steps && !sources.empty();
    std::memcpy(out, down ? sources[0] : own, size);
    if (down) return;
    auto* const to = static_cast<std::byte*>(out);
    for (const void* source : sources)
      if (kind == Kind::flood)  // a place holds its words, or still zeros
        std::transform(to, to + size, static_cast<const std::byte*>(source), to, std::bit_or());
      else
        add_words(source, size, out);
    return;
  }
  std::vector<const double*> limbs;
  std::vector<double> weights;
  for (std::size_t j = 0; j < sources.size(); ++j) {
    limbs.push_back(static_cast<const double*>(sources[j]));
    weights.push_back(kind == Kind::schedule ? row[j] : weight[k]);
  }
  const double momentum = omega.empty() ? 0 : omega[k];
  auto* const result = static_cast<double*>(out);
  mix_row<double>(static_cast<const double*>(own), momentum != 0 ? result : nullptr, limbs,
                  weights.data(), momentum, 0, size / sizeof(double), result);
}

}  // namespace starling::mixing
