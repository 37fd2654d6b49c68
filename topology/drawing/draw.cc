// What the picture of a graph, a directed graph or a schedule shows.
#include "topology/drawing/draw.h"

#include <algorithm>
#include <array>

#include "topology/directed_matrix.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

constexpr std::uint64_t kDrawnRoundsMax = 12, kDrawnRandomRounds = 6;

// 12345 -> "12,345".
std::string grouped(std::size_t value) {
  std::string text = std::to_string(value);
  for (auto at = static_cast<std::ptrdiff_t>(text.size()) - 3; at > 0; at -= 3)
    text.insert(static_cast<std::size_t>(at), ",");
  return text;
}

void require_drawable(std::string_view layout, NodeId nodes, std::size_t edges) {
  constexpr std::array<std::string_view, 3> kLayouts = {"circle", "grid", "spring"};
  if (std::ranges::find(kLayouts, layout) == kLayouts.end())
    throw GraphError("layout = " + std::string(layout) + is_unknown(layout, kLayouts));
  if (nodes > kDrawnNodesMax || edges > kDrawnEdgesMax)
    throw GraphError(std::to_string(nodes) + " nodes and " + std::to_string(edges) +
                     " edges are too many for a picture; allowed: up to " +
                     std::to_string(kDrawnNodesMax) + " nodes and " +
                     std::to_string(kDrawnEdgesMax) + " edges");
}

Picture picture_on(const Graph& graph, std::string_view layout, const std::string& title) {
  Picture picture{title, {}, {{"nodes", grouped(graph.nodes())}}, {}, {}, layout == "grid"};
  if (layout == "spring") require_connected(graph);
  picture.places = layout == "circle"   ? circle_layout(graph.nodes())
                   : layout == "spring" ? spring_layout(graph)
                                        : grid_layout(graph.nodes(), grid_columns(graph));
  return picture;
}

// The weight of an edge is the mean of both directions.
Panel panel_of(const MixingMatrix& matrix) {
  const Graph& graph = matrix.graph;
  Panel panel{{}, matrix.diagonal};
  std::vector<std::size_t> met(graph.nodes(), 0);
  for (NodeId u = 0; u < graph.nodes(); ++u)
    for (std::size_t k = 0; k < graph.degree(u); ++k)
      if (const NodeId v = graph.neighbors(u)[k]; u < v)
        panel.links.push_back({u, v, (matrix.row(u)[k] + matrix.row(v)[met[v]++]) / 2});
  return panel;
}

Panel panel_of(const DirectedMatrix& matrix, bool is_directed) {
  Panel panel{{}, matrix.diagonal, is_directed};
  for (NodeId to = 0; to < matrix.graph.nodes(); ++to)
    for (std::size_t k = 0; k < matrix.row(to).size(); ++k)
      if (const NodeId from = matrix.graph.sources(to)[k]; is_directed || from < to)
        panel.links.push_back({from, to, matrix.row(to)[k]});
  return panel;
}

}  // namespace

std::string draw(const MixingMatrix& matrix, std::string_view layout, const std::string& title,
                 const std::string& weights, NodeNames names, const Retouch& retouch) {
  const Graph& graph = matrix.graph;
  require_drawable(layout, graph.nodes(), graph.edges());
  const Spectrum found = spectrum(matrix);
  Picture picture = picture_on(graph, layout, title);
  picture.description = std::to_string(graph.nodes()) + " nodes, " + std::to_string(graph.edges()) +
                        " edges, weights " + weights +
                        ". Edge width: weight; node color: the eigenvector of lambda_2.";
  picture.facts.insert(picture.facts.end(),
                       {{"edges", grouped(graph.edges())},
                        {"weights", weights},
                        {"\xCE\xBB\xE2\x82\x82", with_digits(found.lambda_2(), 6)},
                        {"\xCE\xBB\xE2\x82\x99", with_digits(found.lambda_n, 6)},
                        {"gap", with_digits(found.gap(), 4)}});
  picture.panels = {panel_of(matrix)};
  picture.mode = graph.nodes() > 1 ? slowest_mode(matrix) : std::vector<double>{0};
  picture.names = names;
  if (retouch) retouch(picture);
  return write_svg(picture);
}

std::string draw(const DirectedMatrix& matrix, std::string_view layout, const std::string& title,
                 const std::string& weights, NodeNames names) {
  require_drawable(layout, matrix.graph.nodes(), matrix.graph.arcs());
  const DirectedSpectrum found = directed_spectrum(matrix);
  Picture picture = picture_on(matrix.graph.links(), layout, title);
  picture.description = "One-way links. An arrow points to the node that takes the value.";
  picture.facts.insert(picture.facts.end(), {{"arcs", grouped(matrix.graph.arcs())},
                                             {"weights", weights},
                                             {"gap", with_digits(found.gap, 4)}});
  picture.panels = {panel_of(matrix, true)};
  picture.names = names;
  return write_svg(picture);
}

std::string draw(const Schedule& schedule, std::string_view layout, const std::string& title,
                 const Retouch& retouch) {
  const auto period = schedule.period();
  const std::uint64_t shown = std::min(period.value_or(kDrawnRandomRounds), kDrawnRoundsMax);
  std::vector<Panel> panels;
  std::size_t links = 0;
  for (std::uint64_t t = 0; t < shown; ++t) {
    require_drawable(layout, schedule.nodes(), links);
    panels.push_back(panel_of(schedule.round(t), !schedule.symmetric()));
    panels.back().caption = "round " + std::to_string(t);
    links += panels.back().links.size();
  }
  require_drawable(layout, schedule.nodes(), links);
  Picture picture = picture_on(schedule.links(), layout, title);
  picture.description = period == 1
                            ? "A graph that is the same in every round."
                            : "The first " + std::to_string(shown) + " rounds of a schedule.";
  picture.facts.emplace_back("period", period ? grouped(*period) : "none");
  if (shown != period) picture.facts.emplace_back("rounds shown", grouped(shown));
  picture.panels = std::move(panels);
  if (retouch) retouch(picture);
  return write_svg(picture);
}

}  // namespace starling::topology
