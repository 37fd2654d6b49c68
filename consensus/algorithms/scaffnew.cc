#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/correction.h"
#include "topology/random.h"

namespace starling::algorithms {

// Scaffnew (ProxSkip): exact_diffusion whose number of local steps is random, so that long local
// paths neither slow it down nor destabilize it.
//
//   z_t     = x_t after E_t times  z <- z - eta (grad f_i(z) + c_t)
//   x_{t+1} = z_t - (z_t - W z_t) / (1 - lambda_n)
//   c_{t+1} = c_t + p / eta (z_t - x_{t+1}),               c_0 = 0
//   P(E_t = e) = p (1 - p)^{e-1},  p = 1 / E:  E local steps on average, the same on all nodes
//
// Invariant  the mean of c_t is 0, so the mean of x moves by the mean of all local gradients.
// Stable     eta <= 2 / (L + mu) on every graph. More than E = sqrt(kappa / chi) local steps do not
//            save mixes, with chi = (1 - lambda_n) / (1 - lambda_2).
// Mixes      1 vector of d per step.
// Keeps      x, c: 2d per node, and the number of the step.
// Source     [MishchenkoEtAl2022], section 5. Departure: a step ends with a mix. So each step has
//            the same messages, as the agreement rounds need.
template <class Real>
Program scaffnew(Context<Real>& self) {
  auto& x = self.state("x");
  auto& c = self.state("c");
  auto& number = self.state("number", 1);
  Correction correction(self, &c);
  while (co_await self.next_step()) {
    RandomStream coin(self.parameters().sampling.seed, Purpose::local_steps, 0,
                      static_cast<std::uint32_t>(number[0]));
    number[0] += 1;
    const double p = 1.0 / self.local_steps();
    int steps = 1;
    while (coin.uniform() >= p) ++steps;
    const Real eta = self.step_size(), share = 1 - static_cast<Real>(self.plan().low);
    const auto z = co_await local_steps(self, x, &c, eta, steps);
    auto mixing = correction.mix(z);
    auto&& mixed = co_await mixing;
    const auto apart = self.evaluate(correction.apart(z, mixed) / share);
    x = z - apart;
    correction.add(static_cast<Real>(p) / eta * apart);
    co_await correction.end_step(x);
  }
}

extern const AlgorithmEntry scaffnew_entry = {
    .name = "scaffnew",
    .summary = "exact, with a random number of local steps: the fewest mixes on slow links",
    .source = "Mishchenko, Malinovsky, Stich & Richtarik 2022",
    .make_float = scaffnew,
    .make_double = scaffnew,
    .step_size = [](const RunParameters& a) { return 1 / a.constants.smoothness; },
    .codecs = true,
    .local_steps = true,
    .optimizers = AlgorithmEntry::TakesOptimizers::linear,
    .keeps = 2,
    .late_step_factor = 0.5,
    .zero_mean = "c",
    // (x, c):  z = kept x - eta shifted c,  x+ = (1 - s) z,  c+ = c + p s / eta z
    .modes = StepModes{
        .mixes = 1, .beside_gradient = 0, .step = [](const RunParameters& a, double w, double l) {
          const auto [kept, shifted] = local_path(a, l);
          const double s = (1 - w) / (1 - a.mix.low), e = a.local_steps;
          return mode_matrix(2, {(1 - s) * kept, -(1 - s) * a.step_size * shifted,
                                 s / (a.step_size * e) * kept, 1 - s / e * shifted});
        }}};

}  // namespace starling::algorithms
