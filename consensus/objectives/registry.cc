#include <algorithm>

#include "consensus/objectives/objective.h"

// The built-in objectives, in the order in which users see them. The file NAME.cc or
// linear_losses.cc defines the entry of each. To add an objective, write it and add one line here.
#define STARLING_OBJECTIVES(OBJECTIVE) \
  OBJECTIVE(least_squares)             \
  OBJECTIVE(logistic)                  \
  OBJECTIVE(poisson)                   \
  OBJECTIVE(gamma)                     \
  OBJECTIVE(tweedie)                   \
  OBJECTIVE(huber)                     \
  OBJECTIVE(cox)                       \
  OBJECTIVE(softmax)                   \
  OBJECTIVE(squared_hinge)             \
  OBJECTIVE(mlp)                       \
  OBJECTIVE(cnn)                       \
  OBJECTIVE(matrix_factorization)      \
  OBJECTIVE(reference_quadratic)       \
  OBJECTIVE(reference_logistic)        \
  OBJECTIVE(vectors)

namespace starling::objectives {

#define STARLING_DECLARE(name) ObjectiveEntry name##_entry();
STARLING_OBJECTIVES(STARLING_DECLARE)
#undef STARLING_DECLARE

std::span<const ObjectiveEntry> all_objectives() {
#define STARLING_ENTRY(name) name##_entry(),
  static const ObjectiveEntry entries[] = {STARLING_OBJECTIVES(STARLING_ENTRY)};
#undef STARLING_ENTRY
  return entries;
}

const ObjectiveEntry* find_objective(std::string_view name) {
  // Their functions come from outside.
  static const ObjectiveEntry others[] = {
      {.name = "plugin",
       .summary = "your own objective, in a shared library",
       .data = DataUse::rows_if_given,
       .smooth = true},
      {.name = "program", .summary = "a program that makes its own steps and mixes its x"},
      {.name = "function", .summary = "a function of a program"},
      {.name = "smooth_function",
       .summary = "a function of a program that states no L",
       .smooth = true},
      {.name = "strongly_convex_function", .summary = "a strongly convex function of a program"}};
  const auto find_in = [&](std::span<const ObjectiveEntry> entries) {
    const auto found = std::ranges::find(entries, name, &ObjectiveEntry::name);
    return found == entries.end() ? nullptr : &*found;
  };
  const ObjectiveEntry* const builtin = find_in(all_objectives());
  return builtin ? builtin : find_in(others);
}

}  // namespace starling::objectives
