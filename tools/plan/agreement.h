#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "tools/plan/plan.h"

namespace starling::tools {

// A graph with its time to agree: that of one mix of one vector, with the default settings.
struct Agreement {
  PlanGraph graph;
  std::optional<MixingMatrix> weights;  // a schedule has its own
  int steps = 1;
  double seconds = 0;
  bool needs_its_weights = false;  // with weights = "auto", a mix would take more steps
};

// What `plan --links` finds: a graph that is designed for the links, beside the standard graphs.
struct GraphChoice {
  std::vector<Agreement> best_first;       // not empty; all are allowed by the question
  double sturdy_s = 0, fastest_s = 0;      // the best that survives a death, and the best of all
  std::vector<std::string> left_out = {};  // "NAME: OBJECTION", for each different objection
};

// Why the user's run cannot take a graph; empty if it can.
using Objection = std::function<std::string(const Agreement&)>;

// Errors  GraphError if the links do not connect all nodes, if the run takes no graph, and as
//         plan_graphs().
GraphChoice choose_graph(const PlanQuestion& question, const Objection& objection);

// Lines about the regions, the shared lines and the missing nodes.
std::string network_text(const PlanQuestion& question);
// A sentence about the deaths that would split the graph.
std::string cuts_text(const PlanQuestion& question, const Graph& graph);
std::string choice_text(const PlanQuestion& question, const GraphChoice& choice);
nlohmann::ordered_json choice_json(const PlanQuestion& question, const GraphChoice& choice);
// The file has weights only if it needs them: those of a rule also fit after a death. A node
// that is not in the table gets two links, for its return.
std::string graph_file_of(const PlanQuestion& question, const Agreement& winner);
std::string picture_of(const PlanQuestion& question, const Agreement& winner);  // SVG

}  // namespace starling::tools
