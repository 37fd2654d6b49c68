// Of n words, word w has the values w, n + w, 2 n + w and 3 n + w. So each loop here runs over
// neighboring words and neighboring values at once, and the compiler vectorizes it.
#include "consensus/program/short_mix.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>

#include "consensus/kernels/vectorized.h"

namespace starling::program {

namespace {

constexpr std::size_t kPlaces = ShortMix::kValuesPerWord, kTileWords = 256;
using Tile = std::array<double, kTileWords>;

constexpr std::uint64_t kDigitBits = 13, kDigitMask = (1 << kDigitBits) - 1;
constexpr std::uint64_t kExponentMask = std::uint64_t{0x7ff} << 52;
// A digit is value / unit + 4096, and values are below twice the power of two in their word.
constexpr double kUnitsPerPower = 1 << (kDigitBits - 2), kDigitOfZero = 1 << (kDigitBits - 1);
constexpr double kWholeNumbers = 0x1p52;   // a double just above it ends in a whole number
constexpr double kLeastPower = 0x1p-1000;  // so that units are normal numbers

double power_of(std::uint64_t bits) { return std::bit_cast<double>(bits & kExponentMask); }

double value_in(const void* words, std::size_t at, std::size_t place) {
  std::uint64_t word = 0;
  std::memcpy(&word, static_cast<const std::byte*>(words) + at * sizeof word, sizeof word);
  const double digit = std::bit_cast<double>(std::bit_cast<std::uint64_t>(kWholeNumbers) |
                                             (word >> place * kDigitBits & kDigitMask));
  return (digit - (kWholeNumbers + kDigitOfZero)) * (power_of(word) / kUnitsPerPower);
}

void write_words(const std::array<Tile, kPlaces>& values, std::size_t count, void* words,
                 std::size_t first) {
  std::array<std::uint64_t, kTileWords> tile;
  for (std::size_t t = 0; t < count; ++t) {
    double power = kLeastPower;
    for (const Tile& place : values)
      power = std::max(power, power_of(std::bit_cast<std::uint64_t>(place[t])));
    const double scale = kUnitsPerPower / power;
    auto word = std::bit_cast<std::uint64_t>(power);
    for (std::size_t place = 0; place < kPlaces; ++place) {
      const double digit = std::min(values[place][t] * scale + (kWholeNumbers + kDigitOfZero),
                                    kWholeNumbers + kDigitMask);
      word |= (std::bit_cast<std::uint64_t>(digit) & kDigitMask) << place * kDigitBits;
    }
    tile[t] = word;
  }
  std::memcpy(static_cast<std::byte*>(words) + first * sizeof tile[0], tile.data(),
              count * sizeof tile[0]);
}

}  // namespace

std::size_t ShortMix::begin(const Column& v, Copy use) {
  use_ = use;
  size_ = static_cast<std::size_t>(v.size());
  const std::size_t words = (size_ + kValuesPerWord - 1) / kValuesPerWord;
  const auto padded = static_cast<Eigen::Index>(kValuesPerWord * words);
  y_.resize(padded);
  y_ << v, Column::Zero(padded - v.size());
  before_.resize(padded);
  if (use != Copy::none && (use == Copy::new_in_each_mix || copy.size() != padded)) {
    copy.setZero(padded);
    apart.setZero(padded);
  }
  return words;
}

void ShortMix::write_first(void* words) const {
  const std::size_t all = static_cast<std::size_t>(y_.size()) / kPlaces;
  vectorized([&] {
    std::array<Tile, kPlaces> changes;
    for (std::size_t at = 0; at < all; at += kTileWords) {
      const std::size_t size = std::min(kTileWords, all - at);
      for (std::size_t place = 0; place < kPlaces; ++place) {
        const std::size_t k = place * all + at;
        std::copy_n(y_.data() + k, size, changes[place].data());
        if (use_ != Copy::kept) continue;
        for (std::size_t t = 0; t < size; ++t) changes[place][t] -= copy.data()[k + t];
      }
      write_words(changes, size, words, at);
    }
  });
}

bool ShortMix::step(double scale, double omega, std::span<const double> weights, const void* own,
                    const std::vector<const void*>& sources, std::size_t first, std::size_t count,
                    void* next) {
  const std::size_t all = static_cast<std::size_t>(y_.size()) / kPlaces;
  return vectorized([=, &sources, this] {
    std::uint64_t not_finite = 0;
    std::array<Tile, kPlaces> changes;
    for (std::size_t at = 0; at < count; at += kTileWords) {
      const std::size_t size = std::min(kTileWords, count - at);
      for (std::size_t place = 0; place < kPlaces; ++place) {
        Tile q, pull{}, known{};
        for (std::size_t t = 0; t < size; ++t) q[t] = value_in(own, at + t, place);
        for (std::size_t j = 0; j < sources.size(); ++j) {
          const void* const source = sources[j];
          const double weight = weights[j];
          for (std::size_t t = 0; t < size; ++t)
            pull[t] += weight * (value_in(source, at + t, place) - q[t]);
        }
        const std::size_t k = place * all + first + at;
        if (use_ != Copy::none) {
          double *const copies = copy.data() + k, *const aparts = apart.data() + k;
          for (std::size_t t = 0; t < size; ++t) known[t] = copies[t] += q[t];
          for (std::size_t t = 0; t < size; ++t) pull[t] = aparts[t] += pull[t];
        }
        double *const y = y_.data() + k, *const before = before_.data() + k;
        const double* const from = omega != 0 ? before : y;
        const double factor = omega != 0 ? omega : 1;
        STARLING_INDEPENDENT
        for (std::size_t t = 0; t < size; ++t) {
          const double now = y[t], mixed = from[t] + factor * ((now - from[t]) + scale * pull[t]);
          not_finite |= std::bit_cast<std::uint64_t>(pull[t] - pull[t]);  // 0, or NaN
          before[t] = now;
          y[t] = mixed;
          changes[place][t] = mixed - known[t];
        }
      }
      if (next) write_words(changes, size, next, at);
    }
    return not_finite == 0;
  });
}

}  // namespace starling::program
