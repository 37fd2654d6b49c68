#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "topology/mixing_matrix.h"
#include "topology/node_names.h"
#include "topology/schedule.h"
#include "topology/spectrum.h"

namespace starling::topology {

// The largest graph that a picture shows; larger ones would be a blot and take minutes.
inline constexpr NodeId kDrawnNodesMax = 5000;
inline constexpr std::size_t kDrawnEdgesMax = 50'000;

struct Links;
struct Picture;
using Retouch = std::function<void(Picture&)>;  // changes a picture before it is written

// An SVG picture of W on its graph.
//
// layout    circle, grid or spring
// Errors    GraphError for an unknown layout (with the nearest name), for a graph that is too large
//           or disconnected, and for weights that do not average.
std::string draw(const MixingMatrix& matrix, std::string_view layout, const std::string& title,
                 const std::string& weights, NodeNames names = {}, const Retouch& retouch = {});
std::string draw(const DirectedMatrix& matrix, std::string_view layout, const std::string& title,
                 const std::string& weights, NodeNames names = {});
// The rounds of one period side by side, but at most 12.
std::string draw(const Schedule& schedule, std::string_view layout, const std::string& title,
                 const Retouch& retouch = {});

// Puts the nodes of each region together, and marks the links on which a vector of so many bytes
// takes long: in proportion, their time is nearer to that of the slowest pair than of the fastest.
void show_links(Picture& picture, const Links& links, double bytes);

// The layout that shows the structure of a kind: the grid of a grid or torus, the circle of kinds
// that are built on one.
std::string_view usual_layout(std::string_view kind);

// A position on the page; y grows downward. The scale of a layout has no meaning.
struct Point {
  double x = 0, y = 0;
};

// Node 0 at the top, the others clockwise.
std::vector<Point> circle_layout(NodeId nodes);

// Row by row, with `columns` nodes in a row.
std::vector<Point> grid_layout(NodeId nodes, NodeId columns);

// The number of columns of a grid or torus in our numbering; for other graphs, that of the most
// square table that holds all nodes.
NodeId grid_columns(const Graph& graph);

// Places the nodes so that distances on the page follow the distances d_ij in the graph. It reduces
// the stress
//
//   sum_{i<j} (|p_i - p_j| - d_ij)^2 / d_ij^2
//
// by moving one pair after another, in an order from a fixed seed: a graph always looks the same.
// The longer axis of the result is horizontal.
// Requires  a connected graph.
// Keeps     2 n^2 bytes of distances: 50 MB for 5,000 nodes.
// Cost      O(n m) for the distances and about 20 n^2 moves: seconds for 5,000 nodes.
// Source    [ZhengPawarGoodman2019].
std::vector<Point> spring_layout(const Graph& graph);

// One mixing matrix in a picture.
struct Panel {
  struct Link {
    NodeId from = 0, to = 0;
    double weight = 0;
    bool is_slow = false;
    std::string note = {};  // for its tooltip
  };
  std::vector<Link> links;
  std::vector<double> own;  // the weight that each node keeps
  bool is_directed = false;
  std::string caption = {};
};

struct Picture {
  std::string title;  // "grid", or the name of a file
  std::string description;
  std::vector<std::pair<std::string, std::string>> facts;  // name and value
  std::vector<Panel> panels;
  std::vector<Point> places;      // one per node
  bool is_grid = false;           // bend edges that would cross other nodes
  std::vector<double> mode = {};  // slowest_mode(matrix), or empty
  NodeNames names = {};
  std::vector<std::vector<NodeId>> regions = {};  // each lies on a circle, in this order
};

// A self-contained SVG file: no script, font or second file. It follows the reader's preference for
// light or dark, and every node and edge has a tooltip.
//
//   edge width   |weight|; dashed if negative; an arrow points to the node that takes the value
//   node color   the slowest mode: blue below zero, red above, pale near zero. The color changes at
//                the bottleneck of the graph
//
// The groups "edges" and "nodes" hold one element each, of the classes "edge" and "node".
std::string write_svg(const Picture& picture);

// "#rrggbb" for a value in [-1, 1].
std::string mode_color(double value);

}  // namespace starling::topology
