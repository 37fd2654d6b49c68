#include "tools/topology/subject.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <utility>

#include "topology/directed_matrix.h"
#include "topology/files/graph_reader.h"
#include "topology/text.h"
#include "topology/weights/rules.h"

namespace starling::tools {
namespace {

// --cols may also be spelled --columns, as the key of a configuration is.
std::string_view as_given(const Arguments& arguments, std::string_view option) {
  if (option != "cols" || !arguments.has("columns")) return option;
  if (arguments.has("cols")) throw ConfigError("--columns is the same as --cols; give one of them");
  return "columns";
}

GraphParameters graph_parameters(const Arguments& arguments) {
  constexpr std::uint64_t kMost = 1'000'000'000;  // the kinds have lower limits
  GraphParameters parameters;
  parameters.nodes = arguments.integer("nodes", 0, kMost);
  parameters.degree = arguments.integer("degree", 0, kMost);
  parameters.rows = arguments.integer("rows", 0, kMost);
  parameters.columns = arguments.integer(as_given(arguments, "cols"), 0, kMost);
  parameters.probability = arguments.real("probability", 0, 1);
  parameters.radius = arguments.real("radius", 0, 2);
  parameters.seed = arguments.integer("seed", 0, UINT64_MAX).value_or(1);
  parameters.graphs = arguments.value("graphs").value_or("");
  return parameters;
}

// "kind regular nodes 20 degree 4 seed 1": the command that makes the graph again.
std::string kind_comment(const std::string& name, std::string_view reads,
                         const Arguments& arguments) {
  std::string text = "kind " + name;
  std::string_view words = reads;
  for (std::string_view word = next_word(words); !word.empty(); word = next_word(words)) {
    const std::string standard = word == "seed" ? "1" : "";
    const std::string value = arguments.value(as_given(arguments, word)).value_or(standard);
    if (!value.empty()) text.append(" ").append(word).append(" ").append(value);
  }
  return text;
}

void print_note(const std::string& note) { std::cerr << "note: " << note << "\n"; }

// A torus or grid of a prime number of nodes has a single row, which is rarely intended.
void note_single_row(const std::string& kind, const Graph& graph) {
  if ((kind != "torus" && kind != "grid") || graph.nodes() < 5) return;
  for (NodeId i = 0; i < graph.nodes(); ++i)
    if (graph.degree(i) > 2) return;
  std::cerr << "note: this " << kind << " has a single row, so it is a "
            << (kind == "torus" ? "ring" : "path")
            << "; choose --rows and --cols, or another number of nodes\n";
}

bool make_subject(const Arguments& arguments, Subject& subject) {
  const std::string& name = subject.name;
  GraphParameters parameters = graph_parameters(arguments);
  std::string_view reads;
  if (const GraphKind* kind = find_named(graph_kinds(), name)) {
    subject.graph = EdgeListFile{make_graph(name, parameters), std::nullopt};
    note_single_row(name, subject.graph->graph);
    reads = kind->parameters;
  } else if (const DigraphKind* directed = find_digraph(name)) {
    subject.digraph = DirectedEdgeListFile{make_digraph(name, parameters), std::nullopt};
    reads = directed->parameters;
  } else if (const ScheduleKind* changing = find_schedule(name)) {
    parameters.weights = arguments.value("weights").value_or("");
    parameters.read_file = read_text;
    parameters.note = print_note;
    subject.schedule = make_schedule(name, parameters);
    reads = changing->parameters;
  } else {
    return false;
  }
  subject.comment = kind_comment(name, reads, arguments);
  return true;
}

void read_subject(const Arguments& arguments, Subject& subject) {
  const std::string& name = subject.name;
  for (const char* option :
       {"nodes", "degree", "rows", "cols", "columns", "probability", "radius", "seed", "graphs"})
    if (arguments.has(option))
      throw ConfigError("--" + std::string(option) + " needs a kind, but '" + name + "' is a file");
  const std::string text = read_text(name);
  try {
    static_cast<AnyGraphFile&>(subject) = read_any_graph(text);
  } catch (const GraphError& error) {
    throw GraphError(name + ": " + error.what());
  }
  for (const std::string& note : subject.notes) print_note(name + ": " + note);
  if (subject.schedule && arguments.has("weights"))
    throw ConfigError("--weights is not read for '" + name + "': a schedule file has its weights");
}

// "10,20,30": the samples of each node.
std::vector<double> sample_counts(const Arguments& arguments) {
  std::vector<double> counts;
  std::istringstream words(arguments.value("samples").value_or(""));
  for (std::string word; std::getline(words, word, ',');) {
    const auto count = number_in<double>(word);
    if (!count)
      throw ConfigError("--samples: '" + word + "' is not a number; write them as 10,20,30");
    counts.push_back(*count);
  }
  return counts;
}

}  // namespace

std::vector<CliOption> subject_options() {
  return {{"nodes", "N", "number of nodes"},
          {"degree", "D", "neighbors per node"},
          {"rows", "R", "rows of a grid or torus, or one side of complete_bipartite"},
          {"cols", "C", "columns, or the other side"},
          {"columns", "C", "the same as --cols"},
          {"probability", "P", "of an edge, or of moving one"},
          {"radius", "R", "distance up to which nodes are joined"},
          {"seed", "S", "of random graphs (1)"},
          {"graphs", "G,G,...", "the graphs of a schedule, as ring,torus; files are allowed"}};
}

Subject load_subject(const Arguments& arguments) {
  if (arguments.words().size() != 1)
    throw ConfigError("this command takes one kind or file; `starling graph list` shows the kinds");
  Subject subject;
  subject.name = arguments.words()[0];
  if (make_subject(arguments, subject)) return subject;
  if (!std::filesystem::is_regular_file(subject.name)) {
    std::vector<std::string_view> names = names_of(graph_kinds());
    for (const DigraphKind& kind : digraph_kinds()) names.push_back(kind.name);
    for (const ScheduleKind& kind : schedule_kinds()) names.push_back(kind.name);
    throw ConfigError("'" + subject.name + "' is neither a file nor a kind" +
                      did_you_mean(subject.name, names) +
                      "; `starling graph list` shows the kinds");
  }
  read_subject(arguments, subject);
  return subject;
}

std::string rule_of(const Arguments& arguments, const EdgeListFile& file) {
  return arguments.value("weights").value_or(file.weights ? "file" : "metropolis");
}

std::string rule_of(const Arguments& arguments, const DirectedEdgeListFile& file) {
  const char* usual = unbalanced_node(file.graph) ? "column_stochastic" : "doubly_stochastic";
  const std::string rule = arguments.value("weights").value_or(file.weights ? "file" : usual);
  return rule == "auto" ? usual : rule;
}

MixingMatrix matrix_of(const Arguments& arguments, const EdgeListFile& file,
                       const std::string& rule) {
  if (rule != "file") return make_mixing_matrix(rule, file.graph, sample_counts(arguments));
  try {
    return given_weights(file);
  } catch (const GraphError& error) {
    if (arguments.has("weights") || !connected(file.graph)) throw;
    throw GraphError(std::string(error.what()) +
                     "; if the file has tie strengths, not mixing weights: --weights metropolis");
  }
}

DirectedMatrix matrix_of(const Arguments& arguments, const DirectedEdgeListFile& file,
                         const std::string& rule) {
  if (arguments.has("samples")) throw ConfigError("--samples is not read for directed graphs");
  return rule == "file" && file.weights ? directed_matrix_from_weights(file.graph, *file.weights)
                                        : make_directed_matrix(rule, file.graph);
}

std::vector<double> listed_weights(const MixingMatrix& matrix, const std::string& rule) {
  const Graph& graph = matrix.graph;
  std::vector<double> weights;
  for (NodeId i = 0; i < graph.nodes(); ++i) {
    if (matrix.stationary[i] != matrix.stationary[0])
      throw ConfigError("weights " + rule +
                        ": w_ij != w_ji does not fit into an edge list; write " +
                        "Matrix Market (weigh --output FILE.mtx, or convert --to mtx)");
    for (std::size_t k = 0; k < graph.degree(i); ++k)
      if (i < graph.neighbors(i)[k]) weights.push_back(matrix.row(i)[k]);
  }
  return weights;
}

std::vector<double> listed_weights(const DirectedMatrix& matrix, const std::string& rule) {
  if (column_defect(matrix) > 1e-12)
    throw ConfigError("weights " + rule +
                      ": columns do not sum to one, which an edge list needs; " +
                      "write Matrix Market (weigh --output FILE.mtx, or convert --to mtx)");
  std::vector<double> weights;
  for (const Arc& arc : matrix.graph.arc_list()) {
    const auto sources = matrix.graph.sources(arc.to);
    const auto at = std::lower_bound(sources.begin(), sources.end(), arc.from) - sources.begin();
    weights.push_back(matrix.row(arc.to)[static_cast<std::size_t>(at)]);
  }
  return weights;
}

std::string read_text(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  if (file.peek() != EOF) text << file.rdbuf();
  if (!file || !text) throw ConfigError(path + ": cannot be read");
  return std::move(text).str();
}

}  // namespace starling::tools
