#pragma once

// The bytes of the codec `sparse`: the largest values of each block, with few bits for each.

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <vector>

#include "consensus/mixing/codec_formats.h"
#include "consensus/mixing/largest.h"

namespace starling::mixing::formats {

// A block has k of its n values:
//
//   two floats   `lowest` and `distance`: level j stands for the magnitude lowest + j distance
//   k fields     the low bits of the position, the sign, and the level in `bits` - 1 bits
//   a bit set    value i sets bit i + (the high bits of its position)
//
// The positions are thus in the code of Elias and Fano. It needs about 2 + log2(n / k) bits for
// each, and its length does not depend on the values.
//
// Source    top-k in blocks with quantized values: [SarfiEtAl2025].
class Sparse {
 public:
  static constexpr std::size_t kValues = 4096;  // in a block

  static std::size_t bytes(const Codec& codec, std::size_t values) {
    const std::size_t rest = values % kValues;
    return values / kValues * layout_of(codec, kValues).bytes +
           (rest > 0 ? layout_of(codec, rest).bytes : 0);
  }
  static void encode(const Codec& codec, std::span<const float> v, RandomStream& /*draw*/,
                     std::byte* out) {
    Scratch scratch;
    for (std::size_t first = 0; first < v.size(); first += kValues) {
      const auto block = v.subspan(first, std::min(kValues, v.size() - first));
      out += encode_block(codec, block, scratch, out);
    }
  }
  static void decode(const Codec& codec, const std::byte* in, RandomStream& /*draw*/,
                     std::span<float> v) {
    std::vector<KeptValue> kept;
    decode_kept(codec, in, v.size(), kept);
    std::ranges::fill(v, 0.0F);
    for (const auto [position, value] : kept) v[position] = value;
  }
  // Whatever the bytes are, the positions are below `values`.
  static void decode_kept(const Codec& codec, const std::byte* in, std::size_t values,
                          std::vector<KeptValue>& kept) {
    kept.clear();
    for (std::size_t first = 0; first < values; first += kValues)
      in += decode_block(codec, in, first, std::min(kValues, values - first), kept);
  }

 private:
  static constexpr int kFits = 6;
  static constexpr std::size_t kWordBits = 64;
  static_assert(std::endian::native == std::endian::little, "a block is copied from words");

  struct Scale {
    float lowest = 0, distance = 0;
  };
  // All but `kept` and `bytes` count bits.
  struct Layout {
    std::size_t kept = 0, low = 0, field = 0, set_begin = 0, set_size = 0, bytes = 0;
  };
  struct Scratch {
    Largest largest;
    std::vector<double> magnitudes;
    std::vector<int> level;
  };
  // The bits of a block. A value takes at most 8 bits and 2 for its position, and a field may
  // touch the word after the last.
  using Words = std::array<std::uint64_t, (8 * sizeof(Scale) + 10 * kValues) / kWordBits + 1>;

  static Layout layout_of(const Codec& codec, std::size_t values) {
    Layout l{.kept = TopK::kept(codec, values)};
    const auto highest = [&](std::size_t low) { return (values - 1) >> low; };
    while (highest(l.low) - highest(l.low + 1) > l.kept) ++l.low;
    l.field = l.low + static_cast<std::size_t>(codec.bits);
    l.set_begin = 8 * sizeof(Scale) + l.kept * l.field;
    l.set_size = l.kept + highest(l.low);
    l.bytes = (l.set_begin + l.set_size + 7) / 8;
    return l;
  }
  static void put(Words& words, std::size_t at, std::uint64_t number) {
    words[at / kWordBits] |= number << at % kWordBits;
    words[at / kWordBits + 1] |= number >> 1 >> (kWordBits - 1 - at % kWordBits);
  }
  // The 64 bits from `at` on.
  static std::uint64_t get(const Words& words, std::size_t at) {
    return words[at / kWordBits] >> at % kWordBits | words[at / kWordBits + 1]
                                                         << 1 << (kWordBits - 1 - at % kWordBits);
  }
  // Sets as many words to 0 as put() and get() can reach.
  static void clear(Words& words, const Layout& l) {
    std::fill_n(words.begin(), (l.set_begin + l.set_size - 1) / kWordBits + 2, 0);
  }

  // Takes turns: the nearest level for each magnitude, then the scale of least squares. So the
  // error is never above that of one level at the mean magnitude.
  static Scale fit(std::span<const double> magnitudes, int levels, std::span<int> level) {
    const auto [least, most] = std::ranges::minmax(magnitudes);
    const auto count = static_cast<double>(magnitudes.size());
    double distance = (most - least) / levels;
    double lowest = least + distance / 2;
    for (int turn = 0; turn < (levels > 1 ? kFits : 1); ++turn) {
      double sum = 0, sum_of_levels = 0, squares = 0, products = 0;
      const double per_magnitude = distance > 0 ? 1 / distance : 0;
      for (std::size_t i = 0; i < magnitudes.size(); ++i) {
        const double at = (magnitudes[i] - lowest) * per_magnitude + 0.5;
        level[i] = static_cast<int>(std::min(levels - 1.0, std::max(0.0, at)));  // NaN gives 0
        sum += magnitudes[i];
        sum_of_levels += level[i];
        squares += level[i] * level[i];
        products += level[i] * magnitudes[i];
      }
      const double spread = count * squares - sum_of_levels * sum_of_levels;
      distance = spread > 0 ? (count * products - sum_of_levels * sum) / spread : 0;
      lowest = (sum - distance * sum_of_levels) / count;
    }
    return {static_cast<float>(lowest), static_cast<float>(distance)};
  }

  static std::size_t encode_block(const Codec& codec, std::span<const float> v, Scratch& scratch,
                                  std::byte* out) {
    const Layout l = layout_of(codec, v.size());
    const auto positions = scratch.largest.positions(v, l.kept);
    scratch.magnitudes.resize(l.kept);
    scratch.level.resize(l.kept);
    for (std::size_t i = 0; i < l.kept; ++i) scratch.magnitudes[i] = std::abs(v[positions[i]]);
    const Scale scale = fit(scratch.magnitudes, 1 << (codec.bits - 1), scratch.level);
    Words words;
    clear(words, l);
    std::memcpy(words.data(), &scale, sizeof scale);
    for (std::size_t i = 0; i < l.kept; ++i) {
      const std::size_t at = positions[i];
      const auto value = 2 * static_cast<std::size_t>(scratch.level[i]) + (v[at] < 0 ? 1 : 0);
      put(words, 8 * sizeof scale + i * l.field, value << l.low | at % (std::size_t{1} << l.low));
      put(words, l.set_begin + i + (at >> l.low), 1);
    }
    std::memcpy(out, words.data(), l.bytes);
    return l.bytes;
  }

  // Appends the values of the block that begins at `first`.
  static std::size_t decode_block(const Codec& codec, const std::byte* in, std::size_t first,
                                  std::size_t values, std::vector<KeptValue>& kept) {
    const Layout l = layout_of(codec, values);
    Words words;
    clear(words, l);
    std::memcpy(words.data(), in, l.bytes);
    Scale scale;
    std::memcpy(static_cast<void*>(&scale), in, sizeof scale);
    const std::size_t before = kept.size();
    kept.resize(before + l.kept);
    std::size_t i = 0;
    for (std::size_t base = 0; base < l.set_size; base += kWordBits) {
      std::uint64_t set = get(words, l.set_begin + base);
      if (l.set_size - base < kWordBits) set %= std::uint64_t{1} << (l.set_size - base);
      for (; set != 0 && i < l.kept; set &= set - 1, ++i) {
        const std::size_t bit = base + static_cast<std::size_t>(std::countr_zero(set));
        const std::size_t field =
            get(words, 8 * sizeof scale + i * l.field) % (std::uint64_t{1} << l.field);
        const std::size_t at = (bit - i) << l.low | field % (std::size_t{1} << l.low);
        const auto value = static_cast<std::uint32_t>(field >> l.low);
        const float size = scale.lowest + static_cast<float>(value >> 1) * scale.distance;
        // The lowest bit flips the sign. A branch would guess wrong for every second value.
        kept[before + i] = {static_cast<std::uint32_t>(first + std::min(at, values - 1)),
                            std::bit_cast<float>(std::bit_cast<std::uint32_t>(size) ^ value << 31)};
      }
    }
    kept.resize(before + i);
    return l.bytes;
  }
};

}  // namespace starling::mixing::formats
