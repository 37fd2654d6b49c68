#include "consensus/monitoring/final_value.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "consensus/monitoring/spectrum_estimate.h"

namespace starling::monitoring {

namespace {

// The values of all nodes, one node after the other. A NaN arrives as infinity.
template <class Real>
Task<std::vector<double>> gather(Context<Real>& self, int reach, std::vector<double> own) {
  std::vector<double> all(own.size() * self.parameters().matrix.graph.nodes(), -HUGE_VAL);
  std::ranges::transform(own, all.data() + own.size() * self.rank(),
                         [](double value) { return std::isnan(value) ? HUGE_VAL : value; });
  for (std::size_t begin = 0; begin < all.size(); begin += kMaxTableNodes) {
    double* const part = all.data() + begin;
    Piggyback spread;
    spread.table.assign(part, part + std::min<std::size_t>(kMaxTableNodes, all.size() - begin));
    auto flooding = self.mix_scalars(reach, spread);
    co_await flooding;
    std::ranges::copy(spread.table, part);
  }
  co_return all;
}

}  // namespace

template <class Real>
Task<double> objective_at_own_model(Context<Real>& self, int reach) {
  constexpr std::size_t kMostNodes = 64, kMostValues = 1 << 16;
  const std::size_t nodes = self.parameters().matrix.graph.nodes(), d = self.dimension();
  if (nodes > kMaxTableNodes) co_return NAN;
  auto& x = self.state("x");
  const bool at_all_models = nodes <= kMostNodes && nodes * d <= kMostValues;
  std::vector<double> points(x.data(), x.data() + d), values;
  if (at_all_models) {
    auto gathering = gather(self, reach, points);
    points = co_await gathering;
  }
  for (std::size_t begin = 0; begin < points.size(); begin += d) {
    const Eigen::Map<const Eigen::VectorXd> point(&points[begin], x.size());
    self.set_monitors(true);
    auto gradient = self.full_gradient(point.cast<Real>());
    self.set_monitors(false);
    co_await gradient;
    values.push_back(self.last_value());
  }
  auto gathering = gather(self, reach, values);
  const std::vector<double> all = co_await gathering;
  double sum = 0, length = 0;
  for (std::size_t i = 0; i < nodes; ++i)
    sum +=
        self.parameters().matrix.stationary[i] * all[at_all_models ? i * nodes + self.rank() : i];
  for (const Real value : x) length += std::abs(value);
  co_return sum + self.parameters().nonsmooth.l1* length;
}

template Task<double> objective_at_own_model(Context<float>&, int);
template Task<double> objective_at_own_model(Context<double>&, int);

}  // namespace starling::monitoring
