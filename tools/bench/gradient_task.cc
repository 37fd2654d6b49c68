// Times gradients of a built-in objective, for starling-bench gradient and cores.

#include <boost/program_options.hpp>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <string>
#include <vector>

#include "consensus/kernels/team.h"
#include "consensus/objectives/objective.h"
#include "node/cli/error.h"
#include "node/data/data.h"

namespace po = boost::program_options;

namespace starling::tools {
namespace {

struct Task {
  std::string data, labels, scale, kind, config, out;
  std::uint32_t repeats = 10, threads = 1, batch = 0;
  bool float32 = false;
};

// The point at which all programs compute the gradient: between -0.05 and 0.05, exact in double.
double point(std::uint64_t k) {
  return 0.1 * (static_cast<double>(k * 2654435761u % 4294967296u) / 4294967296.0 - 0.5);
}

// Prints {"seconds": [...], "value": f} and writes the gradient to the file `out`.
template <class Real>
void measure(const Task& task) {
  const ObjectiveEntry* entry = find_objective(task.kind);
  if (!entry || !entry->vtable)
    throw ConfigError("--kind = " + task.kind + ": not a built-in objective");
  Dataset set = load_dataset(task.data, task.labels,
                             entry->classifies ? LabelKind::classes : LabelKind::values);
  scale_dataset(set, task.scale);
  const starling_data view = set.view();
  const Team team(task.threads);
  Objective objective(
      *entry->vtable,
      {STARLING_OBJECTIVE_ABI, 0, 1, task.float32 ? STARLING_FLOAT32 : STARLING_FLOAT64,
       task.config.c_str(), &view, nullptr},
      /*needs_constants=*/false);
  std::vector<Real> x(objective.dimension()), gradient(x.size());
  for (std::uint64_t k = 0; k < x.size(); ++k) x[k] = static_cast<Real>(point(k));
  const auto evaluate = [&](std::uint32_t step) {
    return task.batch == 0
               ? objective.gradient(x.data(), gradient.data())
               : objective.stochastic_gradient(x.data(), 1, step, task.batch, gradient.data());
  };
  double value = evaluate(0);
  std::printf("{\"seconds\": [");
  for (std::uint32_t r = 0; r < task.repeats; ++r) {
    const auto start = std::chrono::steady_clock::now();
    value = evaluate(r);
    const std::chrono::duration<double> seconds = std::chrono::steady_clock::now() - start;
    std::printf("%s%.9g", r ? "," : "", seconds.count());
  }
  std::printf("], \"value\": %.17g}\n", value);
  std::ofstream(task.out, std::ios::binary)
      .write(reinterpret_cast<const char*>(gradient.data()),
             static_cast<std::streamsize>(gradient.size() * sizeof(Real)));
}

Task parse(int argc, char** argv) {
  Task task;
  po::options_description options;
  auto add = options.add_options();
  add("data", po::value(&task.data)->required(), "as shared.objective.data");
  add("labels", po::value(&task.labels), "as shared.objective.labels");
  add("scale", po::value(&task.scale)->default_value("none"), "as shared.objective.scale");
  add("kind", po::value(&task.kind)->required(), "kind of the objective");
  add("config", po::value(&task.config)->default_value("{}"),
      "keys of the objective, as a JSON object");
  add("repeats", po::value(&task.repeats), "number of timed gradients");
  add("threads", po::value(&task.threads), "as local.threads");
  add("batch", po::value(&task.batch), "rows of a gradient; 0: all");
  add("float32", po::bool_switch(&task.float32), "instead of float64");
  add("out", po::value(&task.out)->required(), "file for the gradient");
  po::variables_map given;
  po::store(po::parse_command_line(argc, argv, options), given);
  po::notify(given);
  return task;
}

}  // namespace
}  // namespace starling::tools

int main(int argc, char** argv) try {
  const auto task = starling::tools::parse(argc, argv);
  task.float32 ? starling::tools::measure<float>(task) : starling::tools::measure<double>(task);
  return 0;
} catch (const std::exception& error) {
  std::fprintf(stderr, "starling-bench-gradient: %s\n", error.what());
  return 1;
}
