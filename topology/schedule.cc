#include "topology/schedule.h"

#include <memory>

#include "topology/graphs/graphs.h"
#include "topology/schedules/memo.h"
#include "topology/schedules/schedules.h"

namespace starling::topology {
namespace {

const ScheduleKind kScheduleKinds[] = {
    {"one_peer_exponential", "i receives half of i + 2^t; exact for nodes = 2^m", "nodes",
     one_peer_exponential, "Ying et al. 2021"},
    {"hypercube_exchange", "i and i xor 2^t average; nodes = 2^m, exact", "nodes",
     hypercube_exchange, "Cybenko 1989"},
    {"base_graph", "at most `degree` (1) neighbors, any number of nodes, exact", "nodes degree",
     base_graph, "Takezawa et al. 2023"},
    {"random_matching", "random pairs average; with graphs, only on their links",
     "nodes seed graphs degree rows cols probability radius", random_matching, "Boyd et al. 2006"},
    {"od_equidyn", "i receives half of i + a random shift", "nodes seed", od_equidyn,
     "Song et al. 2022"},
    {"ou_equidyn", "random pairs at a random shift average", "nodes seed", ou_equidyn,
     "Song et al. 2022"},
    {"laplacian_factors", "one static graph with weights that change; exact",
     "graphs nodes degree rows cols probability radius seed", laplacian_factors, "Kibangou 2012"},
    {"alternating", "static graphs alternately, as ring,torus",
     "graphs weights nodes degree rows cols probability radius seed", alternating,
     "Koloskova et al. 2020"},
};

}  // namespace

Schedule::Schedule() : memo_(std::make_shared<ScheduleMemo>()) {}

std::span<const ScheduleKind> schedule_kinds() { return kScheduleKinds; }

const ScheduleKind* find_schedule(std::string_view name) {
  return find_named(kScheduleKinds, name);
}

std::unique_ptr<Schedule> make_schedule(std::string_view name, const GraphParameters& parameters) {
  return make_kind(schedule_kinds(), "kind", name, parameters);
}

}  // namespace starling::topology
