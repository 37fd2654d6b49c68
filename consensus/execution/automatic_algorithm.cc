#include "consensus/execution/requirements.h"
#include "consensus/objectives/objective.h"

namespace starling::execution {
namespace {

// Linear models with an intercept state a strong convexity above 0 even without l2.
bool strongly_convex(const ObjectiveSettings& objective) {
  const std::string& kind = objective.kind;
  if (kind == "reference_quadratic" || kind == "reference_logistic" ||
      kind == "strongly_convex_function")
    return true;
  return find_objective(kind)->loss_curvature > 0 && (objective.l2 > 0 || objective.intercept);
}

// Why accelerated algorithms do not fit to the local work and the mixes; empty: they do.
std::string why_not_accelerated(const Settings& settings) {
  const AlgorithmSettings& algorithm = settings.algorithm;
  if (algorithm.batch > 0) return "mini-batches";
  if (algorithm.local_steps > 1) return "several local steps";
  if (settings.optimizer.kind != "sgd") return "optimizer " + settings.optimizer.kind;
  if (!settings.step_schedule.constant()) return "a step-size schedule";
  if (!strongly_convex(settings.objective)) return "no known strong convexity";
  if (settings.mixing.steps > 0) return "a fixed number of gossip steps";
  return "";
}

bool runs(const char* kind, Settings settings, const Mixing& mixing) {
  settings.algorithm.kind = kind;
  // A refused target is no reason for another algorithm.
  settings.stop.gradient_norm = settings.stop.relative_error = 0;
  settings.stop.check_every = 0;
  try {
    require_runnable(settings, mixing);
    return true;
  } catch (const SettingsError&) {
    return false;
  }
}

}  // namespace

AlgorithmChoice automatic_algorithm(const Settings& settings, const Mixing& mixing) {
  const std::string graph(to_string(nature_of(mixing)));
  if (settings.objective.kind == "vectors")
    return {runs("average", settings, mixing) ? "average" : "push_sum", "averages given vectors"};
  if (settings.objective.kind == "program") return {"dgd_atc", "the program makes its own steps"};
  const std::string obstacle = why_not_accelerated(settings);
  if (obstacle.empty() && runs("mudag", settings, mixing))
    return {"mudag", "strongly convex, full gradients, static graph"};
  if (obstacle.empty() && runs("opapc", settings, mixing))
    return {"opapc", "strongly convex, full gradients, compressed vectors"};
  if (obstacle.empty() && runs("acc_gt", settings, mixing))
    return {"acc_gt", "strongly convex, full gradients; graph: " + graph};
  // With mini-batches, other algorithms end in the noise around the optimum.
  if (settings.algorithm.batch > 0 && settings.stop.has_target() &&
      settings.step_schedule.constant() && strongly_convex(settings.objective) &&
      runs("gt_saga", settings, mixing))
    return {"gt_saga", "strongly convex, mini-batches and a target"};
  const std::string work = obstacle.empty() ? "" : obstacle + "; ";
  for (const char* kind : {"exact_diffusion", "gradient_tracking", "k_gt", "push_diging"})
    if (runs(kind, settings, mixing)) return {kind, work + "graph: " + graph};
  if (runs("dgd_atc", settings, mixing))
    return {"dgd_atc", "no exact algorithm supports these settings"};
  return {"gradient_tracking", "the most general algorithm"};
}

}  // namespace starling::execution
