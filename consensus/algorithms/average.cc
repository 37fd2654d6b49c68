#include "consensus/algorithms/correction.h"
#include "consensus/algorithms/registry.h"

namespace starling::algorithms {

// Pure consensus: every node ends with the pi-weighted mean of the given vectors v_i.
//
//   x_0 = v_i = -grad f_i(0)      for f_i(x) = |x - v_i|^2 / 2
//   x_{t+1} = P_K(W) x_t
//
// Invariant  the pi-mean of x, in every step.
// Mixes      1 vector of d per step.
// Keeps      x: d per node.
// Source     [XiaoBoyd2004]. Departure: none. A restart begins from v_i, not from the last x.
template <class Real>
Program average(Context<Real>& self) {
  auto& x = self.state("x");
  if (self.fresh()) {
    x.setZero();
    x = co_await self.gradient(x);
    x = -x;
  }
  if (sizeof(Real) == sizeof(double) || !self.parameters().codec) {
    while (co_await self.next_step()) x = co_await self.mix(x);
    co_return;
  }
  // Each mix would add the early rounding errors of the codec to the mean again.
  Correction<Real> anchored(self, nullptr);
  while (co_await self.next_step()) {
    auto mixing = anchored.mix(x);
    auto&& mixed = co_await mixing;
    anchored.apart(x, mixed);
    x = mixed;
    co_await anchored.end_step(x);
  }
}

extern const AlgorithmEntry average_entry = {.name = "average",
                                             .summary = "pure consensus on given local vectors",
                                             .source = "Xiao & Boyd 2004",
                                             .make_float = average,
                                             .make_double = average,
                                             .step_size = [](const RunParameters&) { return 1.0; },
                                             .needs = GraphNeed::doubly_stochastic,
                                             .needs_inputs = true,
                                             .warm_restart = false,
                                             .mixes_models = true,
                                             .codecs = true,
                                             .gradient_at = {}};

}  // namespace starling::algorithms
