#include <cmath>

#include "consensus/execution/demands.h"
#include "consensus/execution/derive_parameters.h"
#include "consensus/objectives/objective.h"
#include "consensus/optimizers/optimizer.h"
#include "consensus/program/step_schedule.h"
#include "topology/text.h"

namespace starling::execution {

LocalWork local_work(const Settings& settings, NodeId nodes) {
  const AlgorithmSettings& algorithm = settings.algorithm;
  LocalWork work{algorithm.local_steps, {algorithm.batch, settings.seed},
                 settings.optimizer,    settings.step_schedule,
                 algorithm.pull,        {},
                 settings.outer,        algorithm.participation};
  const ObjectiveSettings& objective = settings.objective;
  work.nonsmooth.l1 = objective.l1;
  work.nonsmooth.lower = objective.lower.value_or(work.nonsmooth.lower);
  work.nonsmooth.upper = objective.upper.value_or(work.nonsmooth.upper);
  work.nonsmooth.box = objective.box;
  StepScheduleSettings& schedule = work.step_schedule;
  if (schedule.total == 0) schedule.total = settings.stop.steps;
  if (schedule.reference_batch > 0)
    schedule.scale = static_cast<double>(nodes) * static_cast<double>(algorithm.batch) /
                     static_cast<double>(schedule.reference_batch);
  return work;
}

namespace {

std::string setting(const char* key, const std::string& value) {
  return "shared." + std::string(key) + " = " + value;
}

void demand(const Demand::Able& able, Demands& demands, const std::string& what,
            const std::string& why) {
  demands.push_back({what, able, [=](const AlgorithmEntry& algorithm) {
                       std::string names;
                       for (const AlgorithmEntry& entry : all_algorithms())
                         if (able(entry))
                           names += (names.empty() ? "" : ", ") + std::string(entry.name);
                       return what + ": " + in_quotes(algorithm.name) + " " + why +
                              "; use one of " + names;
                     }});
}

// The correction of an exact algorithm has the size of a gradient. An optimizer that divides by
// this size turns the correction the wrong way. A tracked gradient becomes equal on all nodes, so
// gradient tracking takes any optimizer.
void add_optimizer(const OptimizerSettings& optimizer, Demands& demands) {
  using Takes = AlgorithmEntry::TakesOptimizers;
  const OptimizerEntry* entry = find_optimizer(optimizer.kind);
  const std::string kind = setting("optimizer.kind", in_quotes(optimizer.kind));
  if (!entry) throw SettingsError(kind + ": no such optimizer");
  const auto takes = [](Takes least) {
    return [least](const AlgorithmEntry& one) { return one.optimizers >= least; };
  };
  if (!entry->linear)
    demand(takes(Takes::any), demands, kind, "needs steps that are linear in its gradients");
  if (optimizer.clips())
    demand(takes(Takes::any), demands,
           optimizer.clip_norm > 0
               ? setting("optimizer.clip_norm", std::to_string(optimizer.clip_norm))
               : setting("optimizer.clip_value", std::to_string(optimizer.clip_value)),
           "needs steps that are linear in its gradients");
  if (optimizer.kind != "sgd")
    demand(takes(Takes::linear), demands, kind, "takes plain gradient steps");
  if (optimizer.weight_decay > 0)
    demand(takes(Takes::linear), demands,
           setting("optimizer.weight_decay", std::to_string(optimizer.weight_decay)),
           "takes plain gradient steps");
}

std::string nonsmooth_setting(const ObjectiveSettings& o) {
  if (o.box) return "bounds";
  return o.l1 > 0  ? setting("objective.l1", shortest(o.l1))
         : o.lower ? setting("objective.lower", shortest(*o.lower))
                   : setting("objective.upper", shortest(*o.upper));
}

// A proximal step handles the terms without a gradient.
void require_nonsmooth(const Settings& settings) {
  const ObjectiveSettings& o = settings.objective;
  if (!o.nonsmooth()) return;
  const std::string key = nonsmooth_setting(o);
  const auto require_also = [&](bool met, const char* expected) {
    if (!met) throw SettingsError(key + ": needs " + expected);
  };
  require_also(!settings.algorithm.has_local_steps(), "shared.algorithm.local_steps = 1");
  require_also(settings.optimizer.kind == "sgd" && settings.optimizer.weight_decay == 0,
               "shared.optimizer.kind = \"sgd\" without weight_decay");
  require_also(settings.stop.relative_error == 0,
               "another target than shared.stop.relative_error, which only sees the smooth part");
  require_also(!o.lower || !o.upper || *o.lower <= *o.upper, "shared.objective.lower <= upper");
  if (!o.box) return;
  require_also(!o.lower && !o.upper, "a configuration without shared.objective.lower and upper");
  for (std::size_t k = 0; k < o.box->lower.size(); ++k)
    if (const double least = o.box->lower[k], most = o.box->upper[k];
        !(least <= most && least < HUGE_VAL && most > -HUGE_VAL))
      throw SettingsError("bounds: no x[" + std::to_string(k) + "] lies between " +
                          shortest(least) + " and " + shortest(most));
}

void add_nonsmooth(const Settings& settings, Demands& demands) {
  const ObjectiveSettings& o = settings.objective;
  if (!o.nonsmooth()) return;
  const std::string key = nonsmooth_setting(o);
  demand([](const AlgorithmEntry& entry) { return entry.nonsmooth; }, demands, key,
         "needs the gradient of the whole objective");
  // The summary of a built-in objective would contradict such a check.
  if (settings.stop.monitors() && !o.is_function())
    demand(&AlgorithmEntry::ends_by_itself, demands,
           key + " with shared.stop." +
               (settings.stop.gradient_norm > 0 ? "gradient_norm" : "check_every"),
           "needs shared.stop.steps or seconds, because its results only show the smooth part");
  const ObjectiveEntry* objective = find_objective(o.kind);
  if (o.intercept && objective && objective->loss_curvature > 0)
    demand(&AlgorithmEntry::ends_by_itself, demands,
           key + " without shared.objective.intercept = false", "would change the intercept too");
}

// A line search finds its own step size, and compares values over the same rows.
void add_line_search(const Settings& settings, Demands& demands) {
  const auto add = [&](const std::string& key, const char* why) {
    demands.push_back(
        {key, std::not_fn(&AlgorithmEntry::ends_by_itself),
         [=](const AlgorithmEntry& a) { return key + ": " + in_quotes(a.name) + why; }});
  };
  if (settings.algorithm.batch > 0)
    add(setting("algorithm.batch", std::to_string(settings.algorithm.batch)),
        " needs the gradient of all rows; use 0");
  if (settings.algorithm.step_size > 0)
    add(setting("algorithm.step_size", shortest(settings.algorithm.step_size)),
        " finds the length of its steps by itself; use \"auto\"");
}

}  // namespace

Demands local_work_demands(const Settings& settings) {
  Demands demands;
  const LocalWork work = local_work(settings, settings.topology.nodes);
  const auto& [local_steps, sampling, optimizer, schedule, pull, nonsmooth, outer, participation] =
      work;
  const auto takes_local_steps = [](const AlgorithmEntry& entry) { return entry.local_steps; };
  if (local_steps > 1)
    demand(takes_local_steps, demands,
           setting("algorithm.local_steps", std::to_string(local_steps)),
           "takes one gradient step between two mixes");
  if (pull > 0)
    demand(takes_local_steps, demands, setting("algorithm.pull", std::to_string(pull)),
           "takes one gradient step between two mixes");
  const auto federated = [](const AlgorithmEntry& entry) { return entry.federated; };
  if (settings.algorithm.adapts_local_steps)
    demand(federated, demands, setting("algorithm.local_steps", in_quotes("auto")),
           "needs the same number of gradient steps between all mixes");
  if (outer.kind != "none")
    demand(federated, demands, setting("outer.kind", in_quotes(outer.kind)),
           "takes no outer steps");
  if (participation < 1)
    demand(federated, demands, setting("algorithm.participation", std::to_string(participation)),
           "needs the work of every node in every step");
  if (settings.privacy.on())
    demand(
        [](const AlgorithmEntry& a) {
          return a.mini_batches && !a.reads_all_rows && !a.needs_inputs;
        },
        demands, setting("privacy.noise", std::to_string(settings.privacy.noise)),
        "needs gradients without noise");
  add_optimizer(optimizer, demands);
  add_nonsmooth(settings, demands);
  add_line_search(settings, demands);
  if (!schedule.constant())
    demand([](const AlgorithmEntry& entry) { return entry.step_schedules; }, demands,
           setting("step_schedule.kind", in_quotes(schedule.kind)), "needs a constant step size");
  return demands;
}

void require_local_work(const Settings& settings) {
  require_nonsmooth(settings);
  const SynchronySettings& synchrony = settings.synchrony;
  const std::string adapts = setting("algorithm.local_steps", in_quotes("auto"));
  if (settings.algorithm.adapts_local_steps && synchrony.mode != "bsp")
    throw SettingsError(adapts + " needs shared.synchrony.mode = \"bsp\"; set a number");
  if (settings.algorithm.adapts_local_steps && settings.stop.relative_error > 0)
    throw SettingsError(adapts + ": shared.stop.relative_error counts mixes; set a number");
  const StepScheduleSettings schedule = local_work(settings, settings.topology.nodes).step_schedule;
  if (!find_step_schedule(schedule.kind))
    throw SettingsError(setting("step_schedule.kind", in_quotes(schedule.kind)) +
                        ": no such schedule");
  if (schedule.kind == "cosine" && schedule.total <= schedule.warm_up)
    throw SettingsError(setting("step_schedule.total", std::to_string(schedule.total)) +
                        ": a cosine schedule must be longer than warm_up = " +
                        std::to_string(schedule.warm_up) + "; 0 takes shared.stop.steps");
  if (schedule.kind == "cosine" && schedule.least == 0 && schedule.total < settings.stop.steps)
    throw SettingsError(setting("step_schedule.total", std::to_string(schedule.total)) +
                        ": the step size would be 0 from this step until shared.stop.steps = " +
                        std::to_string(settings.stop.steps) +
                        "; set least above 0, or total to 0 or at least to shared.stop.steps");
  if (schedule.reference_batch > 0 && settings.algorithm.batch == 0)
    throw SettingsError(
        setting("step_schedule.reference_batch", std::to_string(schedule.reference_batch)) +
        " scales the step size with shared.algorithm.batch, which is 0; set the batch");
}

}  // namespace starling::execution
