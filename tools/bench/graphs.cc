// Graphs and schedules of a million nodes: time and memory.

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <exception>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/cli/cli.h"
#include "tools/bench/bench.h"
#include "topology/generators.h"
#include "topology/mixing_matrix.h"
#include "topology/schedule.h"
#include "topology/spectrum.h"

namespace starling::tools {
namespace {

using Clock = std::chrono::steady_clock;

double seconds_since(Clock::time_point start) {
  return std::chrono::duration<double>(Clock::now() - start).count();
}

struct Options {
  std::uint64_t nodes = 1'000'000;
  std::string kind;
};

// Reads --nodes N and --kind KIND. Returns nothing after printing an error.
std::optional<Options> parse(int argc, char** argv, std::uint64_t least, std::uint64_t most) {
  const auto refuse = [&](const std::string& why) {
    std::fprintf(stderr, "starling-bench %s: %s\n", argv[0], why.c_str());
    return std::nullopt;
  };
  const auto unknown = [&](const std::string& name) {
    return refuse("unknown option '" + name + "'; allowed: --nodes N --kind KIND");
  };
  CliProgram program;
  program.options = {{"nodes", "N", "", true}, {"kind", "KIND", "", true}};
  Arguments arguments;
  try {
    arguments = Arguments::parse(program, {argv + 1, argv + argc});
  } catch (const UnknownOption& error) {
    return unknown(error.option);
  } catch (const ConfigError& error) {
    return refuse(error.what());
  }
  if (!arguments.words().empty()) return unknown(arguments.words()[0]);
  for (const std::string name : {"help", "version"})
    if (arguments.has(name)) return unknown("--" + name);
  Options options;
  options.kind = arguments.value("kind").value_or("");
  for (const std::string& value : arguments.values("nodes")) {
    const char* const last = value.data() + value.size();
    const auto [end, error] = std::from_chars(value.data(), last, options.nodes);
    if (error != std::errc{} || end != last || options.nodes < least || options.nodes > most)
      return refuse("--nodes = '" + value + "'; allowed: " + std::to_string(least) + " to " +
                    std::to_string(most));
  }
  return options;
}

// Prints one row of a table: `measure` prints all columns except the last one, the peak memory in
// MiB. It runs in its own process, so that its memory is measured alone. Returns whether it
// succeeded.
bool print_row(const std::string& name, const std::function<void()>& measure) {
  std::printf("| %s |", name.c_str());
  std::fflush(stdout);
  const pid_t child = ::fork();
  if (child == 0) {
    int code = 0;
    try {
      measure();
    } catch (const std::exception& error) {
      std::printf(" refused: %s |", error.what());
      code = 1;
    }
    std::fflush(stdout);
    ::_exit(code);
  }
  int status = 0;
  rusage usage{};
  if (child < 0 || ::wait4(child, &status, 0, &usage) != child) {
    std::fprintf(stderr, "starling-bench: %s\n", std::strerror(errno));
    return false;
  }
  std::printf(" %ld |\n", usage.ru_maxrss / 1024);
  return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

struct Case {
  const char* kind;
  GraphParameters parameters;
  std::string name;
};

// Prints a table with a row for each case of this kind (empty: of any kind).
int print_table(const char* subcommand, const char* header, const std::vector<Case>& cases,
                std::string_view kind, void (*measure)(const Case&)) {
  bool good = true, any = false;
  for (const Case& c : cases) {
    if (!kind.empty() && kind != c.kind) continue;
    if (!any) std::puts(header);
    any = true;
    good = print_row(c.name, [&] { measure(c); }) && good;
  }
  if (any) return good ? 0 : 1;
  std::fprintf(stderr, "starling-bench %s: --kind = '%s' is not measured\n", subcommand,
               std::string(kind).c_str());
  return 2;
}

GraphParameters sized(std::uint64_t nodes) {
  GraphParameters parameters;
  parameters.nodes = nodes;
  return parameters;
}

// Degrees are small. Random graphs have slightly more edges than needed to be connected. Graphs
// that would have 10^11 edges are missing (complete, paley, barbell).
std::vector<Case> spectrum_cases(std::uint64_t nodes) {
  const auto n = static_cast<double>(nodes);
  const auto side = static_cast<std::uint64_t>(std::sqrt(n));
  std::vector<Case> all;
  const auto add = [&](const char* kind, GraphParameters p, const std::string& note = "") {
    all.push_back({kind, p, kind + (note.empty() ? "" : " " + note)});
  };
  GraphParameters p = sized(nodes);
  for (const char* kind : {"ring", "path", "star"}) add(kind, p);
  add("tree", p);
  p = sized(side * side);
  p.rows = p.columns = side;
  const std::string square = std::to_string(side) + "x" + std::to_string(side);
  add("grid", p, square);
  add("torus", p, square);
  p = sized(nodes / 10 * 10);
  p.rows = 10;
  add("grid", p, "10x" + std::to_string(nodes / 10));
  add("hypercube", sized(std::bit_floor(nodes)));
  add("exponential", sized(nodes));
  add("margulis", sized(side * side));
  p = sized(nodes);
  p.degree = 4;
  add("regular", p, "degree 4");
  p.degree = 6;
  p.probability = 0.1;
  add("watts_strogatz", p, "degree 6 p 0.1");
  p.probability.reset();
  p.degree = 3;
  add("barabasi_albert", p, "degree 3");
  p = sized(nodes);
  p.probability = 1.5 * std::log(n) / n;
  add("erdos_renyi", p, "1.5 ln n / n");
  p = sized(nodes);
  p.radius = std::sqrt(1.5 * std::log(n) / (3.14159265358979 * n));
  add("geometric", p, "pi r^2 = 1.5 ln n / n");
  p = {};
  p.rows = nodes / 1000;
  p.columns = nodes - nodes / 1000;
  if (*p.rows * *p.columns < 100'000'000) add("complete_bipartite", p);
  return all;
}

void measure_spectrum(const Case& c) {
  const MixingMatrix matrix = make_mixing_matrix("metropolis", make_graph(c.kind, c.parameters));
  const auto start = Clock::now();
  const std::clock_t started = std::clock();
  const Spectrum found = spectrum(matrix);
  const double seconds = seconds_since(start);
  const double busy = static_cast<double>(std::clock() - started) / CLOCKS_PER_SEC;
  std::printf(" %u | %zu | %s | %.1f | %.1f | %.6e | %.1e | %.1e | %.9f | %.1e |",
              matrix.graph.nodes(), matrix.graph.edges(), found.method.c_str(), seconds, busy,
              found.gap_2, found.residual_2, found.error_2 / found.gap_2, found.lambda_n,
              found.error_n);
}

std::vector<Case> schedule_cases(std::uint64_t nodes) {
  const std::uint64_t power = std::bit_ceil(nodes);
  std::vector<Case> all;
  const auto add = [&](const char* kind, std::uint64_t n, std::uint64_t degree = 0,
                       const char* graphs = "") {
    GraphParameters p = sized(n);
    if (degree) p.degree = degree;
    p.graphs = graphs;
    all.push_back({kind, p,
                   kind + (degree ? " k=" + std::to_string(degree) : std::string()) +
                       (*graphs ? std::string(" ") + graphs : std::string())});
  };
  add("one_peer_exponential", nodes);
  add("one_peer_exponential", power);
  add("hypercube_exchange", power);
  add("base_graph", nodes, 1);
  add("base_graph", nodes - 1, 1);
  add("base_graph", nodes - 1, 4);
  add("random_matching", nodes);
  add("od_equidyn", nodes);
  add("ou_equidyn", nodes);
  add("laplacian_factors", power, 0, "hypercube");
  add("alternating", nodes, 0, "ring,torus");
  return all;
}

void measure_schedule(const Case& c) {
  const auto number = [](std::optional<std::uint64_t> value) {
    return value ? std::to_string(*value) : std::string("-");
  };
  const auto start = Clock::now();
  const auto schedule = make_schedule(c.kind, c.parameters);
  // The rate of two alternating graphs has no closed form, and is too expensive at this size.
  const bool known = std::string_view(c.kind) != "alternating";
  const ScheduleRate rate = known ? schedule_rate(*schedule) : ScheduleRate{};
  const double made = seconds_since(start);
  double slowest = 0;
  std::size_t arcs = 0;
  const std::uint64_t rounds = std::min<std::uint64_t>(50, schedule->period().value_or(5));
  for (std::uint64_t t = 0; t < rounds; ++t) {
    const auto begin = Clock::now();
    const DirectedMatrix matrix = schedule->round(t);
    slowest = std::max(slowest, seconds_since(begin));
    arcs = std::max(arcs, matrix.graph.arcs());
  }
  char contraction[16] = "-";
  if (known) std::snprintf(contraction, sizeof contraction, "%.4f", rate.per_round);
  std::printf(" %llu | %s | %s | %s | %.2f | %zu | %.3f |",
              static_cast<unsigned long long>(*c.parameters.nodes),
              number(schedule->period()).c_str(), number(rate.exact_after).c_str(), contraction,
              made, arcs, slowest);
}

}  // namespace

int bench_spectra(int argc, char** argv) {
  const auto options = parse(argc, argv, 1000, 10'000'000);
  if (!options) return 2;
  return print_table(
      argv[0],
      "| graph | nodes | edges | method | s | CPU s | gap_2 | residual | error of gap_2, relative "
      "| "
      "lambda_n | its error | peak MiB |\n"
      "|---|---:|---:|---|---:|---:|---:|---:|---:|---:|---:|---:|",
      spectrum_cases(options->nodes), options->kind, measure_spectrum);
}

int bench_schedules(int argc, char** argv) {
  const auto options = parse(argc, argv, 8, 5'000'000);
  if (!options) return 2;
  return print_table(
      argv[0],
      "| schedule | nodes | period | exact after | rate | s to make | arcs | s per round | peak "
      "MiB "
      "|\n|---|---:|---:|---:|---:|---:|---:|---:|---:|",
      schedule_cases(options->nodes), options->kind, measure_schedule);
}

}  // namespace starling::tools
