#include "consensus/descent/class_means.h"

namespace starling::descent {

Column column_hessian(const Problem& problem, const Column& hessian) {
  const Index classes = problem.outputs;
  Column sum = Column::Zero(packed_size(problem.columns()));
  for (Index j = 0; j < problem.columns(); ++j)
    for (Index k = 0; k <= j; ++k)
      for (Index c = 0; c < classes; ++c)
        sum[packed_at(j, k)] += hessian[packed_at(j * classes + c, k * classes + c)];
  return sum / static_cast<double>(classes);
}

void stiffen_class_means(const Problem& problem, Column& hessian) {
  const Index classes = problem.outputs;
  if (classes == 1) return;
  const Column added = column_hessian(problem, hessian) / static_cast<double>(classes);
  const Index first = problem.smooth() ? 0 : problem.dimension - (problem.intercept ? classes : 0);
  for (Index i = first; i < problem.dimension; ++i)
    for (Index k = first; k <= i; ++k)
      hessian[packed_at(i, k)] += added[packed_at(i / classes, k / classes)];
}

void set_class_means(const Problem& problem, const Iterate& here, Direction& direction) {
  const Index classes = problem.outputs;
  const Column weights = Column::Constant(classes, 1 / static_cast<double>(classes));
  for (Index j = 0; classes > 1 && j < problem.columns(); ++j) {
    const auto mean_of = [&](const Column& v) {
      return inner(&v[j * classes], weights.data(), classes);
    };
    const bool penalized = problem.l2 > 0 && j < problem.columns() - problem.intercept;
    const double move = penalized ? -mean_of(here.x) : 0;
    direction.step.segment(j * classes, classes).array() += move - mean_of(direction.step);
    direction.decrement += std::abs(move * mean_of(here.gradient)) * static_cast<double>(classes);
  }
}

}  // namespace starling::descent
