#include "consensus/execution/automatic_algorithm.h"

#include <algorithm>

#include "consensus/execution/demands.h"
#include "consensus/mixing/sum_planner.h"
#include "consensus/objectives/objective.h"
#include "topology/schedules/one_way.h"

namespace starling::execution {

namespace {

// Linear models with an intercept state a strong convexity above 0 even without l2.
bool strongly_convex(const ObjectiveSettings& objective) {
  const std::string& kind = objective.kind;
  if (kind == "reference_quadratic" || kind == "reference_logistic" ||
      kind == "strongly_convex_function")
    return true;
  const ObjectiveEntry& entry = *find_objective(kind);
  return entry.loss_curvature > 0 && !entry.counts && !entry.survival &&
         (objective.l2 > 0 || objective.intercept);
}

// Why accelerated algorithms do not fit to the local work and the mixes; empty: they do.
std::string why_not_accelerated(const Settings& settings) {
  const AlgorithmSettings& algorithm = settings.algorithm;
  if (algorithm.batch > 0) return "mini-batches";
  if (algorithm.has_local_steps()) return "several local steps";
  if (settings.optimizer.kind != "sgd") return "optimizer " + settings.optimizer.kind;
  if (!settings.step_schedule.constant()) return "a step-size schedule";
  if (!strongly_convex(settings.objective)) return "no known strong convexity";
  if (settings.mixing.steps > 0) return "a fixed number of gossip steps";
  return "";
}

// All algorithms that suit the objective, the best first.
std::vector<AlgorithmChoice> candidates(const Settings& settings, GraphNature nature) {
  const std::string graph = "graph: " + std::string(to_string(nature));
  const std::string obstacle = why_not_accelerated(settings);
  const bool convex = strongly_convex(settings.objective), batches = settings.algorithm.batch > 0;
  const bool vectors = settings.objective.kind == "vectors",
             own_steps = settings.objective.kind == "program";
  std::vector<AlgorithmChoice> list;
  if (own_steps) list = {{"dgd_atc", "the program makes its own steps"}};
  if (settings.algorithm.adapts_local_steps) list = {{"dgd_atc", "automatic local steps"}};
  if (settings.synchrony.pairwise() && !vectors) return {{"dgd_atc", "pairwise gossip"}};
  if (obstacle.empty())
    list = {{"mudag", "strongly convex, full gradients, static graph"},
            {"opapc", "strongly convex, full gradients, compressed vectors"},
            {"acc_gt", "strongly convex, full gradients; " + graph}};
  // With mini-batches, other algorithms end in the noise around the optimum.
  if (batches && settings.stop.names_target() && settings.step_schedule.constant() && convex)
    list.push_back({"gt_saga", "strongly convex, mini-batches and a target"});
  for (const char* kind : {"exact_diffusion", "gradient_tracking", "k_gt", "push_diging"})
    list.push_back({kind, (obstacle.empty() ? "" : obstacle + "; ") + graph});
  const char* const biased = "no exact algorithm supports these settings";
  list.push_back({"dgd_atc", biased});
  for (const bool exact : {true, false})
    for (const AlgorithmEntry& entry : all_algorithms()) {
      const char* why = exact ? "it supports all of these settings" : biased;
      if (entry.exact == exact && (convex || !entry.convexity) &&
          (!batches || entry.mini_batches || vectors))
        list.push_back({std::string(entry.name), vectors ? "averages given vectors" : why});
    }
  std::erase_if(list, [&](const AlgorithmChoice& choice) {
    const AlgorithmEntry& entry = *find_algorithm(choice.kind);
    if (entry.ends_by_itself)
      return entry.name != "lbfgs" || !find_objective(settings.objective.kind)->smooth;
    return entry.needs_inputs != vectors || (own_steps && !entry.local_steps);
  });
  return list;
}

// These keys tune or disturb gossip. Exact sums would run, but make them pointless.
bool asks_for_gossip(const Settings& s, const Mixing& mixing) {
  if (s.objective.kind == "smooth_function") return false;  // its weights only describe a graph
  if (s.mixing.steps > 0 || s.mixing.lambda_2 || s.mixing.lambda_n) return true;
  if (s.synchrony.mode != "bsp" || s.attack.kind != "none") return true;
  if (mixing.schedule) return !mixing.schedule->period();
  return way_of(s).way == MixingWay::plain || s.topology.weights != "auto";
}

bool sums_can_run(Settings settings, const Mixing& mixing) {
  settings.algorithm.kind = "lbfgs";
  const GraphNature nature = nature_of(mixing);
  return find_objective(settings.objective.kind)->smooth && !way_refusal(settings, nature) &&
         !unmet(demands_of(settings, nature), *find_algorithm("lbfgs")) &&
         (!mixing.schedule || plan_sum(mixing, SumRoute::Kind::schedule));
}

// Whether push_pull may take much longer steps than push_diging.
bool has_small_push_weights(const Settings& settings, const Mixing& mixing) {
  constexpr double kMuch = 4;
  if (settings.mixing.steps == 0 || !needs_all_links(mixing.schedule.get()) ||
      !strongly_connected(mixing.schedule->round(0).graph))
    return false;
  const PushGains gains =
      push_gains(*mixing.schedule, static_cast<std::uint64_t>(settings.mixing.steps));
  return gains.push > kMuch * gains.pull;
}

const AlgorithmChoice* first_able(const std::vector<AlgorithmChoice>& list,
                                  const Demands& demands) {
  for (const AlgorithmChoice& choice : list)
    if (!unmet(demands, *find_algorithm(choice.kind))) return &choice;
  return nullptr;
}

std::optional<AlgorithmChoice> tracked_lbfgs(const Settings& settings, const Mixing& mixing) {
  const ObjectiveSettings& objective = settings.objective;
  const bool is_smooth = find_objective(objective.kind)->smooth || strongly_convex(objective);
  // It does not measure the gradient bound, and an attack could take over its decisions.
  if (!is_smooth || settings.stop.check_every > 0 || settings.attack.kind != "none" ||
      unmet(demands_of(settings, nature_of(mixing)), *find_algorithm("gossip_lbfgs")))
    return std::nullopt;
  return AlgorithmChoice{"gossip_lbfgs", "full gradients, by gossip"};
}

}  // namespace

AlgorithmChoice automatic_algorithm(const Settings& settings, const Mixing& mixing) {
  AlgorithmChoice gossip = algorithm_with_step_size(settings, mixing);
  const auto tracked = tracked_lbfgs(settings, mixing);
  if (settings.algorithm.kind == "gossip") return tracked.value_or(gossip);
  const bool gossip_runs =
      !unmet(demands_of(settings, nature_of(mixing)), *find_algorithm(gossip.kind));
  if (!(gossip_runs && asks_for_gossip(settings, mixing)) && sums_can_run(settings, mixing))
    return {"lbfgs", "full gradients"};
  const ObjectiveEntry& objective = *find_objective(settings.objective.kind);
  const bool lacks_step_size =
      objective.counts || objective.survival || objective.name == "smooth_function";
  const bool is_accelerated = gossip.kind == "mudag" || gossip.kind == "acc_gt";
  const bool may_be_late = settings.synchrony.mode == "auto";  // gossip_lbfgs always waits
  const bool gives_way = !gossip_runs || lacks_step_size || (is_accelerated && !may_be_late);
  return tracked && gives_way ? *tracked : gossip;
}

AlgorithmChoice algorithm_with_step_size(const Settings& settings, const Mixing& mixing) {
  const GraphNature nature = nature_of(mixing);
  auto list = candidates(settings, nature);
  std::erase_if(list, [](const AlgorithmChoice& c) { return find_algorithm(c.kind)->uses_sums(); });
  const Demands demands = demands_of(settings, nature);
  const AlgorithmChoice* able = first_able(list, demands);
  if (able && able->kind == "push_diging" && has_small_push_weights(settings, mixing) &&
      !unmet(demands, *find_algorithm("push_pull")))
    return {"push_pull", "push-sum would divide by small weights on this graph"};
  return able ? *able : list.front();
}

std::optional<std::string> conflicting_settings(const Settings& settings, GraphNature nature) {
  const auto list = candidates(settings, nature);
  Demands demands = demands_of(settings, nature);
  if (first_able(list, demands)) return std::nullopt;
  for (auto k = std::ssize(demands); k-- > 0;) {
    Demands fewer = demands;
    fewer.erase(fewer.begin() + k);
    if (!first_able(list, fewer)) demands = std::move(fewer);
  }
  std::string text;
  for (const Demand& demand : demands) text += (text.empty() ? "" : " and ") + demand.setting;
  if (settings.synchrony.pairwise() && demands.size() == 1)
    return text + " with shared.synchrony.mode = \"pairwise\": it runs only \"dgd_atc\", which " +
           "does not support this setting; change one of them";
  return text + ": no algorithm for " + in_quotes(settings.objective.kind) + " supports " +
         (demands.size() > 1 ? "these settings together; change one of them"
                             : "this setting; change it");
}

}  // namespace starling::execution
