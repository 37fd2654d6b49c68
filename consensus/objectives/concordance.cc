#include "consensus/objectives/concordance.h"

#include <algorithm>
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
  // Compares an event of this rank and weight with all others.
  void count(std::size_t rank, double weight, RankedPairs& pairs) const {
    double lower = at_[rank] / 2;
    for (--rank; rank > 0; rank &= rank - 1) lower += tree_[rank];
    pairs.concordant += weight * lower;
    pairs.all += weight * total_;
  }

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

}  // namespace

RankedPairs concordance(const DataRows& rows, const RiskSets& sets,
                        const std::vector<double>& scores) {
  const std::vector<std::size_t> ranks = ranks_of(scores, rows.data().stratum);
  RankedWeights at_risk;
  RankedPairs pairs;
  for (std::size_t t = 0; t < sets.size(); ++t) {
    const RiskSets::Change change = sets[t];
    if (change.new_stratum) at_risk.clear(highest_rank(sets, t, ranks));
    for (const std::uint64_t row : change.joins) at_risk.add(ranks[row], rows.weight(row));
    for (const std::uint64_t row : change.leaves) at_risk.add(ranks[row], -rows.weight(row));
    for (const std::uint64_t row : change.events)
      at_risk.count(ranks[row], rows.weight(row), pairs);
    for (const std::uint64_t row : change.events) at_risk.add(ranks[row], rows.weight(row));
  }
  return pairs;
}

RankedPairs area_under_curve(const std::vector<double>& scores, const double* labels,
                             const double* weights) {
  const std::vector<std::size_t> ranks = ranks_of(scores, nullptr);
  const auto weight = [&](std::size_t row) { return weights ? weights[row] : 1; };
  RankedWeights others;
  others.clear(scores.size());
  for (std::size_t row = 0; row < scores.size(); ++row)
    others.add(ranks[row], weight(row) * (1 - labels[row]));
  RankedPairs pairs;
  for (std::size_t row = 0; row < scores.size(); ++row)
    others.count(ranks[row], weight(row) * labels[row], pairs);
  return pairs;
}

}  // namespace starling::objectives
