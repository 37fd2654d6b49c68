#include <algorithm>
#include <cmath>
#include <numbers>

#include "topology/drawing/draw.h"
#include "topology/link_table.h"

namespace starling::topology {
namespace {

// Each region is a small circle, and these lie on a large one.
void place_regions(Picture& picture) {
  constexpr double kApart = 2.5;  // the distance between the centers, in radii of the largest
  const auto radius = [](std::size_t count) {  // at which neighbors have the distance 1
    return count == 1 ? 0 : 0.5 / std::sin(std::numbers::pi / static_cast<double>(count));
  };
  const auto& regions = picture.regions;
  const double largest = radius(std::ranges::max(regions, {}, &std::vector<NodeId>::size).size());
  const double far = (kApart * largest + 1) * radius(regions.size());
  const std::vector<Point> centers = circle_layout(static_cast<NodeId>(regions.size()));
  for (std::size_t r = 0; r < regions.size(); ++r) {
    const std::vector<Point> around = circle_layout(static_cast<NodeId>(regions[r].size()));
    const double near = radius(around.size());
    for (std::size_t k = 0; k < around.size(); ++k)  // turned, so that few links hide each other
      picture.places[regions[r][k]] = {
          far * centers[r].x + near * (0.96 * around[k].x - 0.28 * around[k].y),
          far * centers[r].y + near * (0.28 * around[k].x + 0.96 * around[k].y)};
  }
}

}  // namespace

void show_links(Picture& picture, const Links& links, double bytes) {
  if (auto regions = regions_of(links); regions.size() > 1) {
    picture.facts.emplace_back("regions", std::to_string(regions.size()));
    picture.regions = std::move(regions);
    place_regions(picture);
  }
  const auto seconds = [&](NodeId i, NodeId j) {
    return links.latency_of(i, j) +
           bytes / std::min(links.bandwidth_of(i, j), links.bandwidth_of(j, i));
  };
  double fastest_s = HUGE_VAL, slowest_s = 0;
  for (const auto [u, v] : usable_links(links).edge_list()) {
    fastest_s = std::min(fastest_s, seconds(u, v));
    slowest_s = std::max(slowest_s, seconds(u, v));
  }
  const double slow_s = std::max(2 * fastest_s, std::sqrt(fastest_s * slowest_s));
  for (Panel& panel : picture.panels)
    for (Panel::Link& link : panel.links) {
      const NodeId i = link.from, j = link.to;
      link.is_slow = seconds(i, j) > slow_s;
      link.note = describe_link(links.latency_of(i, j),
                                std::min(links.bandwidth_of(i, j), links.bandwidth_of(j, i)));
    }
}

}  // namespace starling::topology
