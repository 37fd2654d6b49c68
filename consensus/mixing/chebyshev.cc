#include "consensus/mixing/chebyshev.h"

namespace starling::mixing {

MixPlan chebyshev_mix(const Spectrum& spectrum, int steps) {
  const double s = spectrum.gap_2 + (1 - spectrum.lambda_n);
  const double r = (spectrum.lambda_2() - spectrum.lambda_n) / s;
  const double contraction = chebyshev_contraction(spectrum, steps);
  MixPlan plan{2 / s, {0}, contraction, -contraction, contraction, nullptr};
  for (double omega = 2; plan.steps() < steps;) plan.omega.push_back(omega = next_omega(r, omega));
  return plan;
}

}  // namespace starling::mixing
