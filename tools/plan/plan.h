#pragma once

#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "consensus/mixing/mixer.h"
#include "consensus/program/settings.h"
#include "topology/generators.h"
#include "topology/gossip_time.h"
#include "topology/mixing_matrix.h"
#include "topology/schedule.h"
#include "topology/spectrum.h"

namespace starling::tools {

inline constexpr double kAutoContraction = 0.05;  // what `mixing.steps = "auto"` wants of one mix

// The question that `starling-topology plan` answers.
struct PlanQuestion {
  NodeId nodes = 0;
  std::uint64_t parameters = 0;  // d
  Precision precision = Precision::float64;
  double compute_s = 0;     // one gradient, on a node that has its cores to itself
  double kappa = 1;         // L / mu of the objective
  double accuracy = 1e-6;   // |x - x*| relative to the start
  std::uint64_t steps = 0;  // plan a run of that many steps, without a target; 0: to the accuracy
  Links links;
  // With a table of links: the id of each of its nodes, and all ids of the run.
  std::vector<NodeId> ids;
  NodeId all_ids = 0;
  Machines machines;
  double step_s = 30e-6;  // a node's own work per step besides mixes and gradient
  std::uint64_t chunk_bytes = 256 * 1024, link_window = 128 << 20;
  std::uint64_t seed = 1;        // of random graphs, and of the search
  bool survives_a_death = true;  // for choose_graph()
  // Empty: all that make sense for this number of nodes.
  std::vector<std::string> topologies, weights, algorithms;

  std::size_t value_bytes() const { return precision == Precision::float32 ? 4 : 8; }
};

// A candidate graph with its name: "torus", "regular:4", "base_graph:1". For a schedule, `graph`
// and `diameter` refer to the links of all rounds, and degree_max to the worst round.
struct PlanGraph {
  std::string name, kind;
  GraphParameters parameters;
  Graph graph;
  NodeId diameter = 0;
  std::size_t degree_max = 0;
  // A schedule that is exact after one period, and the links of its rounds; empty for a static
  // graph.
  struct Round {
    Graph links;
    std::size_t arcs = 0;  // fewer than two per link: some links carry one way
  };
  std::shared_ptr<const Schedule> schedule;
  std::vector<Round> rounds;
};

// Weights on a graph: the rule, and the spectrum it gives.
struct PlanWeights {
  std::string rule;
  Spectrum spectrum;
};

// The graphs that make sense for n nodes, without duplicates: ring, star, complete, torus,
// hypercube, exponential, random regular graphs of degree 4 and 6, paley, and the exact schedules
// base_graph of degree 1 and 2, hypercube_exchange and one_peer_exponential. Or the graphs that the
// question names, as KIND or KIND:DEGREE.
// Errors    GraphError for a named graph that is unknown, impossible for n nodes, or a schedule
//           that is not exact.
std::vector<PlanGraph> plan_graphs(const PlanQuestion& question);

// Requires  a connected graph, or an exact schedule.
PlanGraph named_graph(const std::string& name, Graph graph);
PlanGraph named_graph(const std::string& name, std::shared_ptr<const Schedule> schedule);

// The weight rules that average nodes evenly and are practical on this graph, without rules that
// give the same spectrum. Or the rules that the question names. Rules that solve an optimization
// problem are left out above kOptimizedEdges edges unless they are named.
std::vector<PlanWeights> plan_weights(const PlanQuestion& question, const Graph& graph);
inline constexpr std::size_t kOptimizedEdges = 400;

// The exact number of bytes in the DATA frames of a run without faults, headers included: what
// summary.json reports as bytes_sent.
//
//   a mix              K C frames each way over a link, for C chunks: the vector K times, and a
//                      header per frame. The first mix of a step also carries K piggybacks. In a
//                      schedule, only the arcs of each round carry
//   a check            of the gradient bound: two mixes, at the start of some agreement rounds
//   agreement round    ceil(max(diameter, 1) / K) steps
struct Traffic {
  std::uint64_t directed_links = 0;  // twice the edges
  std::uint64_t round_arcs = 0;      // of a schedule: the arcs of the K rounds of a mix, summed
  std::uint64_t diameter = 1;
  int mixing_steps = 1;  // K
  std::uint64_t dimension = 1;
  std::size_t value_bytes = 8;
  std::uint64_t chunk_bytes = 256 * 1024;
  int mixes = 1;           // vectors per step
  double contraction = 0;  // of a mix; it decides how often the target is checked

  std::uint64_t sends() const;  // of one vector over one link, in one mix
  std::uint64_t chunks() const;
  std::uint64_t frame_bytes() const;  // one vector over one link, headers included
  std::uint64_t piggyback_bytes() const;
  std::uint64_t agreement_round_steps() const;

  // All nodes together.
  std::uint64_t step_bytes() const;
  std::uint64_t check_bytes() const;
  // In a run with stop.gradient_norm: about as many. A run that converges fast makes a few more.
  std::uint64_t checks(std::uint64_t steps) const;
  // A run of that many steps; `checked`: stop.gradient_norm is set. A run that converged made one
  // agreement round more than it reports, until all nodes knew the decision.
  std::uint64_t run_bytes(std::uint64_t steps, bool checked) const;
};

// What a gossip step sends over a link, and the duration of a mix of so many steps.
GossipLoad gossip_load(const PlanQuestion& question, int vectors);
GossipTime mix_time(const PlanQuestion& question, const PlanGraph& graph, int steps, int vectors);

// One way to run, as a configuration would describe it.
struct PlanChoice {
  const PlanGraph* graph = nullptr;
  std::string weights, mixer, algorithm;
  int mixing_steps = 1;
  bool automatic_steps = false;  // whether mixing.steps = "auto" gives this K
};

struct Prediction {
  PlanChoice choice;
  double contraction = 0;          // of a mix
  double rate = 0;                 // of the error per step
  double step_size = 0;            // for L = 1
  std::uint64_t steps = 0;         // to the accuracy, or as asked
  std::uint64_t gossip_steps = 0;  // one after the other, including those of the checks
  std::uint64_t bytes = 0;         // of DATA frames, all nodes together
  double seconds = 0;
  // The parts of a step.
  double step_seconds = 0, compute_s = 0, communicate_s = 0, sync_s = 0;
  Traffic traffic;
};

// The prediction for one choice; none when it does not converge.
//
//   T_step = T_mix(first) + max(T_compute, T_mix(all) - T_mix(first), work / cores) + T_sync
//   T_mix(v) = K gossip_time(v vectors);   first: the mixes that do not overlap with the gradient
//   T_run = (steps + agreement round) T_step + checks (T_compute + T_mix(2))
//   steps = ln(accuracy) / ln(rate)
//
// T_compute and T_sync are longer on a machine with more nodes than cores.
// Requires  the choice's graph and spectrum belong together; nodes >= 2.
std::optional<Prediction> predict(const PlanQuestion& question, const PlanChoice& choice,
                                  const Spectrum& spectrum);

// All choices, the fastest first. Equal times are ordered by bytes, then by degree, then by names.
struct PlanRanking {
  std::vector<std::unique_ptr<const PlanGraph>> graphs;  // the choices point to these
  std::vector<Prediction> best_first;
  std::size_t without_convergence = 0;
};
PlanRanking rank_plans(const PlanQuestion& question, std::vector<PlanGraph> graphs);
inline PlanRanking rank_plans(const PlanQuestion& question) {
  return rank_plans(question, plan_graphs(question));
}

// One sentence: the winner, and why the best choices with another algorithm and on another graph
// are slower.
// Requires  a ranking that is not empty, as the functions below.
std::string reason_for_winner(const PlanRanking& ranking);

// What a mix costs as a relay and with Chebyshev steps, on the graph of the best plan with the
// latter.
struct RelayComparison {
  const Prediction* chebyshev = nullptr;  // null: no plan uses it
  std::uint64_t relay_vectors = 0;        // sent by all nodes together
  int relay_steps = 0;
};
RelayComparison compare_relay(const PlanRanking& ranking);

// The first `lines` of the ranking as a table, with the reason and the comparison below it.
std::string plan_table(const PlanRanking& ranking, std::size_t lines = 12);
// The fastest exact sums on the same graphs.
std::string sums_text(const PlanQuestion& question, const PlanRanking& ranking);

// {"nodes", "accuracy", "reason", "without_convergence", "ranking": [{...} best first]}.
nlohmann::ordered_json plan_json(const PlanQuestion& question, const PlanRanking& ranking);

// A configuration of the winner for tools/cluster. Its objective is a placeholder with the size and
// the condition number of the question; `topology_file` is next to the configuration.
std::string plan_config(const PlanQuestion& question, const Prediction& winner,
                        const std::string& topology_file);

}  // namespace starling::tools
