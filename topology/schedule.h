#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "topology/digraph.h"
#include "topology/generators.h"

namespace starling::topology {

// How fast a schedule mixes.
struct ScheduleRate {
  // The fewest rounds, counted from round 0, after which the product is J to 1e-12; none if never.
  // It is at most one period, so the same count holds from the start of every period.
  std::optional<std::uint64_t> exact_after;
  // The number of rounds after which the product is J wherever the window begins. Where nothing
  // better is known this is 2 p - 1, since such a window holds a whole period.
  std::optional<std::uint64_t> exact_from_any;
  // Contraction of the disagreement per round; 0 where exact_after is known.
  //   period p                    |W_{p-1} ... W_0 - J|_2^(1/p)
  //   independent random rounds   sqrt(|E[W^T W] - J|_2)
  double per_round = 0;
};

class ScheduleMemo;

// A graph that changes: one mixing matrix W_t per gossip round. Every node computes W_t from
// (seed, t) without a message. Rows and columns sum to one; weights are positive, except for
// laplacian_factors and for files.
//
// Requires  round(t) is a pure function of t with the same bits on every node.
// Threads   several threads may call const members.
class Schedule {
 public:
  Schedule();
  virtual ~Schedule() = default;
  virtual NodeId nodes() const = 0;
  // W_t.
  virtual DirectedMatrix round(std::uint64_t t) const = 0;
  // The least p with W_{t+p} = W_t for all t; none for a random schedule.
  virtual std::optional<std::uint64_t> period() const { return std::nullopt; }
  // All links that any round uses. Errors: GraphError above 10^8 links.
  virtual Graph links() const = 0;
  // links().edges(), without making the list where all pairs are links.
  virtual std::uint64_t link_count() const { return links().edges(); }
  // Whether every W_t is symmetric.
  virtual bool symmetric() const = 0;
  // The rate by theory, without a product of matrices; a schedule without a period must have one.
  virtual std::optional<ScheduleRate> known_rate() const { return std::nullopt; }

  // What has been measured of these rounds so far (schedules/memo.h).
  ScheduleMemo& memo() const { return *memo_; }

 private:
  std::shared_ptr<ScheduleMemo> memo_;
};

// The known rate of the schedule, else the measured rate of one period.
// Errors    GraphError when the iteration does not converge.
ScheduleRate schedule_rate(const Schedule& schedule);

// |W_{t+K-1} ... W_t - J|_2: the worst-case factor on the disagreement over K rounds from round t.
// Errors    as schedule_rate().
double window_contraction(const Schedule& schedule, std::uint64_t t, std::uint64_t rounds);

// The fewest rounds from round t after which the value of every node has reached all nodes; none
// when `most` rounds are too few. Above 512 nodes, a count that suffices: the rounds of an exact
// sequence, or those for all values to reach node 0 and to spread from there.
// Cost      up to 8 words per arc and round.
std::optional<std::uint64_t> reach(const Schedule& schedule, std::uint64_t t, std::uint64_t most);

// The rounds of `whole` among some of its nodes, numbered by rank, on the links of `graph`. They
// are symmetric and keep the mean. Null if these rounds do not make the members agree.
//
// Requires  members ascend; graph is connected, and has one node per member.
std::unique_ptr<Schedule> restricted_schedule(std::shared_ptr<const Schedule> whole,
                                              std::span<const NodeId> members, Graph graph);

// Whether a run needs all links of this schedule. That holds for one directed graph, whose weights
// may keep only the sum.
inline bool needs_all_links(const Schedule* schedule) {
  return schedule && schedule->period() == 1 && !schedule->symmetric();
}

// Kinds of schedules. `degree` is the largest number of neighbors of a node in one round; `graphs`
// names the static graphs that a schedule consists of.
using ScheduleKind = Generator<std::unique_ptr<Schedule>>;
std::span<const ScheduleKind> schedule_kinds();
const ScheduleKind* find_schedule(std::string_view name);
// Errors    as make_graph().
std::unique_ptr<Schedule> make_schedule(std::string_view kind, const GraphParameters& parameters);

// One W forever: a schedule of period 1. Executors use it for directed graphs that do not change.
//
// Departure from Schedule: W may be only column- or only row-stochastic. Where rows do not sum to
// one, W x is w_ii x_i + sum_j w_ij x_j and not the difference form x_i + sum_j w_ij (x_j - x_i).
class StaticSchedule final : public Schedule {
 public:
  // Errors    GraphError when neither rows nor columns sum to one.
  explicit StaticSchedule(DirectedMatrix matrix);
  NodeId nodes() const override { return matrix_.graph.nodes(); }
  DirectedMatrix round(std::uint64_t) const override { return matrix_; }
  std::optional<std::uint64_t> period() const override { return 1; }
  Graph links() const override { return matrix_.graph.links(); }
  bool symmetric() const override { return symmetric_; }
  // For a W that is not doubly stochastic: the slem, which is push-sum's rate after many rounds.
  // Above 400 nodes, the measured rate (schedules/one_way.h).
  std::optional<ScheduleRate> known_rate() const override;

  const DirectedMatrix& matrix() const { return matrix_; }

 private:
  DirectedMatrix matrix_;
  bool symmetric_;
};

}  // namespace starling::topology
