#include "consensus/descent/validation.h"

#include <bit>

#include "consensus/descent/held_out.h"
#include "consensus/descent/newton_fit.h"

namespace starling::descent {

namespace {

using HeldOutWords = std::array<std::uint64_t, sizeof(HeldOut) / sizeof(std::uint64_t)>;

// Each node fills its own place of a sum.
template <class Real>
Task<std::vector<HeldOut>> gather(Context<Real>& self, HeldOut own) {
  constexpr std::size_t kSize = std::tuple_size_v<HeldOutWords>;
  std::vector<std::uint64_t> words(self.plan().sum->nodes * kSize);
  std::ranges::copy(std::bit_cast<HeldOutWords>(own), &words[self.rank() * kSize]);
  words = co_await sum_words(self, words);
  std::vector<HeldOut> all;
  for (std::size_t at = 0; at < words.size(); at += kSize) {
    HeldOutWords one;
    std::copy_n(&words[at], kSize, one.begin());
    all.push_back(std::bit_cast<HeldOut>(one));
  }
  co_return std::move(all);
}

// The directions that the other nodes do not determine. Along them, x still has what the node
// itself has taught it. A penalty leaves none.
template <class Real>
std::vector<Column> undetermined(const NewtonFit<Real>& newton) {
  Findings found;
  if (!newton.f.problem().penalized()) newton.model.invert(newton.here, {}, found);
  return std::move(found.flat);
}

}  // namespace

template <class Real>
Task<std::vector<HeldOut>> validate(Context<Real>& self, Column x) {
  const starling_data data = self.data();
  HeldOut own;
  if (data.rows < kLeastHeldOutRows) own.outcome = HeldOut::few_rows;
  if (self.plan().sum->nodes == 1) own.outcome = HeldOut::no_fit;
  const std::vector<HeldOut> sites = co_await gather(self, own);
  for (NodeId rank = 0; rank < sites.size(); ++rank) {
    if (sites[rank].outcome != static_cast<double>(HeldOut::measured)) continue;
    Fit fit;
    NewtonFit<Real> newton(self, fit, rank);
    const bool converged = co_await newton.solve_from(x);
    if (rank != self.rank()) continue;
    own.outcome = HeldOut::no_fit;
    if (converged && (fit.findings->escape.size() == 0 || fit.value > kSeparatedLoss))
      own = measure_held_out(newton.f.problem(), data, newton.here.x, undetermined(newton));
  }
  co_return co_await gather(self, own);
}

template Task<std::vector<HeldOut>> validate(Context<float>&, Column);
template Task<std::vector<HeldOut>> validate(Context<double>&, Column);

}  // namespace starling::descent
