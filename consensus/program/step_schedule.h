#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include <string>
#include "modules.h"

namespace starling::program {

// The section [shared.step_schedule] (settings.h).
struct StepScheduleSettings {
  std::string kind = "constant";
  std::uint64_t warm_up = 0, every = 1000;
  double factor = 0.1;
  std::uint64_t total = 0;
  double least = 0;
  std::uint64_t reference_batch = 0;
  double scale = 1;  // no key: derived from reference_batch

  bool constant() const { return kind == "constant" && warm_up == 0; }

  template <class Keys>
  void list_keys(Keys& key) {
    key("kind", kind, "step-size schedule").one_of("{step_schedules}");
    key("warm_up", warm_up, "steps of linear growth before the schedule starts");
    key("every", every, "period in steps, for step and exponential").from(1);
    key("factor", factor, "factor per period, for step and exponential").above(0, 1);
    key("total", total, "last step of cosine; 0: shared.stop.steps");
    key("least", least, "end value of cosine, relative to its start").from(0, 1);
    key("reference_batch", reference_batch,
        "scales the step size by nodes x batch / this number; 0: no scaling");
  }
};

// A step-size schedule.
struct StepScheduleEntry {
  std::string_view name;
  std::string_view summary;  // the factor as a formula
  // The factor of the step size in step t of the run, since = t - warm_up >= 0.
  double (*factor)(const StepScheduleSettings& schedule, double since, double t);
};
std::span<const StepScheduleEntry> step_schedules();
const StepScheduleEntry* find_step_schedule(std::string_view name);

// The factor of the step size in step t = 0, 1, ..., the same on all nodes.
//
//   t < warm_up    schedule.scale (t + 1) / warm_up
//   then           schedule.scale times the entry's factor
//
// schedule.scale = n b / B scales linearly: the step size was found with batches of B rows, and n
// nodes use mini-batches of b rows.
//
// Requires  schedule.kind is in the registry; for cosine, total > warm_up.
// Source    [GoyalEtAl2017] (warm-up, linear scaling), [LoshchilovHutter2017] (cosine).
double step_factor(const StepScheduleSettings& schedule, std::uint64_t t);

}  // namespace starling::program
