#include "consensus/mixing/mixing.h"

#include <algorithm>
#include <cmath>

#include "consensus/mixing/relay.h"
#include "topology/schedules/one_way.h"
#include "topology/spectrum.h"

namespace starling::mixing {

namespace {
constexpr std::uint64_t kMaxKeptRounds = 256;
constexpr std::uint64_t kMaxMeasuredStarts = 64;  // phases of the period in which a mix may begin
constexpr double kSumRounding = 1e-12;            // a row sum this close to 1 counts as 1
constexpr double kDefectRounding = 1e-9;          // the same for all rows or columns together
}  // namespace

GossipRow Gossip::row(std::uint64_t t, NodeId i) {
  if (!changes()) {
    const auto around = mixing_->matrix.graph.neighbors(i);
    if (const auto defect = defects_.find(i); defect != defects_.end())
      return {around, around, defect->second, 0};
    return {around, around, mixing_->matrix.row(i), 0};
  }
  const Round& round = at(t);
  return {round.matrix.graph.sources(i), round.matrix.graph.targets(i), round.matrix.row(i),
          round.excess[i]};
}

GossipRow Gossip::row(std::uint64_t t, std::uint32_t k, const MixPlan* plan, NodeId i) {
  return plan && plan->relay ? plan->relay->row(k, i) : row(t + k, i);
}

void Gossip::misweigh(NodeId i, NodeId j, double factor) {
  const auto agreed = mixing_->matrix.row(i);
  auto& row = defects_.try_emplace(i, agreed.begin(), agreed.end()).first->second;
  const auto around = mixing_->matrix.graph.neighbors(i);
  row.at(static_cast<std::size_t>(std::find(around.begin(), around.end(), j) - around.begin())) *=
      factor;
}

const Gossip::Round& Gossip::at(std::uint64_t t) {
  const Schedule& schedule = *mixing_->schedule;
  if (kept_of_ != &schedule) {
    const auto period = schedule.period();
    kept_.assign(period && *period <= kMaxKeptRounds ? *period : 1, {});
    kept_of_ = &schedule;
  }
  const std::uint64_t phase = kept_.size() > 1 ? t % kept_.size() : schedule.period() == 1 ? 0 : t;
  Round& round = kept_[phase % kept_.size()];
  if (round.t == phase) return round;
  round.t = phase;
  round.matrix = schedule.round(phase);
  round.excess.clear();
  for (NodeId i = 0; i < schedule.nodes(); ++i) {
    double sum = round.matrix.diagonal[i] - 1;
    for (const double w : round.matrix.row(i)) sum += w;
    round.excess.push_back(std::abs(sum) > kSumRounding ? sum : 0);
  }
  return round;
}

GraphNature nature_of(const Mixing& mixing) {
  if (!mixing.schedule) return GraphNature::static_symmetric;
  const Schedule& schedule = *mixing.schedule;
  if (schedule.period() != 1)
    return schedule.symmetric() ? GraphNature::changing_symmetric : GraphNature::changing_directed;
  const DirectedMatrix matrix = schedule.round(0);
  if (column_defect(matrix) > kDefectRounding) return GraphNature::static_row_stochastic;
  return row_defect(matrix) > kDefectRounding ? GraphNature::static_column_stochastic
                                              : GraphNature::static_doubly_stochastic;
}

Spectrum rate_of(const Schedule& schedule) {
  const ScheduleRate rate = schedule_rate(schedule);
  Spectrum within;
  within.gap_2 = 1 - rate.per_round;
  within.lambda_n = -rate.per_round;
  within.method = "schedule";
  return within;
}

MixPlan schedule_mix(const Schedule& schedule, int steps) {
  const ScheduleRate rate = schedule_rate(schedule);
  const auto k = static_cast<std::uint64_t>(steps);
  const auto period = schedule.period();
  MixPlan plan;
  plan.omega.assign(k, 0.0);
  if (rate.exact_after && ((period && k % *period == 0) || k >= *rate.exact_from_any)) return plan;
  plan.high =
      rate.exact_after
          ? std::max(0.0, 1 - static_cast<double>(k) / static_cast<double>(*rate.exact_after))
          : std::pow(rate.per_round, steps);
  const bool keeps_only_sums = period == 1 && row_defect(schedule.round(0)) > kDefectRounding;
  // The slem promises too much for the first rounds, and the norm of one round too little for many.
  if (keeps_only_sums)
    plan.high = std::max(plan.high, std::pow(measured_rate(schedule), steps));
  else if (needs_all_links(&schedule))
    plan.high = std::min(plan.high, window_contraction(schedule, 0, k));
  plan.low = -plan.high;
  plan.contraction = 1;
  if (!period || *period > kMaxMeasuredStarts) return plan;
  // If only the columns sum to one, the mixes do not converge to an average.
  if (keeps_only_sums) return plan;
  plan.contraction = 0;
  for (std::uint64_t begin = 0; begin < *period; ++begin)
    plan.contraction = std::max(plan.contraction, window_contraction(schedule, begin, k));
  return plan;
}

long long schedule_steps(const Schedule& schedule, double target) {
  if (const auto exact = schedule_rate(schedule).exact_after)  // two random nodes have no period
    return static_cast<long long>(schedule.period().value_or(*exact));
  if (!needs_all_links(&schedule)) return plain_steps(rate_of(schedule), target);
  constexpr double kLargestCount = 1e18;
  return static_cast<long long>(std::min(rounds_to_agree(schedule, target).rounds, kLargestCount));
}

}  // namespace starling::mixing
