#include "tools/status/switch_request.h"

#include <cstdio>
#include <filesystem>
#include <map>
#include <random>

#include "consensus/execution/switch_report.h"
#include "node/config/options.h"
#include "tools/topology/subject.h"
#include "topology/files/schedule_file.h"
#include "topology/text.h"
#include "topology/weights/rules.h"

namespace starling::tools {
namespace {

using Keys = std::map<std::string, std::string>;  // below [shared], with their values in TOML

constexpr std::size_t kBytesForKeys = 1024;

Keys keys_of_run(const std::string& config) {
  Keys keys;
  for (const RawEntry& entry : parse_toml(read_text(config), config, "").entries)
    keys[entry.key] = entry.value.text;
  return keys;
}

// A kind gets the number of nodes from the run.
Subject subject_of(const std::string& graph, const Arguments& arguments, const CliProgram& options,
                   const std::string& nodes) {
  std::vector<std::string> words;
  for (const CliOption& option : options.options)
    if (const auto value = option.argument.empty() ? std::nullopt : arguments.value(option.name))
      words.insert(words.end(), {"--" + option.name, *value});
  const auto reads_nodes = [](const auto* kind) {
    return kind && kind->parameters.find("nodes") != std::string_view::npos;
  };
  if (!arguments.has("nodes") &&
      (reads_nodes(find_named(graph_kinds(), graph)) || reads_nodes(find_digraph(graph)) ||
       reads_nodes(find_schedule(graph))))
    words.insert(words.end(), {"--nodes", nodes});
  words.push_back(graph);
  return load_subject(Arguments::parse(options, words));
}

bool names_a_file(std::string_view graphs) {
  while (!graphs.empty())
    if (!find_named(graph_kinds(), next_word(graphs, ","))) return true;
  return false;
}

Keys keys_of_kind(const Subject& subject, const Arguments& arguments) {
  Keys keys{{"topology.kind", toml_quoted(subject.name)}};
  const auto add_whole = [&](const char* key, const char* option) {
    if (const auto value = arguments.integer(option, 0, UINT64_MAX))
      keys[std::string("topology.") + key] = std::to_string(*value);
  };
  for (const char* name : {"nodes", "degree", "rows", "columns", "seed"}) add_whole(name, name);
  add_whole("columns", "cols");
  for (const std::string name : {"probability", "radius"})
    if (const auto value = arguments.real(name, 0, 2)) keys["topology." + name] = shortest(*value);
  if (const auto graphs = arguments.value("graphs")) keys["topology.graphs"] = toml_quoted(*graphs);
  return keys;
}

std::string text_of_graph(const Subject& subject, const Arguments& arguments, bool with_weights) {
  if (subject.schedule) {
    const auto rounds = arguments.integer("rounds", 1, kMaxRequestBytes);
    if (!rounds && !subject.schedule->period())
      throw ConfigError(subject.name + " has no period; with a file in --graphs, set --rounds");
    return write_schedule(*subject.schedule,
                          rounds.value_or(subject.schedule->period().value_or(0)));
  }
  const auto write = [&](const auto& file) {
    return write_edge_list(file.graph, with_weights && file.weights ? &*file.weights : nullptr);
  };
  return subject.graph ? write(*subject.graph) : write(*subject.digraph);
}

std::string weights_for(const Subject& subject, const Arguments& arguments, const Keys& run) {
  if (const auto given = arguments.value("weights")) return *given;
  if (subject.digraph && subject.digraph->weights) return "file";
  if (!subject.graph) return "auto";
  if (subject.graph->weights) return "file";
  const std::string& configured = run.at("shared.topology.weights");
  return find_named(weight_rules(), configured) ? configured : "auto";
}

// The ends of the spectrum belong to one graph, and acceleration needs a static, undirected one.
void keep_mixing(Keys& keys, const Keys& run, bool is_static) {
  const auto keep = [&](const std::string& key) {
    const std::string& value = run.at("shared." + key);
    keys[key] = number_in<int>(value) ? value : toml_quoted(value);
  };
  keep("mixing.steps");
  keep("mixing.on_mismatch");
  if (is_static) keep("topology.spectrum");
  if (is_static || run.at("shared.mixing.acceleration") == "none") keep("mixing.acceleration");
}

}  // namespace

std::string switch_request(const std::string& graph, const Arguments& arguments,
                           const CliProgram& options, const std::string& config) {
  const Keys run = keys_of_run(config);
  const Subject subject = subject_of(graph, arguments, options, run.at("shared.topology.nodes"));
  if (arguments.has("rounds") && !subject.schedule)
    throw ConfigError("--rounds is only for schedules");
  const std::string weights = weights_for(subject, arguments, run);
  Keys keys;
  std::string file;
  if (subject.is_kind() && !arguments.has("rounds") &&
      !names_a_file(arguments.value("graphs").value_or(""))) {
    keys = keys_of_kind(subject, arguments);
    keys["topology.weights"] = toml_quoted(weights);
  } else {
    file = text_of_graph(subject, arguments, weights == "file" || weights == "auto");
    keys["topology.file"] = toml_quoted(std::filesystem::absolute(graph).string());
    keys["topology.weights"] = toml_quoted(subject.schedule ? "auto" : weights);
  }
  if (file.size() + kBytesForKeys > kMaxRequestBytes) {
    if (subject.is_kind() || arguments.has("rounds"))
      throw ConfigError(
          "these rounds are too long for a request; write them to a file that each "
          "host has, and switch to that");
    std::fprintf(stderr, "note: %s is too long for a request, so each host needs it at this path\n",
                 keys.at("topology.file").c_str());
    file.clear();
  }
  keep_mixing(keys, run, subject.graph.has_value());
  std::random_device device;  // two requests for one graph must differ
  std::string text =
      "# request " + std::to_string(device()) + " " + std::to_string(device()) + "\n[shared]\n";
  for (const auto& [key, value] : keys) text.append(key).append(" = ").append(value).append("\n");
  return text + file;
}

}  // namespace starling::tools
