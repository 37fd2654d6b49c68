#include <algorithm>

#include "consensus/algorithms/building_blocks.h"
#include "consensus/algorithms/stability.h"

namespace starling::algorithms {

// GT-SAGA: gradient tracking that reaches the optimum with mini-batches and a constant step size.
// A node divides its rows into B batches, and remembers the latest gradient t_s of each.
//
//   x_{t+1} = W (x_t - eta y_t)
//   v_{t+1} = g - t_s + mean(t),   then t_s = g;   g = c_s grad f(x_{t+1}; batch s),  s at random
//   y_{t+1} = W y_t + v_{t+1} - v_t,   y_0 = v_0 = grad f(x_0),  c_s = B (rows in s) / (all rows)
//
// Invariant  mean over nodes of y_t = mean over nodes of v_t, in every step. With one batch, this
//            is gradient_tracking.
// Mixes      2 vectors of d per step, both at once.
// Keeps      x, y, v, mean(t), t: (4 + B) d per node.
// Source     [XinKhanKar2020]. Departure: batches replace single rows; the step precedes the mix.
template <class Real>
Program gt_saga(Context<Real>& self) {
  auto& x = self.state("x");
  auto& y = self.state("y");
  auto& v = self.state("v");
  auto& mean = self.state("mean");
  const std::uint64_t rows = std::max<std::uint64_t>(self.rows(), 1);
  const std::uint64_t batch = self.parameters().sampling.batch, size = batch > 0 ? batch : rows;
  const std::uint64_t batches = (rows + size - 1) / size;
  auto& table = self.state("table", x.size() * static_cast<Eigen::Index>(batches));
  // Enters the gradient of batch s, and sets v.
  const auto enter = [&](std::uint64_t s, Vector<Real>&& g) {
    g *= static_cast<Real>(batches * std::min(size, rows - s * size)) / static_cast<Real>(rows);
    auto t = table.segment(static_cast<Eigen::Index>(s) * x.size(), x.size());
    v = g + (mean - t);
    mean += (g - t) / static_cast<Real>(batches);
    t = g;
  };
  if (self.fresh()) {
    for (std::uint64_t s = 0; s < batches; ++s) enter(s, co_await self.gradient_of_batch(x, s));
    y = v = mean;
  }
  while (co_await self.next_step()) {
    auto mixing_x = self.mix(x - self.step_size() * y);
    auto mixing_y = self.mix(y);
    x = co_await mixing_x;
    const auto previous = v;
    const std::uint64_t s = self.random(Purpose::local_steps).below(batches);
    enter(s, co_await self.gradient_of_batch(x, s));
    track(self, y, co_await mixing_y, v, previous);
    // The running mean never forgets a rounding error. In float32, each epoch computes it anew.
    if (sizeof(Real) == sizeof(float) && self.step() % batches == 0)
      for (Eigen::Index k = 0; k < x.size(); ++k) {
        double sum = 0;
        for (Eigen::Index at = k; at < table.size(); at += x.size()) sum += table[at];
        mean[k] = static_cast<Real>(sum / static_cast<double>(batches));
      }
  }
}

extern const AlgorithmEntry gt_saga_entry = {
    .name = "gt_saga",
    .summary = "the exact optimum from mini-batches; keeps one more vector for each batch",
    .source = "Xin, Khan & Kar 2020",
    .make_float = gt_saga,
    .make_double = gt_saga,
    // A batch curves more than all rows together.
    .step_size =
        [](const RunParameters& a) {
          return tracking_step_size(a) / (a.sampling.batch > 0 ? 3 : 1);
        },
    .needs = GraphNeed::doubly_stochastic,
    .reads_all_rows = true,
    .mixes_in_flight = 2,
    .keeps = 5,
    .tracks_gradient = "y",
    .tracked = "v",
    .recursion = &tracking_recursion};

}  // namespace starling::algorithms
