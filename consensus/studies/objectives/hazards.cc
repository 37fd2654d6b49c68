#include "consensus/studies/objectives/hazards.h"

#include <algorithm>
#include <cmath>
#include <limits>

namespace starling::objectives {

namespace {

// A period ends when a score exceeds its unit by this much, or when its sum falls to this share.
constexpr double kMostGrowth = 10, kLeastShare = 1e-3;
// A score this far below that of a row which never leaves cannot change any sum.
constexpr double kNegligible = 100;
constexpr double kNoScore = -std::numeric_limits<double>::infinity();

// The risk of the rows in the current set, in the unit of the current period.
class RiskSum {
 public:
  RiskSum(const DataRows& rows, const std::vector<double>& scores,
          std::vector<Hazards::Move>& moves)
      : rows_(rows), scores_(scores), moves_(moves), risks_(rows.data().entry ? rows.count() : 0) {}

  double sum() const { return sum_; }
  double unit() const { return unit_; }  // the score whose risk is its weight

  // Lets the rows without an event join and leave. Returns whether a new period has begun.
  bool change(const RiskSets::Change& next) {
    if (next.new_stratum) members_.clear();
    members_.insert(members_.end(), next.joins.begin(), next.joins.end());
    const std::size_t first_move = moves_.size();
    if (!next.new_stratum && continues(next)) return false;
    moves_.resize(first_move);
    begin_period(next);
    return true;
  }
  // Returns their risk.
  double add_events(RiskSets::Rows events) {
    members_.insert(members_.end(), events.begin(), events.end());
    double risk = 0;
    for (const std::uint64_t row : events) risk += add(row);
    return risk;
  }

 private:
  double highest(RiskSets::Rows rows) const {
    double most = kNoScore;
    for (const std::uint64_t row : rows) most = std::max(most, scores_[row]);
    return most;
  }

  double add(std::uint64_t row) {
    const double risk = rows_.weight(row) * std::exp(scores_[row] - unit_);
    if (!risks_.empty()) risks_[row] = risk;
    moves_.push_back({row, risk});
    peak_ = std::max(peak_, sum_ += risk);
    return risk;
  }

  bool continues(const RiskSets::Change& next) {
    if (std::max(highest(next.joins), highest(next.events)) > unit_ + kMostGrowth) return false;
    for (const std::uint64_t row : next.joins) add(row);
    for (const std::uint64_t row : next.leaves) {
      moves_.push_back({row, -risks_[row]});
      sum_ -= risks_[row];
    }
    return next.leaves.empty() || sum_ > kLeastShare * peak_;
  }

  // Forgetting negligible rows keeps the cost linear if the scores grow without end.
  void begin_period(const RiskSets::Change& next) {
    const double* const entry = rows_.data().entry;
    if (entry) std::erase_if(members_, [&](std::uint64_t row) { return entry[row] >= next.time; });
    unit_ = std::max(highest(members_), highest(next.events));
    if (!entry)
      std::erase_if(members_,
                    [&](std::uint64_t row) { return scores_[row] < unit_ - kNegligible; });
    sum_ = peak_ = 0;
    for (const std::uint64_t row : members_) add(row);
  }

  const DataRows& rows_;
  const std::vector<double>& scores_;
  std::vector<Hazards::Move>& moves_;
  std::vector<double> risks_;           // of each row, if rows can leave
  std::vector<std::uint64_t> members_;  // and rows that have left in this period
  double unit_ = 0, sum_ = 0, peak_ = 0;
};

}  // namespace

Hazards::Hazards(const DataRows& rows, const RiskSets& sets, std::vector<double> scores) {
  for (std::uint64_t row = 0; row < rows.count(); ++row)
    if (!std::isfinite(scores[row] += rows.offset(row))) loss = INFINITY;
  if (loss != 0) return;
  moves.reserve(rows.count());
  times.resize(sets.size());
  RiskSum risk(rows, scores, moves);
  for (std::size_t t = 0; t < sets.size(); ++t) {
    const RiskSets::Change change = sets[t];
    Time& now = times[t];
    now.new_period = risk.change(change);
    now.others_end = moves.size();
    const double others = risk.sum(), events = risk.add_events(change.events);
    now.events_end = moves.size();
    for (const std::uint64_t row : change.events) {
      now.weight += rows.weight(row);
      loss += rows.weight(row) * (risk.unit() - scores[row]);
    }
    const auto d = static_cast<double>(change.events.size());
    for (std::size_t k = 0; k < change.events.size(); ++k) {
      const double g = 1 - static_cast<double>(k) / d, s = others + g * events;
      const double h = now.weight / d / s;
      loss += now.weight / d * std::log(s);
      now.all += h;
      now.own += g * h;
      now.all_cross += g * h / s;
      now.own_cross += g * g * h / s;
    }
  }
  for (std::size_t t = times.size(); t-- > 1;)
    if (!times[t].new_period) times[t - 1].earlier = times[t].earlier + times[t].all;
}

std::vector<double> Hazards::expected_events(std::uint64_t rows) const {
  std::vector<double> expected(rows);
  std::size_t k = 0;
  for (const Time& now : times)
    for (; k < now.events_end; ++k)
      expected[moves[k].row] +=
          moves[k].risk * (now.earlier + (k < now.others_end ? now.all : now.own));
  return expected;
}

// S_k >= g_k D, and by Jensen's inequality log D >= log W + the weighted mean score of the events.
double least_cox_loss(const DataRows& rows, const RiskSets& sets) {
  double least = 0;
  for (std::size_t t = 0; t < sets.size(); ++t) {
    const RiskSets::Rows events = sets[t].events;
    const auto d = static_cast<double>(events.size());
    double weight = 0;
    for (const std::uint64_t row : events) weight += rows.weight(row);
    for (std::size_t k = 0; k < events.size(); ++k)
      least += weight / d * std::log((1 - static_cast<double>(k) / d) * weight);
  }
  return least;
}

}  // namespace starling::objectives
