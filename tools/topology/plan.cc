#include <algorithm>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <system_error>

#include "consensus/algorithms/registry.h"
#include "tools/plan/plan.h"
#include "tools/topology/commands.h"
#include "tools/topology/subject.h"
#include "topology/files/schedule_file.h"
#include "topology/text.h"

namespace starling::tools {
namespace {

constexpr const char* kTime = "a time, as 50us, 2ms, 0.1s";
constexpr const char* kBandwidth = "bytes per second, as 1e9, 125MB, 10Gbit";
constexpr const char* kCount = "a whole number, 1 or more, as 1e6";

std::optional<double> number_from(std::string_view text, double least) {
  const auto value = number_in<double>(text);
  return value && std::isfinite(*value) && *value >= least ? value : std::nullopt;
}

// A reader of whole numbers, which may be written 1e6.
auto whole(double least, double most) {
  return [least, most](std::string_view text) -> std::optional<std::uint64_t> {
    const auto value = number_from(text, least);
    if (!value || *value > most || *value != std::floor(*value)) return std::nullopt;
    return static_cast<std::uint64_t>(*value);
  };
}

// Reads options by functions that return nothing for a value that is not allowed.
class PlanArguments {
 public:
  explicit PlanArguments(const Arguments& arguments) : arguments_(arguments) {}

  template <class Target, class Read>
  void read(const char* name, Target& target, const char* allowed, Read how) const {
    const auto text = arguments_.value(name);
    if (!text) return;
    const auto value = how(std::string_view(*text));
    if (!value)
      throw ConfigError("--" + std::string(name) + " = '" + *text + "'; allowed: " + allowed);
    target = static_cast<Target>(*value);
  }

  template <class Target, class Read>
  void require(const char* name, Target& target, const char* allowed, Read how) const {
    if (!arguments_.has(name))
      throw ConfigError("plan needs --" + std::string(name) + "; allowed: " + allowed);
    read(name, target, allowed, how);
  }

  // One value for all pairs of nodes, or a file with one for each pair.
  void read_links(const std::string& name, NodeId nodes, std::vector<double>& values,
                  const char* allowed, std::optional<double> (*how)(std::string_view)) const {
    const std::string matrix = name + "-matrix";
    const auto path = arguments_.value(matrix);
    if (!path) {
      values.resize(1);
      return require(name.c_str(), values[0], allowed, how);
    }
    if (arguments_.has(name))
      throw ConfigError("--" + name + " and --" + matrix + " exclude each other");
    try {
      values = read_link_matrix(read_text(*path), nodes, how);
    } catch (const GraphError& error) {
      throw ConfigError(*path + ": " + error.what() + "; allowed: " + allowed);
    }
  }

  std::vector<std::string> words(const char* name) const {
    std::vector<std::string> result;
    std::istringstream stream(arguments_.value(name).value_or(""));
    for (std::string word; std::getline(stream, word, ',');)
      if (!word.empty()) result.push_back(word);
    return result;
  }

 private:
  const Arguments& arguments_;
};

PlanQuestion question_of(const Arguments& given) {
  const PlanArguments arguments(given);
  PlanQuestion q;
  arguments.require("nodes", q.nodes, "a whole number, 2 .. 10000", whole(2, 1e4));
  arguments.require("parameters", q.parameters, kCount, whole(1, 1e15));
  arguments.require("kappa", q.kappa, "a number, 1 or more",
                    [](std::string_view text) { return number_from(text, 1); });
  arguments.require("compute-time", q.compute_s, kTime, parse_seconds);
  q.links.nodes = q.nodes;
  arguments.read_links("latency", q.nodes, q.links.latency_s, kTime, parse_seconds);
  arguments.read_links("bandwidth", q.nodes, q.links.bandwidth, kBandwidth, parse_bytes_per_second);
  arguments.read("accuracy", q.accuracy, "a number between 0 and 1, as 1e-6",
                 [](std::string_view text) {
                   const auto value = number_from(text, 1e-300);
                   return value && *value < 1 ? value : std::nullopt;
                 });
  arguments.read("steps", q.steps, kCount, whole(1, 1e15));
  arguments.read("chunk", q.chunk_bytes, kCount, whole(1, 1e9));
  arguments.read("link-window", q.link_window, kCount, whole(1, 1e12));
  arguments.read("seed", q.seed, "a whole number, 0 or more", whole(0, 9e15));
  arguments.read("precision", q.precision, "float32 float64",
                 [](std::string_view text) -> std::optional<Precision> {
                   if (text == "float32") return Precision::float32;
                   return text == "float64" ? std::optional(Precision::float64) : std::nullopt;
                 });
  Machines& machines = q.machines;
  arguments.read("processes-per-machine", machines.processes, kCount, whole(1, 1e6));
  arguments.read("cores", machines.cores, kCount, whole(1, 1e6));
  arguments.read("duplex", machines.full_duplex, "full half",
                 [](std::string_view text) -> std::optional<bool> {
                   return text == "full" || text == "half" ? std::optional(text == "full")
                                                           : std::nullopt;
                 });
  arguments.read("gossip-time", machines.gossip_s, kTime, parse_seconds);
  arguments.read("message-time", machines.message_s, kTime, parse_seconds);
  arguments.read("byte-time", machines.byte_s, kTime, parse_seconds);
  arguments.read("step-time", q.step_s, kTime, parse_seconds);
  q.topologies = arguments.words("topologies");
  q.weights = arguments.words("weights");
  q.algorithms = arguments.words("algorithms");
  std::vector<std::string_view> known{"auto"};
  for (const AlgorithmEntry& algorithm : all_algorithms())
    if (algorithm.modes) known.push_back(algorithm.name);
  for (const std::string& name : q.algorithms)
    if (std::find(known.begin(), known.end(), name) == known.end())
      throw ConfigError("--algorithms: '" + name + "'" + is_unknown(name, known));
  return q;
}

void write_file(const std::filesystem::path& path, const std::string& text) {
  std::ofstream file(path, std::ios::binary);
  file << text << std::flush;
  if (!file) throw RunError(path.string() + ": cannot be written");
}

void write_winner(const std::filesystem::path& folder, const PlanQuestion& question,
                  const Prediction& winner) {
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  const PlanGraph& graph = *winner.choice.graph;
  const std::string comment = "plan " + graph.name;
  write_file(folder / "topology.edges",
             graph.schedule ? write_schedule(*graph.schedule, graph.rounds.size(), comment)
                            : write_edge_list(graph.graph, nullptr, comment));
  write_file(folder / "config.toml", plan_config(question, winner, "topology.edges"));
  std::cerr << "written: " << (folder / "topology.edges").string() << ", "
            << (folder / "config.toml").string() << "\n";
}

}  // namespace

std::vector<CliOption> plan_options() {
  return {{"nodes", "N", "number of nodes"},
          {"parameters", "D", "values in the model"},
          {"bandwidth", "B", "of a node's network card, as 10Gbit, 1.25GB or 1e9 bytes per second"},
          {"latency", "T", "one way, as 50us, 2ms"},
          {"compute-time", "T", "of one gradient, as 5ms"},
          {"kappa", "K", "condition number L / mu of the objective"},
          {"accuracy", "E", "distance to the optimum, relative to the start (1e-6)"},
          {"steps", "S", "plan a run of S steps instead of a run to that accuracy"},
          {"precision", "TYPE", "float32 or float64 (float64)"},
          {"bandwidth-matrix", "FILE", "n x n bandwidths, from row to column"},
          {"latency-matrix", "FILE", "n x n latencies"},
          {"topologies", "LIST", "only these, KIND or KIND:DEGREE, as ring,regular:4"},
          {"weights", "LIST", "only these weight rules"},
          {"algorithms", "LIST", "only these algorithms; auto: the automatic choice"},
          {"seed", "S", "of random graphs (1)"},
          {"processes-per-machine", "N", "nodes that share a machine (1)"},
          {"cores", "N", "of a machine (2)"},
          {"duplex", "MODE", "full or half (full)"},
          {"gossip-time", "T", "a node's own work per gossip step (10us)"},
          {"message-time", "T", "its work per message (5us)"},
          {"byte-time", "T", "its work per byte of a message (0.4ns)"},
          {"step-time", "T", "its work per step (30us)"},
          {"chunk", "BYTES", "shared.chunk (262144)"},
          {"link-window", "BYTES", "local.link_window (134217728)"},
          {"output", "DIR", "write the winner's topology.edges and config.toml there"},
          {"out", "DIR", "the same as --output"},
          {"json", "", "one JSON object"}};
}

int plan(const Arguments& arguments) {
  const PlanQuestion question = question_of(arguments);
  const PlanRanking ranking = rank_plans(question);
  if (ranking.best_first.empty())
    throw ConfigError("none of the " + std::to_string(ranking.without_convergence) +
                      " combinations converges; allow others with --topologies, --weights, "
                      "--algorithms");
  if (arguments.has("json"))
    std::cout << plan_json(question, ranking).dump(2) << "\n";
  else
    std::cout << plan_table(ranking) << sums_text(question, ranking);
  if (const auto folder = output_of(arguments))
    write_winner(*folder, question, ranking.best_first[0]);
  return 0;
}

}  // namespace starling::tools
