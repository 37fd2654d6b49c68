#include "topology/random.h"

#include <cmath>
#include <numbers>

#include "topology/random_draws.h"

namespace starling::topology {

RandomStream::RandomStream(std::uint64_t seed, Purpose purpose, std::uint32_t node,
                           std::uint32_t step)
    : seed_(seed), purpose_(purpose), node_(node), step_(step) {}

std::uint64_t RandomStream::bits() {
  if (drawn_++ % 2 == 1) return odd_;
  const auto block = RandomDraws{seed_, purpose_, node_, step_}.block(drawn_ / 2);
  odd_ = block.odd;
  return block.even;
}

double RandomStream::uniform() { return RandomDraws::uniform(bits()); }

// The high half of a 128-bit product. Some results would be hit once too often; products with a low
// half below the threshold are rejected to correct this.
// Source    [Lemire2019].
std::uint64_t RandomStream::below(std::uint64_t bound) {
  __extension__ using Wide = unsigned __int128;
  Wide product = static_cast<Wide>(bits()) * bound;
  if (static_cast<std::uint64_t>(product) < bound) {
    const std::uint64_t threshold = (0 - bound) % bound;
    while (static_cast<std::uint64_t>(product) < threshold)
      product = static_cast<Wide>(bits()) * bound;
  }
  return static_cast<std::uint64_t>(product >> 64);
}

// Box-Muller gives two values. We drop the second one: a cached value would make a draw depend on
// earlier calls.
double RandomStream::normal() {
  const double radius = std::sqrt(-2 * std::log(1 - uniform()));
  return radius * std::cos(2 * std::numbers::pi * uniform());
}

// A shape below one uses G(a) = G(a + 1) U^{1/a}.
// Source    [MarsagliaTsang2000].
double RandomStream::gamma(double shape) {
  if (shape < 1) {
    const double boost = std::pow(1 - uniform(), 1 / shape);
    return gamma(shape + 1) * boost;
  }
  const double d = shape - 1.0 / 3;
  const double c = 1 / std::sqrt(9 * d);
  for (;;) {
    const double x = normal();
    const double root = 1 + c * x;
    if (root <= 0) continue;
    const double v = root * root * root;
    if (std::log(1 - uniform()) < 0.5 * x * x + d - d * v + d * std::log(v)) return d * v;
  }
}

}  // namespace starling::topology
