#include <gtest/gtest.h>

#include "consensus/execution/automatic_algorithm.h"
#include "consensus/execution/requirements.h"
#include "tests/consensus/scenario.h"
#include "topology/schedules/schedules.h"

namespace starling::tests::automatic_algorithm_test {
namespace {

Settings linear(double l2 = 1e-3, bool intercept = false) {
  Settings settings;
  settings.topology.nodes = 8;
  settings.objective.kind = "logistic";
  settings.objective.l2 = l2;
  settings.objective.intercept = intercept;
  return settings;
}

Mixing ring() {
  Mixing mixing;
  mixing.matrix.graph = graph_of("ring", 8);
  return mixing;
}

Mixing changing() {
  GraphParameters parameters;
  parameters.nodes = 8;
  Mixing mixing;
  mixing.schedule = make_schedule("one_peer_exponential", parameters);
  mixing.matrix.graph = mixing.schedule->links();
  return mixing;
}

void expect(const char* kind, Settings settings, const Mixing& mixing) {
  const AlgorithmChoice choice = automatic_algorithm(settings, mixing);
  EXPECT_EQ(choice.kind, kind) << choice.reason;
  EXPECT_FALSE(choice.reason.empty());
  settings.algorithm.kind = choice.kind;
  EXPECT_NO_THROW(require_runnable(settings, mixing));
}

TEST(AutomaticAlgorithm, AcceleratesStronglyConvexObjectives) {
  expect("mudag", linear(), ring());
  expect("mudag", linear(0, true), ring());
  expect("exact_diffusion", linear(0), ring());
  Settings network = linear();
  network.objective.kind = "mlp";
  expect("exact_diffusion", network, ring());
}

TEST(AutomaticAlgorithm, FollowsTheLocalWork) {
  Settings settings = linear();
  settings.algorithm.batch = 8;
  expect("exact_diffusion", settings, ring());
  settings.algorithm.local_steps = 5;
  expect("exact_diffusion", settings, ring());
  expect("k_gt", settings, changing());
  settings.algorithm.local_steps = 1;
  settings.optimizer.kind = "adam";
  expect("gradient_tracking", settings, ring());
  settings.algorithm.local_steps = 5;
  expect("dgd_atc", settings, ring());
}

TEST(AutomaticAlgorithm, RemovesTheNoiseOfMiniBatchesForATarget) {
  Settings settings = linear();
  settings.algorithm.batch = 8;
  settings.stop.gradient_norm = 1e-6;
  expect("gt_saga", settings, ring());
}

TEST(AutomaticAlgorithm, FollowsTheCodec) {
  Settings settings = linear();
  settings.compression.codec = "dither";
  expect("opapc", settings, ring());
  settings.objective.kind = "mlp";
  expect("exact_diffusion", settings, ring());
  settings.compression.codec = "top_k";
  expect("gradient_tracking", settings, ring());
}

TEST(AutomaticAlgorithm, FollowsTheTermsWithoutAGradient) {
  Settings settings = linear();
  settings.objective.l1 = 0.1;
  expect("exact_diffusion", settings, ring());
  settings.objective.intercept = true;
  settings.algorithm.kind = automatic_algorithm(settings, ring()).kind;
  try {
    require_runnable(settings, ring());
    FAIL() << "accepted";
  } catch (const SettingsError& error) {  // not that the chosen algorithm is the wrong one
    EXPECT_NE(std::string(error.what()).find("intercept = false"), std::string::npos)
        << error.what();
  }
}

TEST(AutomaticAlgorithm, FollowsTheMixes) {
  expect("acc_gt", linear(), changing());
  expect("gradient_tracking", linear(0), changing());
  Settings weak = linear();
  weak.mixing.steps = 1;
  expect("exact_diffusion", weak, ring());
  Settings robust = linear();
  robust.mixing.aggregator = "centered_clipping";
  robust.mixing.max_byzantine_neighbors = 0;
  expect("dgd_atc", robust, ring());
  Settings vectors = linear();
  vectors.objective.kind = "vectors";
  expect("average", vectors, ring());
}

}  // namespace
}  // namespace starling::tests::automatic_algorithm_test
