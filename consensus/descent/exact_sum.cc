#include "consensus/descent/exact_sum.h"

#include <algorithm>
#include <array>
#include <bit>
#include <optional>

#include "consensus/mixing/sum_planner.h"
#include "consensus/objectives/reproducible.h"
#include "consensus/program/wide_number.h"

namespace starling::descent {

namespace {

using Words = std::vector<std::uint64_t>;
using WordSpan = std::span<std::uint64_t>;

// The bits of one value: below its exponent, that may stay empty, and that the next sum may gain.
struct Digits {
  int fraction, most_empty, room_to_grow;
};
int width_of(const Summand& part) { return 64 / part.per_word; }
Digits digits_of(const Summand& part) {
  return part.per_word == 1 ? Digits{62, 16, 5} : Digits{width_of(part) - 1, 6, 2};
}
std::size_t words_of(const Summand& part) {
  return static_cast<std::size_t>((part.values.size() + part.per_word - 1) / part.per_word);
}

// The sum of the nodes' 2^e is one long number. A word has 44 of its bits, and room for 2^20 nodes.
constexpr int kLeastExponent = -960, kBitsPerWord = 44;
constexpr std::size_t kMagnitudeWords = (1024 - kLeastExponent) / kBitsPerWord + 1;

// A message: digest, count of nodes with values that are not finite, magnitudes, values.
constexpr std::size_t kDigestWord = 0, kNotFiniteWord = 1;
std::size_t magnitude_at(std::size_t part) { return 2 + part * kMagnitudeWords; }

// sum_k factor_k word(k), with odd random factors. A draw for each word would cost more than the
// rest of a sum. So a factor is the product of one for the block and one for the place in it.
template <class Word>
std::uint64_t weighted_sum(std::size_t size, const Word& word) {
  constexpr std::size_t kBlock = 1024;
  static const auto of_place = [] {
    std::array<std::uint64_t, kBlock> factors{};
    SplitMix64 draws(0);
    for (std::uint64_t& factor : factors) factor = draws.bits() | 1;
    return factors;
  }();
  SplitMix64 of_block(size);
  std::uint64_t sum = 0;
  for (std::size_t first = 0; first < size; first += kBlock) {
    std::uint64_t block = 0;
    for (std::size_t k = 0, count = std::min(kBlock, size - first); k < count; ++k)
      block += of_place[k] * word(first + k);
    sum += (of_block.bits() | 1) * block;
  }
  return sum;
}

std::uint64_t checksum_of(WordSpan words) {
  return weighted_sum(words.size(), [&](std::size_t k) { return words[k]; });
}

// The largest absolute value; not finite if some value is not.
double largest_or_nan(const Column& values) {
  double largest = 0;
  const double zero = sum_of_pieces(values.size(), [&](Index first, Index count) {
    const auto piece = values.segment(first, count);
    largest = std::max(largest, piece.cwiseAbs().maxCoeff());
    return (0 * piece).sum();
  });
  return largest + zero;
}

// The least e with value < 2^e.
int exponent_above(double value) { return std::max(std::ilogb(value) + 1, kLeastExponent); }

void write_digits(Summand& part, double scale, std::uint64_t* word) {
  constexpr double kRounder = 0x1.8p52;  // a sum with it ends in the nearest whole number
  const int width = width_of(part);
  const Index size = part.values.size();
  const double unit = 1 / scale;
  part.sent.resize(size);
  for (Index k = 0; k < size; ++word) {
    std::uint64_t digits = 0;
    for (int place = 0; place < part.per_word && k < size; ++place, ++k) {
      const double whole = (part.values[k] * scale + kRounder) - kRounder;
      part.sent[k] = whole * unit;
      digits += static_cast<std::uint64_t>(static_cast<std::int64_t>(whole)) << place * width;
    }
    *word = digits;
  }
}

void read_digits(const std::uint64_t* word, double unit, Summand& part) {
  const int width = width_of(part), above = 64 - width;
  for (Index k = 0, size = part.values.size(); k < size; ++word) {
    std::uint64_t rest = *word;
    for (int place = 0; place < part.per_word && k < size; ++place, ++k) {
      const std::int64_t digit = static_cast<std::int64_t>(rest << above) >> above;
      part.values[k] = unit * static_cast<double>(digit);
      rest = (rest - static_cast<std::uint64_t>(digit)) >> width % 64;
    }
  }
}

// Returns false if a value does not fit.
bool write_part(Summand& part, std::size_t index, std::size_t at, WordSpan words) {
  const auto write_zeros = [&] {
    std::fill_n(words.data() + at, words_of(part), 0);
    if (part.per_word > 1) part.sent.setZero(part.values.size());
  };
  const double largest = largest_or_nan(part.values);
  if (!std::isfinite(largest)) {
    write_zeros();
    words[kNotFiniteWord] = 1;
    return false;
  }
  if (largest == 0) {
    write_zeros();
    return true;
  }
  const auto bit = static_cast<std::size_t>(exponent_above(largest) - kLeastExponent);
  words[magnitude_at(index) + bit / kBitsPerWord] = std::uint64_t{1} << bit % kBitsPerWord;
  if (exponent_above(largest) > part.exponent) {
    write_zeros();
    return false;
  }
  const double scale = std::ldexp(1.0, digits_of(part).fraction - static_cast<int>(part.exponent));
  if (part.per_word > 1) {
    write_digits(part, scale, words.data() + at);
    return true;
  }
  std::ranges::transform(part.values, words.data() + at, [scale](double value) {
    // Without a branch, because the zeros of a sparse gradient come at random.
    const auto whole = static_cast<std::uint64_t>(
        static_cast<std::int64_t>(value * scale + std::copysign(0.5, value)));
    const auto bits = std::bit_cast<std::uint64_t>(value);
    const std::uint64_t sign = 1 - 2 * (bits >> 63), is_lost = (whole == 0) & (bits << 1 != 0);
    return whole + is_lost * sign;
  });
  return true;
}

// A sum that lacks the values of one node would reveal them, next to the sum that has them. So
// such a node makes the sum useless.
void write_parts(const std::vector<Summand*>& parts, std::uint64_t digest, const SumMasks* masks,
                 std::uint32_t number, WordSpan words) {
  std::size_t at = magnitude_at(parts.size());
  std::fill_n(words.begin(), at, 0);
  words[kDigestWord] = digest;
  bool fit = true;
  for (std::size_t k = 0; k < parts.size(); at += words_of(*parts[k++]))
    fit &= write_part(*parts[k], k, at, words);
  if (!fit && masks) masks->spoil(number, words.subspan(magnitude_at(parts.size())));
}

// An exponent above every sum of this part; nothing if all values are 0.
std::optional<int> total_exponent(WordSpan words, std::size_t part) {
  const std::uint64_t* const digits = &words[magnitude_at(part)];
  for (int k = kMagnitudeWords; k-- > 0;)
    if (digits[k] > 0) {
      const std::uint64_t carry = k > 0 ? digits[k - 1] >> kBitsPerWord : 0;
      return kLeastExponent + k * kBitsPerWord +
             static_cast<int>(std::bit_width(digits[k] + carry));
    }
  return std::nullopt;
}

// Sets the next exponents. Returns false, and keeps the values, if the sum must be repeated.
bool read_parts(WordSpan words, const std::vector<Summand*>& parts) {
  bool usable = true;
  std::vector<int> used;
  for (std::size_t k = 0; k < parts.size(); ++k) {
    used.push_back(static_cast<int>(parts[k]->exponent));
    const std::optional<int> total = total_exponent(words, k);
    if (!total) continue;
    const Digits digits = digits_of(*parts[k]);
    usable &= *total <= used[k] && *total >= used[k] - digits.most_empty;
    parts[k]->exponent = *total + digits.room_to_grow;
  }
  std::size_t at = magnitude_at(parts.size());
  for (std::size_t k = 0; usable && k < parts.size(); at += words_of(*parts[k++]))
    read_digits(words.data() + at, std::ldexp(1.0, used[k] - digits_of(*parts[k]).fraction),
                *parts[k]);
  return usable;
}

[[noreturn]] void throw_wrong_sum(const SumRoute& route, const char* what) {
  throw WrongSum("a sum over the nodes (route: " + std::string(route.name()) + ") " + what +
                 " and was not used; some node sends wrong values or runs another version");
}

// sum_words() in place. The last word is room for the checksum.
template <class Real>
Task<bool> sum_message(Context<Real>& self, WordSpan message) {
  auto& route = *self.sum_plan().sum;
  const WordSpan words = message.first(message.size() - 1);
  if (auto* const waiting = self.waiting_sum) {
    waiting->words = words;
    co_await *waiting;
    co_return true;
  }
  message.back() = checksum_of(words) + 1;  // a vector of zeros must not pass
  if (self.masks()) self.masks()->mask(self.sums_begun(), message);
  self.begin_sum();
  const std::span<const MixPlan> ways =
      splits_sum(route, message.size()) ? route.trees : std::span(&self.sum_plan(), 1);
  const auto piece = [&](std::size_t k) {
    const std::size_t begin = k * message.size() / ways.size();
    return message.subspan(begin, (k + 1) * message.size() / ways.size() - begin);
  };
  std::vector<Pending<Real>> adding;
  for (std::size_t k = 0; k < ways.size(); ++k) adding.push_back(self.sum(piece(k), ways[k]));
  for (std::size_t k = 0; k < ways.size(); ++k) {
    Pending<Real>& one = adding[k];
    const auto& added = co_await one;
    route.read(added.data(), piece(k));
  }
  if (message.back() != checksum_of(words) + route.nodes)
    throw_wrong_sum(route, "has a wrong checksum");
  co_return true;
}

}  // namespace

template <class Real>
Task<Words> sum_words(Context<Real>& self, Words words) {
  words.push_back(0);
  co_await sum_message(self, words);
  words.pop_back();
  co_return std::move(words);
}

template <class Real>
Task<std::vector<double>> sum_wide(Context<Real>& self, std::vector<double> values) {
  Words own;
  for (const double value : values) append_wide(own, value);
  auto adding = sum_words(self, std::move(own));
  const Words words = co_await adding;
  for (std::size_t k = 0; k < values.size(); ++k) values[k] = wide_value(&words[k * kWideWords]);
  co_return std::move(values);
}

template <class Real>
Task<SumOutcome> exact_sum(Context<Real>& self, const std::vector<Summand*>& parts,
                           std::uint64_t digest) {
  auto& route = *self.sum_plan().sum;
  std::size_t size = words_of_sum(0, parts.size());
  for (const Summand* part : parts) size += words_of(*part);
  const Buffer buffer = self.pool().take(size * sizeof(std::uint64_t));
  const WordSpan message(reinterpret_cast<std::uint64_t*>(buffer.data()), size);
  const WordSpan words = message.first(size - 1);
  for (int attempt = 0; attempt < 2; ++attempt) {
    write_parts(parts, digest, self.masks(), self.sums_begun(), words);
    SumOutcome outcome;
    outcome.own_finite = words[kNotFiniteWord] == 0;
    co_await sum_message(self, message);
    outcome.nodes_not_finite = words[kNotFiniteWord];
    outcome.finite = outcome.nodes_not_finite == 0;
    outcome.same_digest = words[kDigestWord] == digest * route.nodes;
    if (outcome.finite && !read_parts(words, parts)) continue;
    for (const Summand* part : parts)  // only a huge sum can have overflowed
      if (outcome.finite && part->exponent > -kLeastExponent)
        outcome.finite = part->values.allFinite();
    co_return outcome;
  }
  throw_wrong_sum(route, "changed its size when it was repeated");
}

template <class Real>
Task<bool> drop_broken_nodes(Context<Real>& self, SumOutcome outcome) {
  auto& route = *self.sum_plan().sum;
  const std::uint64_t broken = outcome.nodes_not_finite;
  if (broken == 0 || broken > route.nodes / 2) co_return false;
  if (!outcome.own_finite)
    throw BrokenNode(
        "in step " + std::to_string(self.step()) +
        ", the objective or a derivative is not finite on this node, while " +
        std::to_string(route.nodes - broken) + " of " + std::to_string(route.nodes) +
        " nodes have finite values; check the rows, the function and the start value of this node");
  auto adding = sum_words(self, Words(1));
  co_await adding;
  throw_wrong_sum(route, "was spoiled by a node that has stayed in the run,");
}

std::uint64_t words_of_sum(std::uint64_t values, std::uint64_t parts) {
  return magnitude_at(parts) + values + 1;
}

std::uint64_t digest_of_values(const Column& values) {
  return weighted_sum(static_cast<std::size_t>(values.size()), [&](std::size_t k) {
    const auto bits = std::bit_cast<std::uint64_t>(values.data()[k]);
    return bits ^ bits >> 32;  // else two changes of sign would cancel
  });
}

template Task<Words> sum_words(Context<float>&, Words);
template Task<Words> sum_words(Context<double>&, Words);
template Task<std::vector<double>> sum_wide(Context<float>&, std::vector<double>);
template Task<std::vector<double>> sum_wide(Context<double>&, std::vector<double>);
template Task<bool> drop_broken_nodes(Context<float>&, SumOutcome);
template Task<bool> drop_broken_nodes(Context<double>&, SumOutcome);
template Task<SumOutcome> exact_sum(Context<float>&, const std::vector<Summand*>&, std::uint64_t);
template Task<SumOutcome> exact_sum(Context<double>&, const std::vector<Summand*>&, std::uint64_t);

}  // namespace starling::descent
