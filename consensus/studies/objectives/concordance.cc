#include "consensus/studies/objectives/concordance.h"

#include <algorithm>
#include <cmath>
#include <unordered_map>
#include <utility>

namespace starling::objectives {

namespace {

// From 1, and equal for equal scores. Each stratum has ranks of its own, without gaps.
std::vector<std::size_t> ranks_of(const std::vector<double>& scores, const double* strata) {
  struct Ranked {
    std::pair<double, double> key;
    std::size_t row;
  };
  std::vector<Ranked> sorted;
  sorted.reserve(scores.size());
  for (std::size_t row = 0; row < scores.size(); ++row)
    sorted.push_back({{strata ? strata[row] : 0, scores[row]}, row});
  std::ranges::sort(sorted, {}, &Ranked::key);
  std::vector<std::size_t> ranks(scores.size());
  for (std::size_t k = 0, rank = 0; k < sorted.size(); ++k) {
    if (k > 0 && sorted[k].key.first != sorted[k - 1].key.first) rank = 0;
    rank += k == 0 || sorted[k].key != sorted[k - 1].key;
    ranks[sorted[k].row] = rank;
  }
  return ranks;
}

// The pairs of one row or cluster.
struct Share {
  double concordant = 0, all = 0;

  void add(double weight, const Share& more) {
    concordant += weight * more.concordant;
    all += weight * more.all;
  }
};

// Weights by rank, with the sum below any rank in logarithmic time: a Fenwick tree.
class RankedWeights {
 public:
  void clear(std::size_t ranks) {
    tree_.assign(ranks + 1, 0);
    at_.assign(ranks + 1, 0);
    total_ = 0;
  }
  void add(std::size_t rank, double weight) {
    total_ += weight;
    at_[rank] += weight;
    for (; rank < tree_.size(); rank += rank & (~rank + 1)) tree_[rank] += weight;
  }
  // An event of this rank against these rows.
  Share below(std::size_t rank) const {
    double lower = at_[rank] / 2;
    for (--rank; rank > 0; rank &= rank - 1) lower += tree_[rank];
    return {lower, total_};
  }
  // A row of this rank against these events.
  Share above(std::size_t rank) const { return {total_ - below(rank).concordant, total_}; }

 private:
  std::vector<double> tree_, at_;
  double total_ = 0;
};

// Of the rows that are ever at risk in the stratum that begins with set `first`.
std::size_t highest_rank(const RiskSets& sets, std::size_t first,
                         const std::vector<std::size_t>& ranks) {
  std::size_t highest = 0;
  for (std::size_t t = first; t < sets.size() && (t == first || !sets[t].new_stratum); ++t)
    for (const RiskSets::Rows part : {sets[t].joins, sets[t].events})
      for (const std::uint64_t row : part) highest = std::max(highest, ranks[row]);
  return highest;
}

void add_products(RankedPairs& pairs, const Share& share, double times = 1) {
  pairs.aa += times * share.concordant * share.concordant;
  pairs.ab += times * share.concordant * share.all;
  pairs.bb += times * share.all * share.all;
}

void add_rows(RankedPairs& pairs, std::vector<Share> shares, const double* clusters) {
  std::unordered_map<double, std::size_t> first_rows;
  for (std::size_t row = 0; clusters && row < shares.size(); ++row)
    if (const std::size_t first = first_rows.emplace(clusters[row], row).first->second; first < row)
      shares[first].add(1, std::exchange(shares[row], {}));
  for (const Share& share : shares) add_products(pairs, share);
}

}  // namespace

double RankedPairs::error() const {
  constexpr double kRounding = 1e-13;
  const double c = share(), squares = aa - 2 * c * ab + c * c * bb;
  return squares > kRounding * bb ? std::sqrt(squares) / all
                                  : std::numeric_limits<double>::quiet_NaN();
}

// A row meets the events that are counted between its joining and its leaving.
RankedPairs concordance(const DataRows& rows, const RiskSets& sets,
                        const std::vector<double>& scores) {
  const std::vector<std::size_t> ranks = ranks_of(scores, rows.data().stratum);
  RankedWeights at_risk, events;
  RankedPairs pairs;
  std::vector<Share> shares(rows.count());
  std::vector<std::uint64_t> joined;  // in this stratum
  std::vector<bool> has_left(rows.count());
  const auto meet = [&](std::uint64_t row, double sign) {
    shares[row].add(sign * rows.weight(row), events.above(ranks[row]));
  };
  const auto join = [&](std::uint64_t row) {
    at_risk.add(ranks[row], rows.weight(row));
    joined.push_back(row);
    meet(row, -1);
  };
  for (std::size_t t = 0; t < sets.size(); ++t) {
    const RiskSets::Change change = sets[t];
    if (change.new_stratum) {
      at_risk.clear(highest_rank(sets, t, ranks));
      events = at_risk;
    }
    std::ranges::for_each(change.joins, join);
    for (const std::uint64_t row : change.leaves) {
      at_risk.add(ranks[row], -rows.weight(row));
      has_left[row] = true;
      meet(row, 1);
    }
    for (const std::uint64_t row : change.events) {
      const Share others = at_risk.below(ranks[row]);
      pairs.concordant += rows.weight(row) * others.concordant;
      pairs.all += rows.weight(row) * others.all;
      shares[row].add(rows.weight(row), others);
      events.add(ranks[row], rows.weight(row));
    }
    std::ranges::for_each(change.events, join);
    if (t + 1 < sets.size() && !sets[t + 1].new_stratum) continue;
    for (const std::uint64_t row : std::exchange(joined, {}))
      if (!has_left[row]) meet(row, 1);
  }
  add_rows(pairs, std::move(shares), rows.data().cluster);
  return pairs;
}

RankedPairs area_under_curve(const std::vector<double>& scores, const double* labels,
                             const double* weights, const double* clusters, const double* trials) {
  const std::vector<std::size_t> ranks = ranks_of(scores, nullptr);
  const auto weight = [&](std::size_t row) { return weights ? weights[row] : 1; };
  RankedWeights others, events;
  others.clear(scores.size());
  events.clear(scores.size());
  for (std::size_t row = 0; row < scores.size(); ++row) {
    others.add(ranks[row], weight(row) * (1 - labels[row]));
    events.add(ranks[row], weight(row) * labels[row]);
  }
  RankedPairs pairs;
  std::vector<Share> shares(trials ? 0 : scores.size());
  for (std::size_t row = 0; row < scores.size(); ++row) {
    const Share as_event = others.below(ranks[row]), as_other = events.above(ranks[row]);
    const double yes = weight(row) * labels[row], no = weight(row) * (1 - labels[row]);
    pairs.concordant += yes * as_event.concordant;
    pairs.all += yes * as_event.all;
    if (trials) {
      add_products(pairs, as_event, yes * weight(row) / trials[row]);
      add_products(pairs, as_other, no * weight(row) / trials[row]);
    } else {
      shares[row].add(yes, as_event);
      shares[row].add(no, as_other);
    }
  }
  add_rows(pairs, std::move(shares), clusters);
  return pairs;
}

}  // namespace starling::objectives
