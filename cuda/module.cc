// The twin of a built-in objective is the same f_i with its rows on a GPU. This file wraps the
// twins in the C interface and exports them.

#include <algorithm>
#include <cstdio>
#include <exception>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "consensus/objectives/keys.h"
#include "consensus/objectives/objective.h"
#include "cuda/batches.h"
#include "cuda/model.h"
#include "cuda/starling_cuda.h"

namespace starling::cuda {
namespace {

struct Kind {
  const char* name;
  MakeModel<float> make_float = nullptr;  // null: a linear model
  MakeModel<double> make_double = nullptr;
};
constexpr Kind kKinds[] = {
    {"least_squares"},
    {"logistic"},
    {"poisson"},
    {"gamma"},
    {"tweedie"},
    {"huber"},
    {"softmax"},
    {"squared_hinge"},
    {"mlp", make_mlp<float>, make_mlp<double>},
    {"cnn", make_cnn<float>, make_cnn<double>},
};

// Returns N for local.device = "cuda:N".
int device_index(const starling_objective_request& request) {
  const std::string device = local_value(request, "device", "");
  if (device == "cuda") return 0;
  if (!device.starts_with("cuda:") || device.size() < 6 || device.size() > 11 ||
      device.find_first_not_of("0123456789", 5) != std::string::npos)
    throw ObjectiveError("local.device = \"" + device + "\": must be cuda or cuda:N");
  return std::stoi(device.substr(5));
}

class Twin {
 public:
  virtual ~Twin() = default;
  virtual std::uint64_t dimension() const = 0;
  // Over all rows if batch = 0. `gradient` may be null.
  virtual double gradient(const void* x, std::uint64_t seed, std::uint64_t step,
                          std::uint64_t batch, void* gradient) = 0;
  virtual void derivatives(const starling_derivatives& wanted) = 0;
  virtual double local_steps(const starling_local_steps& steps, void* x) = 0;
  virtual void optimizer_states(void* const states[3]) = 0;
  virtual std::pair<double, double> constants() const = 0;
  virtual std::uint64_t correct(const void* x, const starling_data& data) = 0;
  virtual void initial(void* x) = 0;

  std::string error;  // text of the last error
};

// The built-in objective checks the request and computes everything except gradients.
template <class Real>
class TwinOf final : public Twin {
 public:
  TwinOf(const char* kind, const starling_objective_request& request, MakeModel<Real> make)
      : builtin_(*find_objective(kind)->vtable, request),
        device_(device_index(request)),
        batches_(device_, request.data->rows, request.node),
        model_(make ? make(device_, request) : make_linear<Real>(device_, request, kind)),
        x_(device_),
        gradient_(device_),
        shift_(device_),
        scale_(device_),
        states_{Buffer<Real>(device_), Buffer<Real>(device_), Buffer<Real>(device_)},
        norm_(device_),
        partial_(device_) {
    use_tensor_cores(local_value(request, "tensor_cores", "none"));
    x_.reserve(dimension());
    gradient_.reserve(dimension());
  }

  std::uint64_t dimension() const override { return model_->dimension(); }
  std::pair<double, double> constants() const override {
    return {builtin_.smoothness(), builtin_.strong_convexity()};
  }
  std::uint64_t correct(const void* x, const starling_data& data) override {
    return builtin_.correct(static_cast<const Real*>(x), data);
  }
  void initial(void* x) override { builtin_.initial(static_cast<Real*>(x)); }

  double gradient(const void* x, std::uint64_t seed, std::uint64_t step, std::uint64_t batch,
                  void* gradient) override {
    device_.make_current();
    x_.assign(static_cast<const Real*>(x), dimension());
    queue_gradient(batches_.draw(seed, step, 1, batch)[0], batch, {seed, step}, WithValue::yes);
    const double value = model_->value();
    if (gradient) device_.download(gradient, gradient_.data(), dimension() * sizeof(Real));
    return value;
  }

  void derivatives(const starling_derivatives& wanted) override {
    device_.make_current();
    const std::vector<Real> x(wanted.x, wanted.x + dimension());
    if (wanted.hessian || wanted.basis || !std::equal(x.begin(), x.end(), wanted.x))
      return model_->derivatives(wanted);
    std::vector<Real> slope(dimension());
    *wanted.value = gradient(x.data(), 0, 0, 0, slope.data());
    std::copy(slope.begin(), slope.end(), wanted.gradient);
  }

  // Copies x once in each direction, and no gradient. The host waits only for the result.
  double local_steps(const starling_local_steps& steps, void* x) override {
    device_.make_current();
    const std::size_t d = dimension();
    x_.assign(static_cast<const Real*>(x), d);
    VectorUpdate<Real> update{};
    update.from = update.to = x_.data();
    update.gradient = gradient_.data();
    update.size = d;
    update.factors.step_size = static_cast<Real>(steps.step_size);
    update.scale = static_cast<Real>(steps.scale);
    update.share = static_cast<Real>(steps.share);
    if (steps.shift) update.shift = shift_.assign(static_cast<const Real*>(steps.shift), d);
    for (int s = 0; s < 3; ++s) {
      if (steps.states[s]) states_[s].assign(static_cast<const Real*>(steps.states[s]), d);
      update.states[s] = states_[s].data();
    }
    for (std::uint64_t e = 0; e < steps.steps;)
      for (const BatchView& rows :
           batches_.draw(steps.seed, steps.step + e, steps.steps - e, steps.batch)) {
        const Draw draw{steps.seed, steps.step + e++};
        queue_gradient(rows, steps.batch, draw, WithValue{e == steps.steps});
        set_numbers(update, steps.optimizer, static_cast<double>(steps.updates + e));
        cuda::update(device_.stream(), steps.optimizer.kind, update, clipped_scale(steps));
      }
    const double value = model_->value();
    optimizer_states(steps.states);
    device_.download(x, x_.data(), d * sizeof(Real));
    return value;
  }

  void optimizer_states(void* const states[3]) override {
    device_.make_current();
    for (int s = 0; s < 3; ++s) {
      if (!states[s]) continue;
      if (!states_[s].data()) throw ObjectiveError("the device has no vectors of the optimizer");
      device_.download(states[s], states_[s].data(), dimension() * sizeof(Real));
    }
  }

 private:
  void use_tensor_cores(const std::string& rounding) {
    if (rounding == "none") return;
    const std::string key = "local.tensor_cores = \"" + rounding + "\": ";
    if (rounding != "tf32" && rounding != "bf16")
      throw ObjectiveError(key + "must be none, tf32 or bf16");
    if (sizeof(Real) != sizeof(float)) throw ObjectiveError(key + "works with float32 only");
    device_.round_factors(rounding == "tf32" ? Rounding::tf32 : Rounding::bf16);
  }

  // batch  the size that was asked for. Gradients with 0 have no dropout.
  void queue_gradient(const BatchView& rows, std::uint64_t batch, Draw draw, WithValue with_value) {
    model_->gradient(rows, batch == 0 ? std::nullopt : std::optional(draw), x_.data(),
                     gradient_.data(), with_value);
  }

  // Where the device will have the factor of the gradient; null without clip_norm.
  const Real* clipped_scale(const starling_local_steps& steps) {
    const double most = steps.optimizer.clip_norm;
    if (most == 0) return nullptr;
    partial_.reserve(partial_sums(dimension()));
    sum_of_squares(device_.stream(), gradient_.data(), dimension(), partial_.data(),
                   norm_.reserve(1));
    clip_scale(device_.stream(), norm_.data(), steps.scale, most, scale_.reserve(1));
    return scale_.data();
  }

  Objective builtin_;
  Device device_;
  Batches batches_;
  std::unique_ptr<Model<Real>> model_;
  Buffer<Real> x_, gradient_, shift_, scale_, states_[3];
  Buffer<double> norm_, partial_;
};

// --- the C interface ---

Twin& twin_of(starling_objective* handle) { return *reinterpret_cast<Twin*>(handle); }
const Twin& twin_of(const starling_objective* handle) {
  return *reinterpret_cast<const Twin*>(handle);
}

// Exceptions must not leave a C function: stores their text for error() and returns 1.
template <class Body>
int guarded(starling_objective* handle, Body body) {
  try {
    body(twin_of(handle));
    return 0;
  } catch (const std::exception& failure) {
    twin_of(handle).error = failure.what();
  } catch (...) {
    twin_of(handle).error = "unknown failure";
  }
  return 1;
}

template <std::size_t kind>
starling_objective* create(const starling_objective_request* request, char* error,
                           std::size_t error_size) {
  const auto fail = [&](const char* text) -> starling_objective* {
    if (error && error_size > 0) std::snprintf(error, error_size, "%s", text);
    return nullptr;
  };
  constexpr Kind made = kKinds[kind];
  try {
    Twin* const twin = request->precision == STARLING_FLOAT32
                           ? static_cast<Twin*>(new TwinOf(made.name, *request, made.make_float))
                           : new TwinOf(made.name, *request, made.make_double);
    return reinterpret_cast<starling_objective*>(twin);
  } catch (const std::exception& failure) {
    return fail(failure.what());
  } catch (...) {
    return fail("unknown failure");
  }
}

int accuracy(starling_objective* handle, const void* x, const starling_data* data,
             std::uint64_t* correct) {
  return guarded(handle, [&](Twin& twin) { *correct = twin.correct(x, *data); });
}

template <std::size_t kind>
starling_objective_vtable table_of() {
  starling_objective_vtable table{};
  table.abi = STARLING_OBJECTIVE_ABI;
  table.struct_size = sizeof table;
  table.name = kKinds[kind].name;
  table.create = create<kind>;
  table.destroy = [](starling_objective* handle) { delete &twin_of(handle); };
  table.dimension = [](const starling_objective* handle) { return twin_of(handle).dimension(); };
  table.gradient = [](starling_objective* handle, const void* x, void* gradient, double* value) {
    return guarded(handle, [&](Twin& twin) { *value = twin.gradient(x, 0, 0, 0, gradient); });
  };
  table.stochastic_gradient = [](starling_objective* handle, const void* x, std::uint64_t seed,
                                 std::uint64_t step, std::uint64_t batch, void* gradient,
                                 double* value) {
    return guarded(handle,
                   [&](Twin& twin) { *value = twin.gradient(x, seed, step, batch, gradient); });
  };
  table.constants = [](starling_objective* handle, double* smoothness, double* strong_convexity) {
    std::tie(*smoothness, *strong_convexity) = twin_of(handle).constants();
    return 0;
  };
  table.error = [](const starling_objective* handle) { return twin_of(handle).error.c_str(); };
  table.accuracy = find_objective(table.name)->vtable->accuracy ? accuracy : nullptr;
  table.initial = [](starling_objective* handle, void* x) {
    return guarded(handle, [&](Twin& twin) { twin.initial(x); });
  };
  table.local_steps = [](starling_objective* handle, const starling_local_steps* steps, void* x,
                         double* value) {
    if (!steps) return 0;
    return guarded(handle, [&](Twin& twin) { *value = twin.local_steps(*steps, x); });
  };
  table.optimizer_states = [](starling_objective* handle, void* const states[3]) {
    return guarded(handle, [&](Twin& twin) { twin.optimizer_states(states); });
  };
  if (find_objective(table.name)->has_hessian)
    table.derivatives = [](starling_objective* handle, const starling_derivatives* wanted) {
      return guarded(handle, [&](Twin& twin) { twin.derivatives(*wanted); });
    };
  return table;
}

template <std::size_t... kind>
const starling_objective_vtable* find_table(std::string_view name, std::index_sequence<kind...>) {
  static const starling_objective_vtable tables[] = {table_of<kind>()...};
  const auto* found = std::find_if(std::begin(tables), std::end(tables),
                                   [&](const auto& table) { return name == table.name; });
  return found == std::end(tables) ? nullptr : found;
}

const starling_objective_vtable* objective(const char* kind) {
  return find_table(kind, std::make_index_sequence<std::size(kKinds)>());
}

const std::string& kinds() {
  static const std::string names = [] {
    std::string all;
    for (const Kind& kind : kKinds) all += (all.empty() ? "" : " ") + std::string(kind.name);
    return all;
  }();
  return names;
}

std::uint32_t devices(char* why, std::size_t why_size) {
  std::string reason;
  const std::uint32_t count = device_count(reason);
  if (why && why_size > 0) std::snprintf(why, why_size, "%s", reason.c_str());
  return count;
}

}  // namespace
}  // namespace starling::cuda

extern "C" __attribute__((visibility("default"))) const starling_cuda_module* starling_cuda(void) {
  static const starling_cuda_module module = {STARLING_OBJECTIVE_ABI,
                                              starling::cuda::kinds().c_str(),
                                              starling::cuda::objective, starling::cuda::devices};
  return &module;
}

extern "C" __attribute__((visibility("default"))) std::uint32_t starling_cuda_float32_gain(
    std::uint32_t device) {
  return starling::cuda::float32_gain(static_cast<int>(device));
}
