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

// A step size is for gradient steps.
Settings with_step_size(Settings settings) {
  settings.algorithm.step_size = 0.1;
  return settings;
}

std::string refusal_of(Settings settings) {
  const AlgorithmChoice choice = automatic_algorithm(settings, ring());
  settings.algorithm.kind = choice.kind;
  settings.algorithm.why = choice.reason;
  return refusal(settings, *find_algorithm(choice.kind), nature_of(ring())).value_or("accepted");
}

TEST(AutomaticAlgorithm, TakesExactSumsForFullGradients) {
  for (const Mixing& mixing : {ring(), changing()})
    for (const double l2 : {0.0, 1e-3}) expect("lbfgs", linear(l2), mixing);
  for (const auto& [mixer, kind] :
       {std::pair("chebyshev", "lbfgs"), {"relay", "lbfgs"}, {"none", "gossip_lbfgs"}}) {
    Settings settings = linear();
    settings.mixing.acceleration = mixer;
    expect(kind, settings, ring());
  }
  for (const char* mode : {"ssp", "auto"}) {
    Settings settings = linear();
    settings.synchrony.mode = mode;
    expect("mudag", settings, ring());
  }
}

TEST(AutomaticAlgorithm, TriesTheWholeRegistry) {
  Settings settings = linear();
  settings.synchrony.mode = "async";
  expect("push_diging", settings, ring());
  settings.algorithm.local_steps = 4;
  expect("gradient_push", settings, ring());
  settings.algorithm.local_steps = 1;
  settings.optimizer.kind = "adam";
  expect("gradient_push", settings, ring());
}

TEST(AutomaticAlgorithm, NamesOnlyTheSettingsThatConflict) {
  Settings settings = linear();
  settings.synchrony.mode = "async";
  settings.algorithm.local_steps = 4;
  settings.outer.kind = "nesterov";
  EXPECT_EQ(refusal_of(settings),
            "shared.outer.kind = \"nesterov\" and shared.synchrony.mode = \"async\": no algorithm "
            "for \"logistic\" supports these settings together; change one of them");
}

TEST(AutomaticAlgorithm, AcceleratesStronglyConvexObjectives) {
  expect("mudag", with_step_size(linear()), ring());
  expect("mudag", with_step_size(linear(0, true)), ring());
  expect("exact_diffusion", with_step_size(linear(0)), ring());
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
  expect("exact_diffusion", with_step_size(settings), ring());
  settings.objective.intercept = true;
  expect("lbfgs", settings, ring());
  const std::string text = refusal_of(with_step_size(settings));
  EXPECT_NE(text.find("intercept = false"), std::string::npos) << text;
  EXPECT_NE(text.find("step_size = 0.1"), std::string::npos) << text;
}

TEST(AutomaticAlgorithm, FollowsTheMixes) {
  expect("acc_gt", with_step_size(linear()), changing());
  expect("gradient_tracking", with_step_size(linear(0)), changing());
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
