#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <utility>

#include "topology/drawing/draw.h"
#include "topology/spectrum.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

constexpr double kWidth = 960, kMargin = 56, kHead = 96, kFoot = 92;
constexpr double kField = kWidth - 2 * kMargin;  // the width of the graph itself
constexpr double kThinnest = 0.5;                // px
constexpr const char* kSlowStyle = " style=\"stroke: #d98200; stroke-opacity: .85\"";
constexpr NodeId kNumbered = 100;  // larger graphs have no node numbers

constexpr const char* kStyle = R"(
  .paper { fill: #fcfbf8 }
  text { font-family: system-ui, -apple-system, "Segoe UI", "Helvetica Neue", Arial, sans-serif;
         fill: #23272e }
  .title { font-size: 26px; font-weight: 600; letter-spacing: -.3px }
  .fact { font-size: 15px; fill: #5c6470 }
  .value { fill: #23272e; font-weight: 600 }
  .small { font-size: 13px; fill: #5c6470 }
  .edge { fill: none; stroke: #6d7683; stroke-linecap: round; stroke-opacity: .62 }
  .negative { stroke: #b3367a; stroke-linecap: butt }
  .node { stroke: #fcfbf8 }
  .number { font-weight: 600; text-anchor: middle; pointer-events: none }
  .on-pale { fill: #23272e }
  .on-strong { fill: #ffffff }
  .frame { fill: none; stroke: #23272e; stroke-opacity: .16 }
  @media (prefers-color-scheme: dark) {
    .paper { fill: #15181d }
    text, .value { fill: #eceae4 }
    .fact, .small { fill: #9aa3af }
    .edge { stroke: #97a1af; stroke-opacity: .55 }
    .negative { stroke: #ec7db7 }
    .node { stroke: #15181d }
    .on-pale { fill: #23272e }
    .on-strong { fill: #ffffff }
    .frame { stroke: #eceae4 }
  }
)";

std::string fixed(double value, int digits = 1) {
  std::array<char, 40> buffer;  // to_chars ignores the locale
  const auto end =
      std::to_chars(buffer.begin(), buffer.end(), value, std::chars_format::fixed, digits).ptr;
  std::string text(buffer.begin(), end);
  if (digits > 0) text.erase(std::min(text.find_last_not_of('0') + 1, text.size()));
  if (text.back() == '.') text.pop_back();
  return text == "-0" ? "0" : text;
}

// The scaled places of the nodes in the first panel.
struct Page {
  std::vector<Point> places;
  double height = 0;  // of a panel
  double radius = 0;  // of a node

  double arrowhead() const { return 3 + 0.7 * radius; }
};

double nearest_distance(const std::vector<Point>& places) {
  double least = std::numeric_limits<double>::infinity();
  std::vector<std::size_t> order(places.size());
  for (std::size_t k = 0; k < order.size(); ++k) order[k] = k;
  std::sort(order.begin(), order.end(),
            [&](std::size_t a, std::size_t b) { return places[a].x < places[b].x; });
  for (std::size_t a = 0; a < order.size(); ++a)
    for (std::size_t b = a + 1; b < order.size(); ++b) {
      const Point &p = places[order[a]], &q = places[order[b]];
      if (q.x - p.x >= least) break;
      least = std::min(least, std::hypot(p.x - q.x, p.y - q.y));
    }
  return least;
}

Page fit(const Picture& picture, double field) {
  Page page;
  page.places = picture.places;
  Point low = page.places[0], high = low;
  for (const Point& p : page.places) {
    low = {std::min(low.x, p.x), std::min(low.y, p.y)};
    high = {std::max(high.x, p.x), std::max(high.y, p.y)};
  }
  const double across = high.x - low.x, down = high.y - low.y;
  const bool has_text = !picture.names.empty() || picture.panels.size() > 1;
  const double pad = picture.is_grid || has_text || !picture.regions.empty()
                         ? 48
                         : 18;  // for nodes, names and bent edges
  const double room = field - 2 * pad;
  const double scale = std::max(across, down) > 0 ? room / std::max(across, down) : 1;
  const double inner = std::max(down * scale, field / 3) + 2 * pad;
  page.height = inner;
  const Point middle{kMargin + field / 2, kHead + inner / 2};
  for (Point& p : page.places)
    p = {middle.x + (p.x - (low.x + high.x) / 2) * scale,
         middle.y + (p.y - (low.y + high.y) / 2) * scale};
  const double typical = room / std::sqrt(static_cast<double>(page.places.size()));
  const double apart = page.places.size() > 1 ? nearest_distance(page.places) : room;
  // The spring layout may put two nodes very close together; then the typical distance counts.
  page.radius = std::clamp(std::max(0.36 * apart, 0.15 * typical), 1.8, 17.0);
  return page;
}

struct Pen {
  double thickest = 4, least = 0, largest = 0;  // the width, and the sizes of the weights
  double width(double weight) const {
    return std::max(kThinnest, thickest * std::abs(weight) / std::max(largest, 1e-300));
  }
};

// The control point of the least bend with which an edge passes no other node, or else the fewest.
Point way_around(const Page& page, const Edge& edge) {
  constexpr int kSamples = 64, kMostBend = 8;
  const Point &a = page.places[edge.u], &b = page.places[edge.v];
  Point best;
  std::size_t fewest = SIZE_MAX;
  for (int k = 0; k <= 2 * kMostBend && fewest > 0; ++k) {
    const double bend = 0.06 * (k % 2 == 1 ? (k + 1) / 2 : -k / 2);
    const Point middle{(a.x + b.x) / 2 - bend * (b.y - a.y), (a.y + b.y) / 2 + bend * (b.x - a.x)};
    std::size_t touched = 0;
    for (int sample = 1; sample < kSamples; ++sample) {
      const double t = 1.0 * sample / kSamples, s = 1 - t;
      const Point at{s * s * a.x + 2 * s * t * middle.x + t * t * b.x,
                     s * s * a.y + 2 * s * t * middle.y + t * t * b.y};
      for (const Point& node : page.places) {
        const double x = node.x - at.x, y = node.y - at.y;
        touched += &node != &a && &node != &b && x * x + y * y < 2 * page.radius * page.radius;
      }
    }
    if (touched < fewest) fewest = touched, best = middle;
  }
  return best;
}

// Edges that span several rows or columns of a grid are bent: a straight line would cross nodes.
std::string path(const Picture& picture, const Page& page, const Edge& edge) {
  constexpr std::size_t kMostAvoidedNodes = 64;
  const Point &a = page.places[edge.u], &b = page.places[edge.v];
  const Point &from = picture.places[edge.u], &to = picture.places[edge.v];
  std::string text = "M" + fixed(a.x) + " " + fixed(a.y);
  const bool along = from.y == to.y && std::abs(from.x - to.x) > 1;
  const bool across = from.x == to.x && std::abs(from.y - to.y) > 1;
  if (picture.is_grid && (along || across)) {
    const double length = std::hypot(a.x - b.x, a.y - b.y);
    const double bend = std::min(0.16 * length, 64.0);
    const Point middle{(a.x + b.x) / 2 - (across ? bend : 0), (a.y + b.y) / 2 - (along ? bend : 0)};
    text += "Q" + fixed(middle.x) + " " + fixed(middle.y) + " ";
  } else if (!picture.regions.empty() && page.places.size() <= kMostAvoidedNodes) {
    const Point middle = way_around(page, edge);
    text += "Q" + fixed(middle.x) + " " + fixed(middle.y) + " ";
  } else {
    text += "L";
  }
  return text + fixed(b.x) + " " + fixed(b.y);
}

// An arrow ends at the rim of its node. It bends to its right, so that it hides no opposite one.
std::string arrow(const Page& page, const Panel::Link& link) {
  constexpr double kBend = 0.08;
  const Point &a = page.places[link.from], &b = page.places[link.to];
  const Point middle{(a.x + b.x) / 2 - kBend * (b.y - a.y), (a.y + b.y) / 2 + kBend * (b.x - a.x)};
  const double length = std::hypot(b.x - middle.x, b.y - middle.y);
  const double back = std::min(1.0, (page.radius + page.arrowhead()) / length);
  return "M" + fixed(a.x) + " " + fixed(a.y) + "Q" + fixed(middle.x) + " " + fixed(middle.y) + " " +
         fixed(b.x + back * (middle.x - b.x)) + " " + fixed(b.y + back * (middle.y - b.y));
}

std::string arrowhead(const Page& page) {
  const std::string size = fixed(page.arrowhead());
  return "<defs><marker id=\"arrow\" viewBox=\"0 -1 2 2\" markerUnits=\"userSpaceOnUse\" "
         "markerWidth=\"" +
         size + "\" markerHeight=\"" + size +
         "\" orient=\"auto\"><path d=\"M0 -1L2 0L0 1Z\" fill=\"#7d8795\"/></marker></defs>\n";
}

std::string name_in(const Picture& picture, NodeId i) {
  return picture.names.empty() ? std::to_string(i) : xml_text(picture.names[i]);
}

void draw_edges(const Picture& picture, const Panel& panel, const Page& page, const Pen& pen,
                std::string& text) {
  text += "<g class=\"edges\">\n";
  for (const Panel::Link& link : panel.links) {
    const double w = link.weight, width = pen.width(w);
    text += w < 0 ? "<path class=\"edge negative\"" : "<path class=\"edge\"";
    text += " d=\"" +
            (panel.is_directed ? arrow(page, link) : path(picture, page, {link.from, link.to})) +
            "\" stroke-width=\"" + fixed(width, 2) + "\"";
    if (w < 0)
      text += " stroke-dasharray=\"" + fixed(2 * width + 2) + " " + fixed(width + 2) + "\"";
    if (link.is_slow) text += kSlowStyle;
    if (panel.is_directed) text += " marker-end=\"url(#arrow)\"";
    text += "><title>" + name_in(picture, link.from) + (panel.is_directed ? " to " : " - ") +
            name_in(picture, link.to) + ": weight ";
    append_shortest(text, w);
    text += (link.note.empty() ? "" : ", " + link.note) + "</title></path>\n";
  }
  text += "</g>\n";
}

// A pale area behind the nodes of each region: their polygon, with a wide and round rim.
void draw_regions(const Picture& picture, const Page& page, std::string& text) {
  for (const std::vector<NodeId>& region : picture.regions) {
    text +=
        "<path class=\"region\" fill=\"#7d8795\" stroke=\"#7d8795\" opacity=\".16\" "
        "stroke-linejoin=\"round\" stroke-linecap=\"round\" stroke-width=\"" +
        fixed(4.4 * page.radius) + "\" d=\"M";
    for (const NodeId i : region)
      text += fixed(page.places[i].x) + " " + fixed(page.places[i].y) + " ";
    text += "Z\"><title>a region: short delays connect these nodes</title></path>\n";
  }
}

void draw_nodes(const Picture& picture, const Panel& panel, const Page& page, std::string& text) {
  const auto nodes = static_cast<NodeId>(page.places.size());
  double largest = 0;
  for (const double z : picture.mode) largest = std::max(largest, std::abs(z));
  const auto share = [&](NodeId i) { return largest > 0 ? picture.mode[i] / largest : 0; };
  std::vector<std::size_t> degree(nodes);
  for (const Panel::Link& link : panel.links) ++degree[link.from], ++degree[link.to];
  const std::string radius = fixed(page.radius, 2);
  const std::string rim = fixed(std::clamp(page.radius / 6, 0.4, 2.0), 2);
  text += "<g class=\"nodes\" stroke-width=\"" + rim + "\">\n";
  for (NodeId i = 0; i < nodes; ++i)
    text += "<circle class=\"node\" cx=\"" + fixed(page.places[i].x) + "\" cy=\"" +
            fixed(page.places[i].y) + "\" r=\"" + radius + "\" fill=\"" + mode_color(share(i)) +
            "\"><title>node " + name_in(picture, i) + ": " +
            (picture.mode.empty() ? "" : "mode " + with_digits(picture.mode[i], 4) + ", ") +
            "degree " + std::to_string(degree[i]) + ", own weight " + with_digits(panel.own[i], 4) +
            "</title></circle>\n";
  text += "</g>\n";
  if (nodes > kNumbered || page.radius < 8) return;
  text += "<g font-size=\"" + fixed(std::min(13.0, page.radius * 0.86)) + "\">\n";
  for (NodeId i = 0; i < nodes; ++i) {
    const std::string at = "\" x=\"" + fixed(page.places[i].x) + "\" y=\"";
    text += std::string("<text class=\"number ") +
            (std::abs(share(i)) > 0.55 ? "on-strong" : "on-pale") + at + fixed(page.places[i].y) +
            "\" dy=\".35em\">" + std::to_string(i) + "</text>\n";
    const bool is_above = page.places[i].y < kHead + page.height / 2;  // away from most edges
    if (!picture.names.empty())
      text += "<text class=\"number" + at +
              fixed(page.places[i].y + (is_above ? -page.radius : page.radius)) +
              (is_above ? "\" dy=\"-.5em\">" : "\" dy=\"1.2em\">") + name_in(picture, i) +
              "</text>\n";
  }
  text += "</g>\n";
}

std::string fact(const std::string& name, const std::string& value) {
  return "<tspan dx=\"20\">" + name + "</tspan> <tspan class=\"value\">" + value + "</tspan>";
}

void draw_head(const Picture& picture, std::string& text) {
  text += "<text class=\"title\" x=\"" + fixed(kMargin) + "\" y=\"44\">" + xml_text(picture.title) +
          "</text>\n<text class=\"fact\" x=\"" + fixed(kMargin - 20) + "\" y=\"72\">";
  for (const auto& [name, value] : picture.facts) text += fact(name, xml_text(value));
  text += "</text>\n";
}

void draw_label(double x, double y, const char* anchor, const std::string& what,
                std::string& text) {
  text += "<text class=\"small\" x=\"" + fixed(x) + "\" y=\"" + fixed(y) + "\" text-anchor=\"" +
          anchor + "\">" + what + "</text>\n";
}

constexpr double kBar = 260, kBarHeight = 12;  // of the legend

void draw_color_scale(double y, std::string& text) {
  constexpr int kStops = 8;
  text += "<defs><linearGradient id=\"colors\">";
  for (int k = 0; k <= kStops; ++k)
    text += "<stop offset=\"" + fixed(1.0 * k / kStops, 3) + "\" stop-color=\"" +
            mode_color(2.0 * k / kStops - 1) + "\"/>";
  text += "</linearGradient></defs>\n";
  const std::string box = "x=\"" + fixed(kMargin) + "\" y=\"" + fixed(y) + "\" width=\"" +
                          fixed(kBar) + "\" height=\"" + fixed(kBarHeight) + "\" rx=\"" +
                          fixed(kBarHeight / 2) + "\"";
  text += "<rect " + box + " fill=\"url(#colors)\"/>\n<rect class=\"frame\" " + box + "/>\n";
  draw_label(kMargin, y - 9, "start",
             "node color: the slowest mode (eigenvector of \xCE\xBB\xE2\x82\x82)", text);
  draw_label(kMargin, y + 29, "start", "\xE2\x88\x92", text);
  draw_label(kMargin + kBar / 2, y + 29, "middle", "0", text);
  draw_label(kMargin + kBar, y + 29, "end", "+", text);
}

// Two lines as wide as the least and the largest weight.
void draw_width_scale(double y, const Pen& pen, std::string& text) {
  const double left = kWidth - kMargin - kBar;
  draw_label(left, y - 9, "start", "edge width: its weight", text);
  const bool two = pen.least < pen.largest * (1 - 1e-9);
  const auto line = [&](double x, double weight, const char* anchor) {
    const double end = x + (anchor[0] == 'e' ? -110 : 110);
    text += "<path class=\"edge key\" d=\"M" + fixed(x) + " " + fixed(y + kBarHeight / 2) + "L" +
            fixed(end) + " " + fixed(y + kBarHeight / 2) + "\" stroke-width=\"" +
            fixed(pen.width(weight), 2) + "\"/>\n";
    draw_label(x, y + 29, anchor, with_digits(weight, 4), text);
  };
  line(left, two ? pen.least : pen.largest, "start");
  if (two) line(left + kBar, pen.largest, "end");
}

void draw_slow_key(double y, std::string& text) {
  constexpr double kHalf = 55;
  draw_label(kWidth / 2, y - 9, "middle", "a slow link", text);
  text += "<path class=\"edge key\"" + std::string(kSlowStyle) + " stroke-width=\"4\" d=\"M" +
          fixed(kWidth / 2 - kHalf) + " " + fixed(y + kBarHeight / 2) + "h" + fixed(2 * kHalf) +
          "\"/>\n";
}

Pen pen_for(const Picture& picture, const Page& page) {
  Pen pen{0, HUGE_VAL, 0};
  double crowd = 1;
  for (const Panel& panel : picture.panels) {
    crowd = std::max(crowd, 2.0 * static_cast<double>(panel.links.size()) /
                                static_cast<double>(panel.own.size()) / 4);
    for (const Panel::Link& link : panel.links) {
      pen.least = std::min(pen.least, std::abs(link.weight));
      pen.largest = std::max(pen.largest, std::abs(link.weight));
    }
  }
  pen.thickest = std::clamp(page.radius * 0.5 / std::sqrt(crowd), 1.0, 7.0);
  if (std::ranges::any_of(picture.panels, &Panel::is_directed)) pen.thickest /= 2;
  return pen;
}

}  // namespace

std::string mode_color(double value) {
  struct Stop {
    double at, red, green, blue;
  };
  constexpr Stop kStops[] = {{-1, 23, 78, 166},  {-.6, 74, 136, 206},  {-.25, 158, 193, 224},
                             {0, 229, 227, 226}, {.25, 240, 182, 140}, {.6, 222, 110, 66},
                             {1, 172, 38, 32}};
  const double at = std::clamp(value, -1.0, 1.0);
  std::size_t k = 0;
  while (k + 2 < std::size(kStops) && at > kStops[k + 1].at) ++k;
  const Stop &a = kStops[k], &b = kStops[k + 1];
  const double t = (at - a.at) / (b.at - a.at);
  const auto mixed = [t](double from, double to) {
    return static_cast<unsigned>(std::lround(from + t * (to - from)));
  };
  std::string text = "#";
  for (const unsigned channel :
       {mixed(a.red, b.red), mixed(a.green, b.green), mixed(a.blue, b.blue)})
    for (const unsigned digit : {channel / 16, channel % 16}) text += "0123456789abcdef"[digit];
  return text;
}

std::string write_svg(const Picture& picture) {
  const std::size_t count = picture.panels.size(), columns = count == 1 ? 1 : count <= 4 ? 2 : 3;
  const std::size_t rows = (count + columns - 1) / columns;
  const double field = kField / static_cast<double>(columns);
  const Page page = fit(picture, field);
  const Pen pen = pen_for(picture, page);
  const double height = kHead + static_cast<double>(rows) * page.height + kFoot;
  std::string text =
      "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
      "<svg xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" viewBox=\"0 0 " +
      fixed(kWidth) + " " + fixed(height) + "\" width=\"" + fixed(kWidth) + "\" height=\"" +
      fixed(height) + "\">\n<title>" + xml_text(picture.title) + "</title>\n<desc>" +
      xml_text(picture.description) + "</desc>\n<style>" + kStyle +
      "</style>\n<rect class=\"paper\" width=\"100%\" height=\"100%\"/>\n";
  draw_head(picture, text);
  if (std::ranges::any_of(picture.panels, &Panel::is_directed)) text += arrowhead(page);
  for (std::size_t k = 0; k < count; ++k) {
    const Panel& panel = picture.panels[k];
    const std::size_t row = k / columns, column = k % columns;
    if (count > 1) {
      text += "<g transform=\"translate(" + fixed(static_cast<double>(column) * field) + " " +
              fixed(static_cast<double>(row) * page.height) + ")\">\n";
      draw_label(kMargin, kHead + 20, "start", panel.caption, text);
    }
    draw_regions(picture, page, text);
    draw_edges(picture, panel, page, pen, text);
    draw_nodes(picture, panel, page, text);
    if (count > 1) text += "</g>\n";
  }
  if (!picture.mode.empty()) draw_color_scale(height - 44, text);
  if (pen.least <= pen.largest) draw_width_scale(height - 44, pen, text);
  if (std::ranges::any_of(picture.panels, [](const Panel& panel) {
        return std::ranges::any_of(panel.links, &Panel::Link::is_slow);
      }))
    draw_slow_key(height - 44, text);
  return text + "</svg>\n";
}

}  // namespace starling::topology
