#include "node/data/experiment/constants.h"

#include "consensus/execution/sum_method.h"
#include "node/data/experiment/memory_limit.h"

namespace starling::experiment {

Constants constants_of(Objective& objective) {
  const double l = objective.smoothness(), mu = objective.strong_convexity();
  Constants constants{l,
                      mu,
                      l,
                      mu,
                      size_of(objective),
                      objective.start_value(),
                      objective.test_rows().data.rows > 0};
  if (!has_memory_for_newton(objective.dimension()))
    constants.size.hessian_work = ProblemSize::kNoHessian;
  if (const auto global = objective.global_constants()) {
    constants.global_smoothness = global->first;
    constants.global_strong_convexity = global->second;
  }
  return constants;
}

}  // namespace starling::experiment
