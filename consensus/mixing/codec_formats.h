#pragma once

// The bytes of the codecs. Each format has bytes(), encode() and decode(), and may use others.

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <functional>
#include <limits>

#include <numeric>
#include <utility>
#include "consensus/mixing/codec.h"

namespace starling::mixing::formats {

// Numbers below `base`, as many as possible in each word of 64 bits. A word is a fraction of 2^64:
// multiplied by the base, it gives one number after the other.
class Digits {
 public:
  explicit Digits(std::uint64_t base) : base_(std::max<std::uint64_t>(base, 2)) {
    for (; power_ <= std::numeric_limits<std::uint64_t>::max() / base_; power_ *= base_)
      ++per_word_;
  }
  std::size_t bytes(std::size_t count) const {
    return (count + per_word_ - 1) / per_word_ * sizeof(std::uint64_t);
  }
  template <class Digit>
  void write(std::size_t count, Digit digit, std::byte* out) const {
    for (std::size_t k = 0; k < count; out += sizeof(std::uint64_t)) {
      Wide number = 0;
      for (std::size_t i = 0; i < per_word_; ++i, ++k)
        number = number * base_ + (k < count ? digit(k) : 0);
      const auto word = static_cast<std::uint64_t>(((number << 64) + power_ - 1) / power_);
      std::memcpy(out, &word, sizeof word);
    }
  }
  template <class Take>
  void read(const std::byte* in, std::size_t count, Take take) const {
    for (std::size_t k = 0; k < count; in += sizeof(std::uint64_t)) {
      std::uint64_t word = 0;
      std::memcpy(&word, in, sizeof word);
      for (std::size_t i = 0; i < per_word_ && k < count; ++i, ++k) {
        const Wide next = Wide{word} * base_;
        take(k, static_cast<std::uint32_t>(next >> 64));
        word = static_cast<std::uint64_t>(next);
      }
    }
  }

 private:
  __extension__ using Wide = unsigned __int128;
  std::uint64_t base_, power_ = 1;
  std::size_t per_word_ = 0;
};

// --- values as numbers of 32 or 16 bits; 16 bits round to nearest, ties to even

template <class Word>
struct Numbers {
  static std::size_t bytes(const Codec&, std::size_t values) { return values * sizeof(Word); }
  static void encode(const Codec&, std::span<const float> v, RandomStream&, std::byte* out) {
    for (const float value : v) {
      auto bits = std::bit_cast<std::uint32_t>(value);
      if (sizeof(Word) == 2)
        bits = std::isnan(value) ? 0x7fc0 : (bits + 0x7fff + (bits >> 16 & 1)) >> 16;
      const auto word = static_cast<Word>(bits);
      std::memcpy(out, &word, sizeof word);
      out += sizeof word;
    }
  }
  static void decode(const Codec&, const std::byte* in, RandomStream&, std::span<float> v) {
    for (float& value : v) {
      Word word = 0;
      std::memcpy(&word, in, sizeof word);
      in += sizeof word;
      value = std::bit_cast<float>(std::uint32_t{word} << (32 - 8 * sizeof word));
    }
  }
};
using Float32 = Numbers<std::uint32_t>;
using Bfloat16 = Numbers<std::uint16_t>;

// --- values as levels from -scale to scale, at equal distances. Each block has its own scale.

inline constexpr std::size_t kBlock = 256;

// Rounds at random, so that the mean is right, or to nearest.
template <auto scale_of, auto levels_of, bool at_random>
struct Levels {
  static std::size_t scale_bytes(std::size_t values) {
    return (values + kBlock - 1) / kBlock * sizeof(float);
  }
  static std::size_t bytes(const Codec& codec, std::size_t values) {
    return scale_bytes(values) + Digits(levels_of(codec)).bytes(values);
  }
  static void encode(const Codec& codec, std::span<const float> v, RandomStream& draw,
                     std::byte* out) {
    const std::uint32_t levels = levels_of(codec);
    const float top = static_cast<float>(levels - 1);
    std::vector<std::int32_t> level(v.size());
    for (std::size_t first = 0; first < v.size(); first += kBlock) {
      const auto block = v.subspan(first, std::min(kBlock, v.size() - first));
      float scale = scale_of(block);
      if (scale < std::numeric_limits<float>::min()) scale = 0;
      std::memcpy(out + first / kBlock * sizeof scale, &scale, sizeof scale);
      const float per_value = scale > 0 && std::isfinite(scale) ? top / 2 / scale : 0;
      std::uint16_t random[kBlock];
      for (std::size_t k = 0; at_random && k < block.size(); k += 4) {
        const std::uint64_t bits = draw.bits();
        std::memcpy(&random[k], &bits, sizeof bits);
      }
      for (std::size_t k = 0; k < block.size(); ++k) {  // without a branch, for SIMD
        const float offset = at_random ? static_cast<float>(random[k]) / 65536 : 0.5f;
        const float at = block[k] * per_value + top / 2 + offset;
        level[first + k] = static_cast<std::int32_t>(std::min(top, std::max(0.0f, at)));
      }
    }
    const auto digit = [&](std::size_t k) { return static_cast<std::uint32_t>(level[k]); };
    Digits(levels).write(v.size(), digit, out + scale_bytes(v.size()));
  }
  static void decode(const Codec& codec, const std::byte* in, RandomStream&, std::span<float> v) {
    const std::uint32_t levels = levels_of(codec);
    const float top = static_cast<float>(levels - 1);
    const auto take = [&](std::size_t k, std::uint32_t level) { v[k] = static_cast<float>(level); };
    Digits(levels).read(in + scale_bytes(v.size()), v.size(), take);
    for (std::size_t first = 0; first < v.size(); first += kBlock) {
      float scale = 0;
      std::memcpy(&scale, in + first / kBlock * sizeof scale, sizeof scale);
      const float distance = scale / top;
      for (float& value : v.subspan(first, std::min(kBlock, v.size() - first)))
        value = (2 * value - top) * distance;
    }
  }
};

// The bits of |v|, which are in the order of the magnitudes. A NaN is the largest.
inline std::uint32_t magnitude(float v) { return std::bit_cast<std::uint32_t>(v) & 0x7fffffff; }

inline float largest(std::span<const float> v) {
  std::uint32_t most = 0;
  for (const float value : v) most = std::max(most, magnitude(value));
  return std::bit_cast<float>(most);
}
inline float norm(std::span<const float> v) {
  double sum = 0;
  for (const double value : v) sum += value * value;
  return static_cast<float>(std::sqrt(sum));
}
inline float mean_magnitude(std::span<const float> v) {
  double sum = 0;
  for (const float value : v) sum += std::abs(value);
  return static_cast<float>(sum / static_cast<double>(v.size()));
}
inline std::uint32_t levels_of_bits(const Codec& codec) { return (1u << codec.bits) + 1; }
inline std::uint32_t two_levels(const Codec&) { return 2; }

using Dither = Levels<largest, levels_of_bits, true>;
using Qsgd = Levels<norm, levels_of_bits, true>;
using Truncation = Levels<largest, levels_of_bits, false>;
using Sign = Levels<mean_magnitude, two_levels, false>;

// In the worst block, all values but one are equal.
inline double dither_delta(const Codec& codec) {
  const double levels_above_0 = std::ldexp(1, codec.bits - 1);
  return 2 / (1 + std::sqrt(1 + (kBlock - 1) / (levels_above_0 * levels_above_0)));
}
// In the worst block, all values are equal.
inline double qsgd_error(const Codec& codec) {
  const double ratio = std::sqrt(double{kBlock}) / std::ldexp(1, codec.bits - 1);
  return std::min(ratio, ratio * ratio / 4);
}

// --- some of the values, as numbers of 16 bits: the largest, or random ones. Both ends draw the
// same random positions, so these need not travel.

template <bool largest_ones>
struct Selection {
  using Positions = std::vector<std::uint32_t>;

  static std::size_t kept(const Codec& codec, std::size_t values) {
    return static_cast<std::size_t>(std::ceil(codec.keep * static_cast<double>(values)));
  }
  static std::size_t position_bytes(const Codec& codec, std::size_t values) {
    return largest_ones ? Digits(values).bytes(kept(codec, values)) : 0;
  }
  static std::size_t bytes(const Codec& codec, std::size_t values) {
    return position_bytes(codec, values) + Bfloat16::bytes(codec, kept(codec, values));
  }
  // The positions of the largest keys, ascending.
  template <class Key>
  static Positions select(const Codec& codec, std::size_t values, Key key_of) {
    std::vector<std::uint64_t> keys;
    for (std::uint32_t k = 0; k < values; ++k) keys.push_back(std::uint64_t{key_of(k)} << 32 | k);
    const auto end = keys.begin() + static_cast<std::ptrdiff_t>(kept(codec, values));
    std::nth_element(keys.begin(), end, keys.end(), std::greater<>());
    Positions positions;
    for (auto key = keys.begin(); key != end; ++key)
      positions.push_back(static_cast<std::uint32_t>(*key));
    std::sort(positions.begin(), positions.end());
    return positions;
  }
  static Positions select_at_random(const Codec& codec, std::size_t values, RandomStream& draw) {
    return select(codec, values,
                  [&](std::uint32_t) { return static_cast<std::uint32_t>(draw.bits()); });
  }

  static void encode(const Codec& codec, std::span<const float> v, RandomStream& draw,
                     std::byte* out) {
    const Positions positions =
        largest_ones ? select(codec, v.size(), [&](std::uint32_t k) { return magnitude(v[k]); })
                     : select_at_random(codec, v.size(), draw);
    const auto position = [&](std::size_t k) { return positions[k]; };
    if (largest_ones) Digits(v.size()).write(positions.size(), position, out);
    std::vector<float> values;
    for (const std::uint32_t k : positions) values.push_back(v[k]);
    Bfloat16::encode(codec, values, draw, out + position_bytes(codec, v.size()));
  }
  static void decode(const Codec& codec, const std::byte* in, RandomStream& draw,
                     std::span<float> v) {
    Positions positions(kept(codec, v.size()));
    const auto last = static_cast<std::uint32_t>(v.size() - 1);
    const auto take = [&](std::size_t k, std::uint32_t at) { positions[k] = std::min(at, last); };
    if (largest_ones)
      Digits(v.size()).read(in, positions.size(), take);
    else
      positions = select_at_random(codec, v.size(), draw);
    std::vector<float> values(positions.size());
    Bfloat16::decode(codec, in + position_bytes(codec, v.size()), draw, values);
    std::fill(v.begin(), v.end(), 0.0f);
    for (std::size_t k = 0; k < positions.size(); ++k) v[positions[k]] = values[k];
  }
};
using TopK = Selection<true>;
using RandomK = Selection<false>;

// --- another format after a random rotation, which spreads each value over many: random signs,
// then a Hadamard transform of each piece whose length is a power of two.

inline std::vector<float> random_signs(std::size_t count, RandomStream& draw) {
  std::vector<float> signs(count);
  std::uint64_t bits = 0;
  for (std::size_t k = 0; k < count; ++k) {
    bits = k % 64 == 0 ? draw.bits() : bits >> 1;
    signs[k] = static_cast<float>(bits & 1) * 2 - 1;
  }
  return signs;
}

template <class Inner>
struct Rotated {
  static void hadamard(std::span<float> v) {  // its own inverse
    for (std::size_t size; !v.empty(); v = v.subspan(size)) {
      size = std::bit_floor(v.size());
      for (std::size_t half = 1; half < size; half *= 2)
        for (float* a = v.data(); a < v.data() + size; a += 2 * half)
          for (std::size_t k = 0; k < half; ++k)
            a[k] += std::exchange(a[k + half], a[k] - a[k + half]);
      const float scale = 1 / std::sqrt(static_cast<float>(size));
      for (float& value : v.first(size)) value *= scale;
    }
  }
  static std::size_t bytes(const Codec& codec, std::size_t values) {
    return Inner::bytes(codec, values);
  }
  static void encode(const Codec& codec, std::span<const float> v, RandomStream& draw,
                     std::byte* out) {
    std::vector<float> rotated = random_signs(v.size(), draw);
    for (std::size_t k = 0; k < v.size(); ++k) rotated[k] *= v[k];
    hadamard(rotated);
    Inner::encode(codec, rotated, draw, out);
  }
  static void decode(const Codec& codec, const std::byte* in, RandomStream& draw,
                     std::span<float> v) {
    const std::vector<float> signs = random_signs(v.size(), draw);
    Inner::decode(codec, in, draw, v);
    hadamard(v);
    for (std::size_t k = 0; k < v.size(); ++k) v[k] *= signs[k];
  }
};
using Projection = Rotated<RandomK>;

// --- the values as a square matrix M, and M as a sum of products p q^T in numbers of 16 bits. Each
// product takes one step of the power method on the rest of M:  q = M^T s / |M^T s|,  p = M q.

struct LowRank {
  static std::size_t side(std::size_t values) {
    return static_cast<std::size_t>(std::ceil(std::sqrt(static_cast<double>(values))));
  }
  static std::size_t numbers(const Codec& codec, std::size_t values) {
    const std::size_t n = side(values);
    return 2 * n * static_cast<std::size_t>(std::ceil(codec.keep * static_cast<double>(n) / 2));
  }
  static void add_product(float sign, const float* p, std::size_t n, std::span<float> m) {
    for (std::size_t i = 0; i * n < m.size(); ++i) {
      const float factor = sign * p[i];
      const std::size_t length = std::min(n, m.size() - i * n);
      for (std::size_t j = 0; j < length; ++j) m[i * n + j] += factor * p[n + j];
    }
  }
  static std::size_t bytes(const Codec& codec, std::size_t values) {
    return Bfloat16::bytes(codec, numbers(codec, values));
  }
  static void encode(const Codec& codec, std::span<const float> v, RandomStream& draw,
                     std::byte* out) {
    const std::size_t n = side(v.size());
    std::vector<float> rest(n * n), factors(numbers(codec, v.size()));
    std::ranges::copy(v, rest.begin());
    for (float* p = factors.data(); p < factors.data() + factors.size(); p += 2 * n) {
      const std::span<float> q(p + n, n);
      const std::vector<float> s = random_signs(n, draw);
      for (std::size_t i = 0; i < n; ++i)
        for (std::size_t j = 0; j < n; ++j) q[j] += s[i] * rest[i * n + j];
      if (const float length = norm(q); length > 0)
        for (float& value : q) value /= length;
      for (std::size_t i = 0; i < n; ++i)
        p[i] = std::inner_product(q.begin(), q.end(), &rest[i * n], 0.0f);
      add_product(-1, p, n, rest);
    }
    Bfloat16::encode(codec, factors, draw, out);
  }
  static void decode(const Codec& codec, const std::byte* in, RandomStream& draw,
                     std::span<float> v) {
    const std::size_t n = side(v.size());
    std::vector<float> factors(numbers(codec, v.size()));
    Bfloat16::decode(codec, in, draw, factors);
    std::ranges::fill(v, 0.0f);
    for (std::size_t at = 0; at < factors.size(); at += 2 * n) add_product(1, &factors[at], n, v);
  }
};

}  // namespace starling::mixing::formats
