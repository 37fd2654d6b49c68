// Gradient tracking on a schedule whose mixes are shorter than its period, also after losses.
//
// On quadratics, one period of the algorithm is a linear map. Its spectral radius decides whether
// the automatic step size is stable, without a run.
#include <gtest/gtest.h>

#include <Eigen/Eigenvalues>
#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "consensus/execution/derive_parameters.h"
#include "tests/sweeps.h"
#include "topology/random.h"
#include "topology/schedule.h"

namespace starling::tests::short_mixes_test {
namespace {

using Eigen::MatrixXd;
using Eigen::VectorXd;
using SharedSchedule = std::shared_ptr<const Schedule>;

constexpr double kFlat = 0.01;  // the small curvature; the large one is L = 1

SharedSchedule schedule_of(const std::string& kind, NodeId nodes) {
  GraphParameters parameters;
  parameters.nodes = nodes;
  if (kind == "base_graph") parameters.degree = 1;
  return make_schedule(kind, parameters);
}

// Null if the rounds that are left do not connect the others.
SharedSchedule without(const SharedSchedule& whole, NodeId lost) {
  std::vector<NodeId> members(whole->nodes());
  std::iota(members.begin(), members.end(), 0);
  std::erase(members, lost);
  std::vector<Edge> edges;
  for (const auto [u, v] : whole->links().edge_list())
    if (u != lost && v != lost) edges.push_back({u - (u > lost), v - (v > lost)});
  return restricted_schedule(whole, members, Graph::from_edges(whole->nodes() - 1, edges));
}

double automatic_step(const SharedSchedule& schedule, int steps) {
  Settings settings;
  settings.algorithm.kind = "gradient_tracking";
  settings.topology.nodes = schedule->nodes();
  settings.mixing.acceleration = "none";
  settings.mixing.steps = steps;
  const std::vector<double> samples(schedule->nodes(), 1.0);
  const Mixing mixing = make_mixing(settings, schedule->links(), schedule, samples);
  const NodeRecord record = propose(settings, mixing, Constants{1, kFlat, 1, kFlat});
  return agree(settings, mixing, {&record, 1}).step_size;
}

MatrixXd mix_at(const Schedule& schedule, std::uint64_t first, int steps) {
  const NodeId n = schedule.nodes();
  MatrixXd mix = MatrixXd::Identity(n, n);
  for (std::uint64_t t = first; t < first + steps; ++t) {
    const DirectedMatrix w = schedule.round(t);
    MatrixXd round = MatrixXd::Zero(n, n);
    for (NodeId i = 0; i < n; ++i) {
      round(i, i) = w.diagonal[i];
      for (std::size_t k = 0; k < w.row(i).size(); ++k)
        round(i, w.graph.sources(i)[k]) = w.row(i)[k];
    }
    mix = round * mix;
  }
  return mix;
}

// With u = y - H x, whose mean is 0:  x+ = W (x - eta (u + H x)),  u+ = W (u + H x) - H x.
double spectral_radius(const Schedule& schedule, int steps, double eta, const VectorXd& curvature) {
  const Eigen::Index n = curvature.size();
  const MatrixXd one = MatrixXd::Identity(n, n), h = curvature.asDiagonal();
  MatrixXd map = MatrixXd::Identity(2 * n, 2 * n), step(2 * n, 2 * n);
  map.bottomRightCorner(n, n).array() -= 1.0 / static_cast<double>(n);
  const std::uint64_t rounds = std::lcm(*schedule.period(), static_cast<std::uint64_t>(steps));
  for (std::uint64_t t = 0; t < rounds; t += steps) {
    const MatrixXd w = mix_at(schedule, t, steps);
    step << w * (one - eta * h), -eta * w, (w - one) * h, w;
    map = step * map;
  }
  return Eigen::EigenSolver<MatrixXd>(map, false).eigenvalues().cwiseAbs().maxCoeff();
}

// The first curvatures are all L. In the others, each node is flat or steep at random.
void expect_stable(const SharedSchedule& schedule) {
  const int curvatures = full_sweeps() ? 12 : 5;
  RandomStream draw(schedule->nodes(), Purpose::test);
  VectorXd curvature = VectorXd::Ones(schedule->nodes());
  for (int trial = 0; trial < curvatures; ++trial) {
    for (int steps = 1; steps <= static_cast<int>(*schedule->period()); ++steps)
      EXPECT_LT(spectral_radius(*schedule, steps, automatic_step(schedule, steps), curvature),
                1 + 1e-9)
          << "K = " << steps << ", curvatures " << curvature.transpose();
    for (double& value : curvature) value = draw.uniform() < 0.6 ? 1 : kFlat;
  }
}

TEST(ShortMixes, TheAutomaticStepIsStableBeforeAndAfterTheLossOfAnyNode) {
  for (const std::string kind : {"base_graph", "one_peer_exponential"})
    for (NodeId n = 4; n <= (full_sweeps() ? 24u : 10u); ++n) {
      SCOPED_TRACE(kind + " of " + std::to_string(n));
      const SharedSchedule whole = schedule_of(kind, n);
      expect_stable(whole);
      NodeId checked = 0;
      for (NodeId lost = 0; lost < n; ++lost) {
        SCOPED_TRACE("without node " + std::to_string(lost));
        const SharedSchedule rest = without(whole, lost);
        if (!rest) continue;
        expect_stable(rest);
        ++checked;
      }
      EXPECT_GT(2 * checked, n);
    }
}

TEST(ShortMixes, TheStepIsNotFarBelowTheStableOnes) {
  const SharedSchedule rest = without(schedule_of("base_graph", 6), 2);
  for (const int steps : {1, 2})
    EXPECT_GT(spectral_radius(*rest, steps, 2 * automatic_step(rest, steps), VectorXd::Ones(5)), 1);
}

// One of three rounds leaves the interval [-2/3, 2/3], whose limit is 0.9 (1 - 4/9) / (2/3).
TEST(ShortMixes, AnExactScheduleWithEqualRoundsKeepsTheStepOfItsInterval) {
  EXPECT_NEAR(automatic_step(schedule_of("hypercube_exchange", 8), 1), 0.75, 1e-12);
}

}  // namespace
}  // namespace starling::tests::short_mixes_test
