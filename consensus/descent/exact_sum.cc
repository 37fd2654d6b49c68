#include "consensus/descent/exact_sum.h"

#include <algorithm>
#include <bit>
#include <optional>

#include "consensus/objectives/reproducible.h"
#include "consensus/program/wide_number.h"

namespace starling::descent {

namespace {

using Words = std::vector<std::uint64_t>;

constexpr int kFractionBits = 62, kLeastBits = 46, kRoomToGrow = 5;

// The sum of the nodes' 2^e is one long number. A word has 44 of its bits, and room for 2^20 nodes.
constexpr int kLeastExponent = -960, kBitsPerWord = 44;
constexpr std::size_t kMagnitudeWords = (1024 - kLeastExponent) / kBitsPerWord + 1;

// A message: digest, count of nodes with values that are not finite, magnitudes, values.
constexpr std::size_t kDigestWord = 0, kNotFiniteWord = 1;
std::size_t magnitude_at(std::size_t part) { return 2 + part * kMagnitudeWords; }

std::uint64_t checksum_of(const Words& words) {
  SplitMix64 factors(words.size());
  std::uint64_t sum = 0;
  for (const std::uint64_t word : words) sum += (factors.bits() | 1) * word;
  return sum;
}

// The least e with value < 2^e.
int exponent_above(double value) { return std::max(std::ilogb(value) + 1, kLeastExponent); }

// Returns false if a value does not fit.
bool write_part(const Summand& part, std::size_t index, std::size_t at, Words& words) {
  if (!part.values.allFinite()) {
    words[kNotFiniteWord] = 1;
    return false;
  }
  const double largest = largest_entry(part.values);
  if (largest == 0) return true;
  const auto bit = static_cast<std::size_t>(exponent_above(largest) - kLeastExponent);
  words[magnitude_at(index) + bit / kBitsPerWord] = std::uint64_t{1} << bit % kBitsPerWord;
  if (exponent_above(largest) > part.exponent) return false;
  const double scale = std::ldexp(1.0, kFractionBits - static_cast<int>(part.exponent));
  for (const double value : part.values) {
    const auto whole = static_cast<std::int64_t>(value * scale + std::copysign(0.5, value));
    words[at++] = static_cast<std::uint64_t>(whole != 0 ? whole : (value > 0) - (value < 0));
  }
  return true;
}

// A sum that lacks the values of one node would reveal them, next to the sum that has them. So
// such a node makes the sum useless.
Words write_parts(const std::vector<Summand*>& parts, std::uint64_t digest, const SumMasks* masks,
                  std::uint32_t number) {
  std::size_t at = magnitude_at(parts.size()), size = at;
  for (const Summand* part : parts) size += static_cast<std::size_t>(part->values.size());
  Words words;
  words.reserve(size + 1);  // with the checksum
  words.resize(size);
  words[kDigestWord] = digest;
  bool fit = true;
  for (std::size_t k = 0; k < parts.size();
       at += static_cast<std::size_t>(parts[k++]->values.size()))
    fit &= write_part(*parts[k], k, at, words);
  if (!fit && masks) masks->spoil(number, std::span(words).subspan(magnitude_at(parts.size())));
  return words;
}

// An exponent above every sum of this part; nothing if all values are 0.
std::optional<int> total_exponent(const Words& words, std::size_t part) {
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
bool read_parts(const Words& words, const std::vector<Summand*>& parts) {
  bool usable = true;
  std::vector<int> used;
  for (std::size_t k = 0; k < parts.size(); ++k) {
    used.push_back(static_cast<int>(parts[k]->exponent));
    const std::optional<int> total = total_exponent(words, k);
    if (!total) continue;
    usable &= *total <= used[k] && *total >= used[k] - (kFractionBits - kLeastBits);
    parts[k]->exponent = *total + kRoomToGrow;
  }
  std::size_t at = magnitude_at(parts.size());
  for (std::size_t k = 0; usable && k < parts.size(); ++k) {
    const double unit = std::ldexp(1.0, used[k] - kFractionBits);
    for (double& value : parts[k]->values)
      value = unit * static_cast<double>(static_cast<std::int64_t>(words[at++]));
  }
  return usable;
}

[[noreturn]] void throw_wrong_sum(const SumRoute& route, const char* what) {
  throw WrongSum("a sum over the nodes (route: " + std::string(route.name()) + ") " + what +
                 " and was not used; some node sends wrong values or runs another version");
}

}  // namespace

template <class Real>
Task<Words> sum_words(Context<Real>& self, Words words) {
  auto& route = *self.plan().sum;
  words.push_back(checksum_of(words) + 1);  // a vector of zeros must not pass
  if (self.masks()) self.masks()->mask(self.streams(), words);
  auto adding = self.sum(words);
  const auto& added = co_await adding;
  route.read(added.data(), words);
  const std::uint64_t checksum = words.back();
  words.pop_back();
  if (checksum != checksum_of(words) + route.nodes) throw_wrong_sum(route, "has a wrong checksum");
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
  auto& route = *self.plan().sum;
  for (int attempt = 0; attempt < 2; ++attempt) {
    Words own = write_parts(parts, digest, self.masks(), self.streams());
    SumOutcome outcome;
    outcome.own_finite = own[kNotFiniteWord] == 0;
    auto adding = sum_words(self, std::move(own));
    const Words words = co_await adding;
    outcome.nodes_not_finite = words[kNotFiniteWord];
    outcome.finite = outcome.nodes_not_finite == 0;
    outcome.same_digest = words[kDigestWord] == digest * route.nodes;
    if (outcome.finite && !read_parts(words, parts)) continue;
    for (const Summand* part : parts) outcome.finite = outcome.finite && part->values.allFinite();
    co_return outcome;
  }
  throw_wrong_sum(route, "changed its size when it was repeated");
}

template <class Real>
Task<bool> drop_broken_nodes(Context<Real>& self, SumOutcome outcome) {
  auto& route = *self.plan().sum;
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
  std::uint64_t digest = 0;
  SplitMix64 places(1);
  for (const double value : values)
    digest += SplitMix64(std::bit_cast<std::uint64_t>(value) ^ places.bits()).bits();
  return digest;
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
