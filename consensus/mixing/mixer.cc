#include "consensus/mixing/mixer.h"

#include <algorithm>
#include <cmath>
#include <stdexcept>

#include "consensus/mixing/chebyshev.h"
#include "consensus/mixing/relay.h"
#include "topology/spectrum.h"
#include "topology/text.h"

namespace starling::mixing {

std::string_view to_string(GraphNeed need) {
  switch (need) {
    case GraphNeed::any:
      return "any";
    case GraphNeed::symmetric_static:
      return "symmetric, static";
    case GraphNeed::doubly_stochastic:
      return "doubly stochastic";
    case GraphNeed::column_stochastic:
      return "column-stochastic";
  }
  throw std::logic_error("no such GraphNeed");
}

std::string_view to_string(GraphNature nature) {
  switch (nature) {
    case GraphNature::static_symmetric:
      return "static, symmetric";
    case GraphNature::static_doubly_stochastic:
      return "static, directed, doubly stochastic";
    case GraphNature::static_column_stochastic:
      return "static, directed, column-stochastic";
    case GraphNature::static_row_stochastic:
      return "static, directed, row-stochastic";
    case GraphNature::changing_symmetric:
      return "changing, symmetric";
    case GraphNature::changing_directed:
      return "changing, directed, doubly stochastic";
  }
  throw std::logic_error("no such GraphNature");
}

bool satisfies(GraphNature nature, GraphNeed need) {
  switch (need) {
    case GraphNeed::any:
      return true;
    case GraphNeed::symmetric_static:
      return nature == GraphNature::static_symmetric;
    case GraphNeed::doubly_stochastic:
      return nature != GraphNature::static_column_stochastic &&
             nature != GraphNature::static_row_stochastic;
    case GraphNeed::column_stochastic:
      return nature != GraphNature::static_row_stochastic;
  }
  throw std::logic_error("no such GraphNeed");
}

// Plain gossip: y_{k+1} = W y_k, K times. The contraction is slem^K.
//
// Source    [XiaoBoyd2004].
MixPlan plain_mix(const Spectrum& spectrum, int steps) {
  MixPlan plan;
  plan.omega.assign(static_cast<std::size_t>(steps), 0.0);
  plan.contraction = plain_contraction(spectrum, steps);
  const double first = std::pow(spectrum.lambda_2(), steps),
               last = std::pow(spectrum.lambda_n, steps);
  plan.low = std::min(first, last);
  plan.high = std::max(first, last);
  // An even power of the eigenvalues reaches down to zero between the two ends.
  if (steps % 2 == 0 && spectrum.lambda_n < 0) plan.low = 0;
  return plan;
}

// The exact mean after all rounds of the tree, and no promise before.
MixPlan relay_mix(const MixingMatrix& matrix, int steps) {
  MixPlan plan;
  plan.relay = std::make_shared<const Relay>(matrix);
  plan.omega.assign(static_cast<std::size_t>(steps), 0.0);
  plan.contraction = plan.high = steps < plan.relay->rounds() ? 1 : 0;
  return plan;
}

namespace {
using Matrix = MixingMatrix;
const MixerEntry kMixers[] = {
    {"none", "K multiplications by W", "Xiao & Boyd 2004",
     [](const Matrix&, const Spectrum& spectrum, int steps) { return plain_mix(spectrum, steps); },
     [](const Matrix&, const Spectrum& spectrum, double c) { return plain_steps(spectrum, c); },
     GraphNeed::any},
    {"chebyshev", "the best degree-K polynomial in W on [lambda_n, lambda_2]",
     "Golub & Varga 1961; Scaman et al. 2017",
     [](const Matrix&, const Spectrum& spectrum, int steps) {
       return chebyshev_mix(spectrum, steps);
     },
     [](const Matrix&, const Spectrum& spectrum, double c) { return chebyshev_steps(spectrum, c); },
     GraphNeed::symmetric_static},
    {"relay", "the exact mean: sums along a spanning tree to its center, and the mean back",
     "Vogels et al. 2021",
     [](const Matrix& matrix, const Spectrum&, int steps) { return relay_mix(matrix, steps); },
     [](const Matrix& matrix, const Spectrum&, double) {
       return std::max(static_cast<long long>(Relay(matrix).rounds()), 1LL);
     },
     GraphNeed::symmetric_static},
};
}  // namespace

std::span<const MixerEntry> all_mixers() { return kMixers; }

const MixerEntry* find_mixer(std::string_view name) { return find_named(kMixers, name); }

}  // namespace starling::mixing
