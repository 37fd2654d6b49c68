#include "consensus/objectives/builtin.h"

#include <algorithm>
#include <cstdio>
#include <exception>
#include <vector>

#include "consensus/objectives/wide_gradient.h"

namespace starling::objectives {
namespace {

struct BuiltinInstance {
  std::unique_ptr<BuiltinObjective> objective;
  starling_precision precision;
  std::string error;                // text of the last error
  std::vector<double> x, gradient;  // of a float instance, in double
};

BuiltinInstance& instance_of(starling_objective* handle) {
  return *reinterpret_cast<BuiltinInstance*>(handle);
}

const BuiltinInstance& instance_of(const starling_objective* handle) {
  return *reinterpret_cast<const BuiltinInstance*>(handle);
}

// Exceptions must not leave a C function: stores their text for error() and returns 1.
template <class Body>
int guarded(starling_objective* handle, Body body) {
  auto& instance = instance_of(handle);
  try {
    body(instance);
    return 0;
  } catch (const std::exception& failure) {
    instance.error = failure.what();
  } catch (...) {
    instance.error = "unknown failure";
  }
  return 1;
}

// x in double. Converts the vector of a float instance.
const double* to_double(BuiltinInstance& instance, const void* x) {
  if (instance.precision == STARLING_FLOAT64) return static_cast<const double*>(x);
  const auto* narrow = static_cast<const float*>(x);
  instance.x.resize(instance.objective->dimension());
  std::copy(narrow, narrow + instance.x.size(), instance.x.begin());
  return instance.x.data();
}

// Calls evaluate(objective, x, gradient) in double and rounds the gradient to the precision of the
// instance.
template <class Evaluate>
int evaluate_in_double(starling_objective* handle, const void* x, void* result, double* value,
                       Evaluate evaluate) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    const double* point = to_double(instance, x);
    if (!result || instance.precision == STARLING_FLOAT64) {
      *value = evaluate(*instance.objective, point, static_cast<double*>(result));
      return;
    }
    instance.gradient.resize(instance.x.size());
    *value = evaluate(*instance.objective, point, instance.gradient.data());
    std::transform(instance.gradient.begin(), instance.gradient.end(), static_cast<float*>(result),
                   [](double entry) { return static_cast<float>(entry); });
  });
}

int gradient(starling_objective* handle, const void* x, void* result, double* value) {
  return evaluate_in_double(handle, x, result, value,
                            [](BuiltinObjective& objective, const double* point, double* to) {
                              return objective.gradient(point, to);
                            });
}

int stochastic_gradient(starling_objective* handle, const void* x, std::uint64_t seed,
                        std::uint64_t step, std::uint64_t batch, void* result, double* value) {
  std::optional<double> in_float;
  const int failure = guarded(handle, [&](BuiltinInstance& instance) {
    if (instance.precision == STARLING_FLOAT32)
      in_float = instance.objective->batch_gradient_in_float(
          static_cast<const float*>(x), seed, step, batch, static_cast<float*>(result));
  });
  if (in_float) *value = *in_float;
  if (in_float || failure != 0) return failure;
  return evaluate_in_double(handle, x, result, value,
                            [&](BuiltinObjective& objective, const double* point, double* to) {
                              return objective.stochastic_gradient(point, seed, step, batch, to);
                            });
}

// A float instance makes all steps in double and rounds x once at the end.
int local_steps(starling_objective* handle, const starling_local_steps* steps, void* x,
                double* value) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    BuiltinObjective& objective = *instance.objective;
    if (!objective.makes_local_steps())
      throw ObjectiveError("the objective does not make local steps itself");
    if (!steps) return;
    if (instance.precision == STARLING_FLOAT64) {
      *value = objective.local_steps(*steps, static_cast<double*>(x));
      return;
    }
    starling_local_steps wide = *steps;
    if (steps->shift) {
      const auto* shift = static_cast<const float*>(steps->shift);
      instance.gradient.assign(shift, shift + objective.dimension());
      wide.shift = instance.gradient.data();
    }
    to_double(instance, x);
    *value = objective.local_steps(wide, instance.x.data());
    std::transform(instance.x.begin(), instance.x.end(), static_cast<float*>(x),
                   [](double entry) { return static_cast<float>(entry); });
  });
}

int derivatives(starling_objective* handle, const starling_derivatives* wanted) {
  return guarded(handle,
                 [&](BuiltinInstance& instance) { instance.objective->derivatives(*wanted); });
}

int initial(starling_objective* handle, void* x) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    std::vector<double> start(instance.objective->dimension());
    instance.objective->initial(start.data());
    if (instance.precision == STARLING_FLOAT64)
      std::copy(start.begin(), start.end(), static_cast<double*>(x));
    else
      std::transform(start.begin(), start.end(), static_cast<float*>(x),
                     [](double entry) { return static_cast<float>(entry); });
  });
}

int constants(starling_objective* handle, double* smoothness, double* strong_convexity) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    const Curvature found = instance.objective->curvature();
    *smoothness = found.smoothness;
    *strong_convexity = found.strong_convexity;
  });
}

int optimum(starling_objective* handle, double* x) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    if (!instance.objective->has_optimum()) throw ObjectiveError("the optimum is unknown");
    if (x) instance.objective->optimum(x);
  });
}

int accuracy(starling_objective* handle, const void* x, const starling_data* data,
             std::uint64_t* correct) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    *correct = instance.objective->correct(to_double(instance, x), *data);
  });
}

int global_constants(starling_objective* handle, double* smoothness, double* strong_convexity) {
  return guarded(handle, [&](BuiltinInstance& instance) {
    const auto found = instance.objective->global_curvature();
    if (!found) throw ObjectiveError("the constants of the global objective are unknown");
    *smoothness = found->smoothness;
    *strong_convexity = found->strong_convexity;
  });
}

void refuse_bad_request(const starling_objective_request& request) {
  if (request.abi != STARLING_OBJECTIVE_ABI)
    throw ObjectiveError("the caller uses version " + std::to_string(request.abi) +
                         " of starling_objective.h; this objective needs version " +
                         std::to_string(STARLING_OBJECTIVE_ABI));
  if (request.nodes == 0 || request.node >= request.nodes)
    throw ObjectiveError("node " + std::to_string(request.node) + " of " +
                         std::to_string(request.nodes) + " nodes: must be from 0 to nodes - 1");
  if (request.precision != STARLING_FLOAT32 && request.precision != STARLING_FLOAT64)
    throw ObjectiveError("precision = " + std::to_string(request.precision) +
                         ": must be float32 or float64");
}

}  // namespace

RowObjective::RowObjective(const starling_objective_request& request, const ObjectiveEntry& entry)
    : name_(entry.name),
      rows_(request.data, name_),
      keys_(entry, request.config),
      l2_(keys_.number("l2", 0, 0, 1e6)),
      sampler_(rows_.count(), request.node),
      has_derivatives_(entry.has_hessian && !entry.survival) {}

double RowObjective::gradient(const double* x, double* gradient) {
  const bool has_own_pass = has_derivatives_ && (has_wide_rows(rows_) || rows_.narrow()) &&
                            dimension() == rows_.columns();
  if (!rows_.data().shift && !has_own_pass)
    return gradient_over({nullptr, rows_.count()}, x, gradient);
  std::vector<double> unused(gradient ? 0 : dimension());
  double value = 0;
  derivatives({x, nullptr, &value, gradient ? gradient : unused.data(), nullptr});
  return value;
}

DataRows RowObjective::rows_to_predict(const starling_data& data) const {
  if (data.value == rows_.data().value && data.label == rows_.data().label &&
      data.rows == rows_.count() && data.columns == rows_.columns())
    return DataRows(data);
  const DataRows rows(&data, name_);
  if (rows.columns() != rows_.columns())
    throw ObjectiveError(name_ + ": the rows to predict have " + std::to_string(rows.columns()) +
                         " columns, the rows of the node " + std::to_string(rows_.columns()));
  return rows;
}

void refuse_data(const starling_objective_request& request, const ObjectiveEntry& entry) {
  if (request.data && request.data->rows > 0)
    throw ObjectiveError(std::string(entry.name) +
                         ": generates its own data; objective.data must be empty");
}

starling_objective* create_builtin(MakeBuiltin make, const starling_objective_request* request,
                                   char* error, std::size_t error_size) {
  const auto fail = [&](const char* text) -> starling_objective* {
    if (error && error_size > 0) std::snprintf(error, error_size, "%s", text);
    return nullptr;
  };
  try {
    refuse_bad_request(*request);
    auto instance = std::make_unique<BuiltinInstance>();
    instance->precision = request->precision;
    instance->objective = make(*request);
    return reinterpret_cast<starling_objective*>(instance.release());
  } catch (const std::exception& failure) {
    return fail(failure.what());
  } catch (...) {
    return fail("unknown failure");
  }
}

starling_objective_vtable builtin_table(const ObjectiveEntry& entry) {
  const bool has_rows = entry.data == DataUse::rows;
  starling_objective_vtable table{};
  table.abi = STARLING_OBJECTIVE_ABI;
  table.struct_size = sizeof table;
  table.name = entry.name.data();
  table.destroy = [](starling_objective* handle) {
    delete reinterpret_cast<BuiltinInstance*>(handle);
  };
  table.dimension = [](const starling_objective* handle) {
    return instance_of(handle).objective->dimension();
  };
  table.gradient = gradient;
  table.constants = constants;
  table.error = [](const starling_objective* handle) { return instance_of(handle).error.c_str(); };
  table.optimum = optimum;
  table.accuracy = has_rows && entry.classifies ? accuracy : nullptr;
  table.stochastic_gradient = has_rows && !entry.survival ? stochastic_gradient : nullptr;
  table.local_steps = has_rows ? local_steps : nullptr;
  table.global_constants = global_constants;
  table.initial = initial;
  table.derivatives = entry.has_hessian ? derivatives : nullptr;
  return table;
}

}  // namespace starling::objectives
