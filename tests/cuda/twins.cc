// Compares the objectives of a CUDA module with the built-in ones: equal values, gradients and
// local steps within a tolerance, and equal bits when repeated. It needs no test framework, so that
// tools/gpu-check can build it on any machine with a GPU.
//
//   twins [--brief] LIBRARY [CASE]
//
// It prints a line for each claim, and exits with 1 if one fails, with 77 without a device. CASE
// limits it to one case of twin_cases.h or objective_cases(). --brief leaves out the local steps on
// most large cases: they take most of the time, and launch no further kernel.

#include <dlfcn.h>

#include <algorithm>
#include <boost/program_options.hpp>
#include <cmath>
#include <cstdio>
#include <limits>
#include <stdexcept>

#include "consensus/optimizers/optimizer.h"
#include "cuda/starling_cuda.h"
#include "tests/cuda/twin_cases.h"

namespace starling::tests {
namespace {

constexpr const char* kLocal = R"({"device":"cuda:0","threads":1})";
constexpr int kSkipped = 77;
int failures = 0;

void report(const std::string& claim, double error, double tolerance) {
  const bool kept = error <= tolerance;  // false for NaN
  failures += !kept;
  std::printf("%s\t%s\t%.3g\t%.3g\n", kept ? "ok" : "FAILED", claim.c_str(), error, tolerance);
}

// max |a - b| / max |b|
template <class Real>
double distance(const std::vector<Real>& a, const std::vector<Real>& b) {
  double most = 0, size = 1e-30;
  for (std::size_t k = 0; k < b.size(); ++k) {
    const double apart = std::abs(static_cast<double>(a[k]) - static_cast<double>(b[k]));
    most = std::isnan(apart) ? std::numeric_limits<double>::infinity() : std::max(most, apart);
    size = std::max(size, std::abs(static_cast<double>(b[k])));
  }
  return most / size;
}
double distance(double a, double b) { return std::abs(a - b) / std::max(std::abs(b), 1e-30); }

template <class Real>
constexpr double kTolerance = sizeof(Real) == sizeof(double) ? 1e-12 : 2e-5;
template <class Real>
constexpr const char* kName = sizeof(Real) == sizeof(double) ? "float64" : "float32";

// A built-in objective and its GPU twin, on the same rows.
template <class Real>
struct Pair {
  Pair(const starling_cuda_module& module, const ObjectiveCase& from)
      : view(from.data.view()),
        request{STARLING_OBJECTIVE_ABI, 1, 3, precision(), from.config.c_str(), &view, kLocal},
        builtin(*from.entry->vtable, request),
        twin(*module.objective(std::string(from.entry->name).c_str()), request),
        x(builtin.dimension()),
        name(from.name + ", " + kName<Real>) {
    const auto point = random_point(builtin.dimension(), 5);
    std::transform(point.begin(), point.end(), x.begin(),
                   [](double entry) { return static_cast<Real>(entry / 4); });
  }
  static starling_precision precision() {
    return sizeof(Real) == sizeof(double) ? STARLING_FLOAT64 : STARLING_FLOAT32;
  }
  std::vector<Real> zero() const { return std::vector<Real>(x.size()); }

  starling_data view;
  starling_objective_request request;
  Objective builtin, twin;
  std::vector<Real> x;
  std::string name;
};

template <class Real>
void full_gradients_are_equal(Pair<Real>& pair) {
  auto wanted = pair.zero(), found = pair.zero(), again = pair.zero();
  const double value = pair.builtin.gradient(pair.x.data(), wanted.data());
  const double twins = pair.twin.gradient(pair.x.data(), found.data());
  report(pair.name + ": value", distance(twins, value), kTolerance<Real>);
  report(pair.name + ": gradient", distance(found, wanted), kTolerance<Real>);
  const double same = pair.twin.gradient(pair.x.data(), again.data());
  const double alone = pair.twin.gradient(pair.x.data(), static_cast<Real*>(nullptr));
  report(pair.name + ": the same bits again, with and without a gradient",
         found == again && same == twins && alone == twins ? 0 : 1, 0);
}

// Value, gradient and lower triangle in one vector, also in a basis.
template <class Real>
void hessians_are_equal(Pair<Real>& pair) {
  const std::size_t d = pair.x.size();
  if (!pair.builtin.has_hessian() || d > 400) return;
  const std::vector<double> x(pair.x.begin(), pair.x.end()), basis = random_point(d * d, 7);
  for (const double* in : {static_cast<const double*>(nullptr), basis.data()}) {
    const auto all_of = [&](Objective& f) {
      std::vector<double> all(1 + d), hessian(d * d);
      f.derivatives<Real>({x.data(), in, &all[0], &all[1], hessian.data()});
      for (std::size_t i = 0; i < d; ++i)
        all.insert(all.end(), &hessian[i * d], &hessian[i * d + i] + 1);
      return all;
    };
    report(pair.name + (in ? ": Hessian in a basis" : ": Hessian"),
           distance(all_of(pair.twin), all_of(pair.builtin)), kTolerance<Real>);
  }
}

// Covers three epochs. Full gradients in between test that a recording survives the batches.
template <class Real>
void batches_are_equal(Pair<Real>& pair) {
  double worst = 0;
  auto wanted = pair.zero(), found = pair.zero();
  const std::uint64_t batch = std::max<std::uint64_t>(2, pair.view.rows / 4);
  for (std::uint64_t step = 0; step < 13; ++step) {
    const std::uint64_t size = step == 6 ? 2 * pair.view.rows : batch;
    const double value =
        pair.builtin.stochastic_gradient(pair.x.data(), 3, step, size, wanted.data());
    const double twins = pair.twin.stochastic_gradient(pair.x.data(), 3, step, size, found.data());
    worst = std::max({worst, distance(found, wanted), distance(twins, value)});
    if (step % 4 != 0) continue;
    const double full = pair.builtin.gradient(pair.x.data(), wanted.data());
    const double twins_full = pair.twin.gradient(pair.x.data(), found.data());
    worst = std::max({worst, distance(found, wanted), distance(twins_full, full)});
  }
  report(pair.name + ": mini-batches", worst, kTolerance<Real>);
}

// Integers hold the sums of a sparse batch. So a column in small units must keep its digits, and
// slopes that are not finite must not vanish.
void sparse_batches_keep_their_digits(const starling_cuda_module& module) {
  ObjectiveCase from{"units", find_objective("least_squares"), "{}",
                     sample_rows(90, 9, 0, true, 4)};
  for (std::size_t e = 0; e < from.data.value.size(); ++e)
    from.data.value[e] *= std::pow(1e-15, from.data.column[e]);
  Pair<double> pair(module, from);
  auto wanted = pair.zero(), found = pair.zero();
  pair.builtin.stochastic_gradient(pair.x.data(), 3, 0, 80, wanted.data());
  pair.twin.stochastic_gradient(pair.x.data(), 3, 0, 80, found.data());
  for (std::size_t j = 0; j < found.size(); ++j)
    report("sparse batch, column " + std::to_string(j), distance(found[j], wanted[j]), 1e-12);
  pair.x[0] = std::numeric_limits<double>::infinity();
  pair.twin.stochastic_gradient(pair.x.data(), 3, 0, 80, found.data());
  report("sparse batch at infinity", std::isfinite(found[1]) ? 1 : 0, 0);
}

// The definition in starling_objective.h: x <- update(x, scale grad f_i(x)) - share shift.
template <class Real>
double step_by_step(Objective& f, const starling_local_steps& steps, std::vector<Real>& x) {
  const starling_optimizer& o = steps.optimizer;
  std::vector<Real> g(x.size());
  double value = 0;
  for (std::uint64_t e = 0; e < steps.steps; ++e) {
    value = steps.batch == 0 ? f.gradient(x.data(), g.data())
                             : f.stochastic_gradient(x.data(), steps.seed, steps.step + e,
                                                     steps.batch, g.data());
    double square = 0;
    for (Real& entry : g) {
      entry *= static_cast<Real>(steps.scale);
      square += static_cast<double>(entry) * static_cast<double>(entry);
    }
    VectorUpdate<Real> update{};
    set_numbers(update, o, static_cast<double>(steps.updates + e + 1));
    update.factors.step_size = static_cast<Real>(steps.step_size);
    update.from = update.to = x.data();
    update.gradient = g.data();
    update.shift = static_cast<const Real*>(steps.shift);
    update.share = static_cast<Real>(steps.share);
    const double norm = std::sqrt(square);
    update.scale =
        static_cast<Real>(o.clip_norm > 0 && norm > o.clip_norm ? o.clip_norm / norm : 1);
    for (int s = 0; s < 3; ++s) update.states[s] = static_cast<Real*>(steps.states[s]);
    update.size = x.size();
    const OptimizerEntry& entry = *find_optimizer(o.kind);
    if constexpr (sizeof(Real) == sizeof(double))
      entry.update_double(update);
    else
      entry.update_float(update);
  }
  return value;
}

// Makes seven steps with a shift, twice, on mini-batches or, if `full`, on all rows. With
// `clipped`, the second call brings the vectors of the optimizer again; otherwise the twin keeps
// them.
template <class Real>
void local_steps_are_equal(Pair<Real>& pair, const OptimizerEntry& optimizer, bool clipped,
                           bool full = false) {
  const auto shift = [&] {
    const auto drawn = random_point(pair.x.size(), 9);
    return std::vector<Real>(drawn.begin(), drawn.end());
  }();
  const std::string kind(optimizer.name);
  starling_local_steps steps{};
  steps.steps = 7;
  steps.batch = full ? 0 : std::max<std::uint64_t>(2, pair.view.rows / 2);
  steps.seed = 3;
  steps.step_size = 0.02;
  steps.scale = 1.25;
  steps.shift = shift.data();
  steps.share = 0.01;
  steps.optimizer = {kind.c_str(),     0.9, 0.9, 0.99, 1e-3, 0.05, clipped ? 0.5 : 0,
                     clipped ? 0.1 : 0};
  double value[2] = {};
  std::vector<Real> x[2] = {pair.x, pair.x};
  std::vector<std::vector<Real>> states[2];
  for (int which = 0; which < 2; ++which) {
    states[which].assign(static_cast<std::size_t>(optimizer.states), pair.zero());
    for (std::size_t s = 0; s < states[which].size(); ++s)
      steps.states[s] = states[which][s].data();
    auto local = steps;
    for (const std::uint64_t before : {0, 7}) {
      local.updates = local.step = before;
      if (which == 1 && before > 0 && !clipped) std::ranges::fill(local.states, nullptr);
      value[which] = which == 0 ? step_by_step(pair.builtin, local, x[0])
                                : pair.twin.local_steps(local, x[1].data());
    }
  }
  if (!clipped) pair.twin.fetch_states(steps.states);
  double worst = std::max(distance(value[1], value[0]), distance(x[1], x[0]));
  for (std::size_t s = 0; s < states[0].size(); ++s)
    worst = std::max(worst, distance(states[1][s], states[0][s]));
  report(pair.name + ": local steps of " + kind + (clipped ? ", clipped" : "") +
             (full ? ", all rows" : ""),
         worst, 10 * kTolerance<Real>);
}

template <class Real>
void all_of(const starling_cuda_module& module, const ObjectiveCase& from, bool steps) {
  Pair<Real> pair(module, from);
  full_gradients_are_equal(pair);
  hessians_are_equal(pair);
  batches_are_equal(pair);
  if (!steps) return;
  for (const OptimizerEntry& optimizer : all_optimizers())
    if (!optimizer.quasi_newton)  // not for objectives that make the steps themselves
      local_steps_are_equal(pair, optimizer, false);
  for (const bool full : {false, true})
    local_steps_are_equal(pair, *find_optimizer("momentum"), true, full);
}

// cuBLAS may round the factors or not. In both cases the result stays close.
void tensor_cores(const starling_cuda_module& module, const ObjectiveCase& from) {
  Pair<float> plain(module, from);
  auto wanted = plain.zero();
  plain.twin.gradient(plain.x.data(), wanted.data());
  for (const auto& [name, tolerance] : {std::pair("tf32", 5e-3), std::pair("bf16", 4e-2)}) {
    const std::string claim = from.name + ", " + name;
    const std::string local = R"({"device":"cuda:0","tensor_cores":")" + std::string(name) + "\"}";
    auto request = plain.request;
    request.local = local.c_str();
    try {
      Objective fast(*module.objective(std::string(from.entry->name).c_str()), request);
      auto found = plain.zero();
      fast.gradient(plain.x.data(), found.data());
      report(claim + ": gradient", distance(found, wanted), tolerance);
    } catch (const ObjectiveError& error) {
      const std::string words = std::string(name) + " needs 8.0 or later";
      const bool explained = std::string(error.what()).find(words) != std::string::npos;
      report(claim + ": refused if the device lacks it", explained ? 0 : 1, 0);
    }
  }
}

void refusals(const starling_cuda_module& module) {
  const ObjectiveCase from{"mlp", find_objective("mlp"), "{}", sample_rows(9, 3, 2, false, 1)};
  const starling_data view = from.data.view();
  const auto words = [&](const char* config, const char* local) -> std::string {
    try {
      const Objective made(*module.objective("mlp"),
                           {STARLING_OBJECTIVE_ABI, 0, 1, STARLING_FLOAT64, config, &view, local});
      return "made";
    } catch (const ObjectiveError& error) {
      return error.what();
    }
  };
  const auto lacks = [](const std::string& text, const char* part) {
    return text.find(part) == std::string::npos ? 1.0 : 0.0;
  };
  report("an unknown key is refused", lacks(words(R"({"hiden":"3"})", kLocal), "hiden"), 0);
  report("another device is refused", lacks(words("{}", R"({"device":"rocm"})"), "rocm"), 0);
  for (const char* name : {"tf32", "bf16"})
    report(
        std::string(name) + " in float64 is refused",
        lacks(words("{}",
                    (R"({"device":"cuda","tensor_cores":")" + std::string(name) + "\"}").c_str()),
              "float32 only"),
        0);
  report("other tensor cores are refused",
         lacks(words("{}", R"({"device":"cuda","tensor_cores":"fp8"})"), "none, tf32 or bf16"), 0);
  report("vectors has no GPU twin", module.objective("vectors") ? 1 : 0, 0);
}

template <class Function>
Function load(const char* path, const char* name) {
  void* const library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
  if (!library) throw std::runtime_error(dlerror());
  const auto entry = reinterpret_cast<Function>(dlsym(library, name));
  if (!entry) throw std::runtime_error(std::string(path) + " has no " + name);
  return entry;
}

// Returns the number of cases that it has compared. An empty `only` selects all.
int compare_cases(const starling_cuda_module& module, const std::string& only, bool brief) {
  int compared = 0;
  const auto selected = [&](const ObjectiveCase& one) {
    // The configuration refuses weights for softmax on a device.
    const bool on_device = module.objective(std::string(one.entry->name).c_str()) != nullptr &&
                           !(one.entry->name == "softmax" && !one.data.weight.empty());
    const bool wanted = on_device && (only.empty() || only == one.name);
    compared += wanted;
    return wanted;
  };
  for (const ObjectiveCase& one : objective_cases())
    if (selected(one)) {
      all_of<double>(module, one, true);
      all_of<float>(module, one, false);
    }
  for (const ObjectiveCase& one : network_cases())
    if (selected(one)) {
      all_of<double>(module, one, !brief || one.name == "cnn_dropout_gossip");
      all_of<float>(module, one, false);
    }
  for (const ObjectiveCase& one : long_cases())
    if (selected(one)) {
      all_of<double>(module, one, false);
      all_of<float>(module, one, !brief || one.name == "logistic_long");
    }
  if (const ObjectiveCase one = large_copies_case(); selected(one)) {
    Pair<double> doubles(module, one);
    full_gradients_are_equal(doubles);
    Pair<float> floats(module, one);
    full_gradients_are_equal(floats);
  }
  return compared;
}

int run(const char* path, const std::string& only, bool brief) {
  const starling_cuda_module& module = *load<starling_cuda_entry>(path, STARLING_CUDA_ENTRY)();
  char why[256];
  if (module.devices(why, sizeof why) == 0) {
    std::printf("SKIPPED: no device: %s\n", why);
    return kSkipped;
  }
  if (compare_cases(module, only, brief) == 0) throw std::runtime_error("there is no case " + only);
  if (only.empty()) {
    tensor_cores(module,
                 {"softmax", find_objective("softmax"), "{}", sample_rows(512, 64, 8, false, 8)});
    tensor_cores(module, {"cnn", find_objective("cnn"),
                          R"({"layers":"convolution:8:3,average:2","activation":"tanh"})",
                          sample_rows(64, 64, 8, false, 8)});
    sparse_batches_keep_their_digits(module);
    refusals(module);
    const auto gain =
        load<starling_cuda_float32_gain_entry>(path, STARLING_CUDA_FLOAT32_GAIN_ENTRY);
    report("the device tells the speed of float64, as a share of float32", 1.0 / gain(0), 1);
  }
  std::printf("%d failed\n", failures);
  return failures > 0;
}

}  // namespace
}  // namespace starling::tests

int main(int argc, char** argv) try {
  namespace po = boost::program_options;
  std::string library, only;
  bool brief = false;
  po::options_description options;
  options.add_options()("library", po::value(&library)->required())("case", po::value(&only));
  options.add_options()("brief", po::bool_switch(&brief));
  po::positional_options_description positional;
  positional.add("library", 1).add("case", 1);
  po::variables_map given;
  po::store(po::command_line_parser(argc, argv).options(options).positional(positional).run(),
            given);
  po::notify(given);
  return starling::tests::run(library.c_str(), only, brief);
} catch (const boost::program_options::error&) {
  std::fprintf(stderr, "usage: twins [--brief] LIBRARY [CASE]\n");
  return 2;
} catch (const std::exception& error) {
  std::fprintf(stderr, "twins: %s\n", error.what());
  return 1;
}
