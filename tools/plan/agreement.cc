#include "tools/plan/agreement.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "tools/plan/wording.h"
#include "topology/design.h"
#include "topology/drawing/draw.h"
#include "topology/files/schedule_file.h"
#include "topology/link_table.h"
#include "topology/weights/rules.h"

namespace starling::tools {
namespace {

Agreement timed(const PlanQuestion& question, PlanGraph graph,
                std::optional<MixingMatrix> weights) {
  const auto steps = weights
                         ? static_cast<int>(chebyshev_steps(spectrum(*weights), kAutoContraction))
                         : static_cast<int>(graph.rounds.size());
  const double seconds = mix_time(question, graph, steps, 1).period;
  return {std::move(graph), std::move(weights), steps, seconds};
}

std::vector<NodeId> ids_of(const PlanQuestion& question, std::vector<NodeId> ranks) {
  for (NodeId& node : ranks) node = question.ids[node];
  return ranks;
}

std::vector<NodeId> missing_ids(const PlanQuestion& question) {
  std::vector<NodeId> missing;
  for (NodeId id = 0; id < question.all_ids; ++id)
    if (!std::ranges::binary_search(question.ids, id)) missing.push_back(id);
  return missing;
}

std::vector<std::vector<NodeId>> regions_by_id(const PlanQuestion& question) {
  auto regions = regions_of(question.links);
  for (auto& region : regions) region = ids_of(question, region);
  return regions;
}

std::string about_deaths(const PlanQuestion& question, const GraphChoice& choice) {
  const Graph& graph = choice.best_first[0].graph.graph;
  const std::vector<NodeId> cuts = cut_nodes(graph);
  const std::string text = cuts_text(question, graph) + " ";
  const std::string cost = times(choice.sturdy_s / choice.fastest_s);
  if (!cuts.empty() && cuts != cut_nodes(usable_links(question.links)))
    return text + "With --survive 1, it would take " + cost + " times as long.\n";
  return text +
         (cuts.empty()
              ? ""
              : "So does every graph on these links. It stays connected if another node dies. ") +
         (cost == "1.0" ? "This makes it no slower.\n"
                        : "For this, it takes " + cost + " times as long as with --survive 0.\n");
}

// The standard graphs and the designed ones, the fastest first.
std::vector<Agreement> all_graphs(const PlanQuestion& question) {
  const DesignProblem problem{question.links, question.machines, gossip_load(question, 1),
                              kAutoContraction, question.seed};
  std::vector<Agreement> all, placed;  // of equal times, the standard one comes first
  std::vector<Graph> starts;
  for (PlanGraph& graph : plan_graphs(question)) {
    if (graph.schedule && graph.schedule->symmetric())
      placed.push_back(
          timed(question,
                named_graph("designed_schedule", design_schedule(problem, *graph.schedule)), {}));
    std::optional<MixingMatrix> weights;
    if (!graph.schedule) weights = make_mixing_matrix("auto", starts.emplace_back(graph.graph));
    all.push_back(timed(question, std::move(graph), std::move(weights)));
  }
  const Designs designs = design_graphs(problem, starts);
  for (const MixingMatrix* matrix : {&designs.sturdy, &designs.fastest}) {
    const PlanGraph graph = named_graph("designed", matrix->graph);
    all.push_back(timed(question, graph, make_mixing_matrix("auto", graph.graph)));
    all.push_back(timed(question, graph, *matrix));
    all.back().needs_its_weights = true;
  }
  std::ranges::move(placed, std::back_inserter(all));
  std::ranges::stable_sort(all, {}, &Agreement::seconds);
  return all;
}

}  // namespace

GraphChoice choose_graph(const PlanQuestion& question, const Objection& objection) {
  const Graph usable = usable_links(question.links);
  const std::vector<NodeId> parts = components(usable);
  if (const auto apart = std::ranges::find(parts, 1); apart != parts.end())
    throw GraphError("no graph exists: no chain of links connects node " +
                     std::to_string(question.ids[0]) + " to node " +
                     std::to_string(question.ids[static_cast<std::size_t>(apart - parts.begin())]) +
                     "; if a host is gone, delete its rows");
  GraphChoice choice{{}, HUGE_VAL, HUGE_VAL};
  const std::vector<NodeId> unavoidable = cut_nodes(usable);
  std::set<std::string> objections, names;
  for (Agreement& one : all_graphs(question)) {
    const bool needs_all_nodes = one.graph.schedule || one.needs_its_weights;
    if (!std::isfinite(one.seconds) || (needs_all_nodes && question.all_ids > question.nodes) ||
        (names.contains(one.graph.name) && choice.sturdy_s < HUGE_VAL))
      continue;
    if (const std::string why = objection(one); !why.empty()) {
      if (objections.insert(why).second && choice.best_first.empty())
        choice.left_out.push_back(one.graph.name + ": " + why);
      continue;
    }
    const bool is_sturdy =
        !needs_all_links(one.graph.schedule.get()) && cut_nodes(one.graph.graph) == unavoidable;
    choice.fastest_s = std::min(choice.fastest_s, one.seconds);
    if (is_sturdy) choice.sturdy_s = std::min(choice.sturdy_s, one.seconds);
    if ((is_sturdy || !question.survives_a_death) && names.insert(one.graph.name).second)
      choice.best_first.push_back(std::move(one));
  }
  if (choice.best_first.empty())
    throw GraphError("the run takes no graph; " + choice.left_out.at(0));
  return choice;
}

std::string network_text(const PlanQuestion& question) {
  std::string text;
  if (const auto regions = regions_by_id(question); regions.size() > 1)
    for (const std::vector<NodeId>& region : regions) text += "region: " + listed(region) + "\n";
  for (const Line& line : question.links.lines)
    if (line.members.count() > 1)
      text += "shared line: " + listed(ids_of(question, members_of(line.members))) + ", " +
              describe_line(line) + "\n";
  if (const auto missing = missing_ids(question); !missing.empty())
    text +=
        "planned without these nodes, which are removed or not in the table: " + listed(missing) +
        "\n";
  return text;
}

std::string cuts_text(const PlanQuestion& question, const Graph& graph) {
  const std::vector<NodeId> cuts = cut_nodes(graph);
  if (cuts.empty()) return "It stays connected if any one node dies.";
  return "It falls apart if one of these nodes dies: " + listed(ids_of(question, cuts)) + ".";
}

std::string choice_text(const PlanQuestion& question, const GraphChoice& choice) {
  std::vector<std::vector<std::string>> rows{
      {"#", "topology", "degree", "links", "gossip steps", "time to agree", "ratio"}};
  const Agreement& best = choice.best_first[0];
  for (const Agreement& one : choice.best_first)
    rows.push_back({std::to_string(rows.size()), one.graph.name,
                    std::to_string(one.graph.degree_max), std::to_string(one.graph.graph.edges()),
                    std::to_string(one.steps), duration(one.seconds),
                    times(one.seconds / best.seconds)});
  std::string text = table_text(rows, {1}) + "\n" + network_text(question);
  for (const std::string& one : choice.left_out)  // the JSON has the whole reason
    text += "Faster, but your configuration refuses it: " +
            one.substr(0, one.find(": ", one.find(": ") + 1)) + "\n";
  return text + "The choice is " + best.graph.name +
         (best.weights ? ": with Chebyshev steps, it" : ": it") + " shrinks the disagreement on " +
         amount(static_cast<double>(question.parameters * question.value_bytes())) + " to 5 % in " +
         duration(best.seconds) + ".\n" + about_deaths(question, choice) +
         (best.needs_its_weights
              ? "Its file has weights; a new run needs shared.topology.weights = \"file\".\n"
              : "");
}

nlohmann::ordered_json choice_json(const PlanQuestion& question, const GraphChoice& choice) {
  nlohmann::ordered_json report{
      {"regions", regions_by_id(question)},
      {"missing_nodes", missing_ids(question)},
      {"cut_nodes", ids_of(question, cut_nodes(choice.best_first[0].graph.graph))},
      {"left_out", choice.left_out},
      {"seconds_survive_1", choice.sturdy_s},
      {"seconds_survive_0", choice.fastest_s}};
  for (const Agreement& one : choice.best_first)
    report["graphs"].push_back({{"topology", one.graph.name},
                                {"is_schedule", !one.weights},
                                {"weights", one.needs_its_weights ? "file" : "auto"},
                                {"degree_max", one.graph.degree_max},
                                {"links", one.graph.graph.edges()},
                                {"mixing_steps", one.steps},
                                {"seconds", one.seconds}});
  return report;
}

std::string graph_file_of(const PlanQuestion& question, const Agreement& winner) {
  const PlanGraph& graph = winner.graph;
  const std::string comment = "plan " + graph.name;
  if (graph.schedule) return write_schedule(*graph.schedule, graph.rounds.size(), comment);
  if (question.all_ids > question.nodes) {
    std::vector<Edge> edges;
    for (const auto [u, v] : graph.graph.edge_list())
      edges.push_back({question.ids[u], question.ids[v]});
    for (std::size_t next = 0; const NodeId id : missing_ids(question))
      for (int k = 0; k < 2; ++k) edges.push_back({id, question.ids[next++ % question.nodes]});
    return write_edge_list(Graph::from_edges(question.all_ids, std::move(edges)), nullptr, comment);
  }
  if (!winner.needs_its_weights) return write_edge_list(graph.graph, nullptr, comment);
  std::vector<double> weights;
  for (NodeId i = 0; i < graph.graph.nodes(); ++i)
    for (std::size_t k = 0; k < graph.graph.degree(i); ++k)
      if (i < graph.graph.neighbors(i)[k]) weights.push_back(winner.weights->row(i)[k]);
  return write_edge_list(graph.graph, &weights, comment);
}

std::string picture_of(const PlanQuestion& question, const Agreement& winner) {
  std::vector<std::string> names;
  for (const NodeId id : question.ids) names.push_back(std::to_string(id));
  const Retouch retouch = [&](Picture& picture) {
    if (question.all_ids > question.nodes) picture.names = names;
    show_links(picture, question.links, gossip_load(question, 1).bytes);
    if (winner.seconds > 0) picture.title += ": the nodes agree in " + duration(winner.seconds);
  };
  return winner.weights ? draw(*winner.weights, "circle", winner.graph.name,
                               winner.needs_its_weights ? "file" : "auto", {}, retouch)
                        : draw(*winner.graph.schedule, "circle", winner.graph.name, retouch);
}

}  // namespace starling::tools
