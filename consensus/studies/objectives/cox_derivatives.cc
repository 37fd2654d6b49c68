// The gradient compares each event with the mean row of its risk set, and the Hessian adds up the
// covariances of these sets. Sums of r a a^T would cost a matrix for each time, and would cancel.
//
// So we keep only the mean, and use Welford's update. A row that joins a set of risk S adds
// r S / (S + r) times the square of its distance from the mean to the set's sum of squares. That
// term stays for all earlier times, so it enters the Hessian once, times their hazards. A column
// that is constant in each stratum has the distance 0, and thus no curvature from rounding.

#include "consensus/studies/objectives/cox_derivatives.h"

#include <algorithm>

#include "consensus/objectives/linear_derivatives.h"
#include "consensus/objectives/row_basis.h"

namespace starling::objectives {

namespace {

constexpr std::size_t kMovesAhead = 8;  // for which a row is prefetched

// The mean of vectors, weighted by their risks.
class RiskMean {
 public:
  explicit RiskMean(std::size_t size) : mean_(size), distance_(size) {}

  double risk() const { return risk_; }
  const double* mean() const { return mean_.data(); }
  void clear() {
    risk_ = 0;
    std::ranges::fill(mean_, 0.0);
  }
  // a - mean, valid until the next call
  const double* distance(const double* a) {
    for (std::size_t j = 0; j < mean_.size(); ++j) distance_[j] = a[j] - mean_[j];
    return distance_.data();
  }
  // Adds a vector at this distance. Returns the factor of its square in the sum of squares.
  double add(double risk, const double* distance) {
    if (risk == 0) return 0;
    const double before = risk_, share = risk / (risk_ += risk);
    add_scaled(mean_.data(), share, distance, mean_.size());
    return before * share;
  }

 private:
  double risk_ = 0;
  std::vector<double> mean_, distance_;
};

// The score residuals. Each row collects r (A a - V) when it joins and gives it back when it
// leaves, where A is the hazard of the later times in the period, and V that hazard times their
// means.
class Residuals {
 public:
  Residuals(const DataRows& rows, const double* basis, const std::vector<std::uint64_t>& clusters)
      : dense_(rows, basis),
        d_(rows.columns()),
        clusters_(clusters),
        risks_(rows.count()),
        later_means_(d_),
        sums_((std::ranges::max(clusters) + 1) * d_) {}

  double* of(std::uint64_t row) { return &sums_[clusters_[row] * d_]; }
  void move(const Hazards::Move& move) {
    if (move.risk > 0) members_.push_back(move.row);
    risks_[move.row] += move.risk;
    add_scaled(of(move.row), move.risk * later_, dense_.at(move.row), d_);
    add_scaled(of(move.row), -move.risk, later_means_.data(), d_);
  }
  // apart  the mean of the events minus that of the others
  void pass(const Hazards::Time& now, const RiskMean& others, const RiskMean& apart) {
    later_ += now.all;
    add_scaled(later_means_.data(), now.all, others.mean(), d_);
    add_scaled(later_means_.data(), now.all_cross * apart.risk(), apart.mean(), d_);
  }
  void end_period() {
    for (const std::uint64_t row : members_) move({row, -risks_[row]});
    members_.clear();
    later_ = 0;
    std::ranges::fill(later_means_, 0.0);
  }
  std::vector<double> finish() {
    end_period();
    return std::move(sums_);
  }

 private:
  DenseRows dense_;
  const std::size_t d_;
  const std::vector<std::uint64_t>& clusters_;
  std::vector<std::uint64_t> members_;
  double later_ = 0;
  std::vector<double> risks_, later_means_, sums_;
};

}  // namespace

void cox_derivatives(const DataRows& rows, const RiskSets& sets, double least, double l2,
                     const starling_derivatives& wanted) {
  const Hazards hazards(rows, sets, rows.scores(wanted.x));
  const std::vector<Hazards::Move>& moves = hazards.moves;
  const std::size_t d = rows.columns();
  RowSums sums(d, 1, false);
  OuterProducts squares(wanted.hessian ? d : 0);
  DenseRows dense(rows, wanted.basis);
  RiskMean others(d), apart(d);  // the events, seen from the mean of the others
  std::size_t k = 0;
  for (const Hazards::Time& now : hazards.times) {
    if (now.new_period) others.clear();
    apart.clear();
    for (; k < now.events_end; ++k) {
      dense.prefetch(moves[std::min(k + kMovesAhead, moves.size() - 1)].row);
      const auto [row, risk] = moves[k];
      const double* const distance = others.distance(dense.at(row));
      if (k < now.others_end) {
        squares.add((now.earlier + now.all) * others.add(risk, distance), distance);
        continue;
      }
      add_scaled(sums.gradient.data(), -rows.weight(row), distance, d);
      const double* const within = apart.distance(distance);
      squares.add((now.earlier + now.own) * apart.add(risk, within), within);
    }
    add_scaled(sums.gradient.data(), now.own * apart.risk(), apart.mean(), d);
    const double between = now.all_cross * others.risk() * apart.risk();
    squares.add(between + now.earlier * others.add(apart.risk(), apart.mean()), apart.mean());
  }
  if (!rows.penalized_equally()) sums.gradient.back() = 0;  // of the intercept
  sums.loss = std::max(hazards.loss - least, 0.0);
  sums.blocks = squares.finish();
  finish_derivatives(rows, sums, l2, wanted);
}

std::vector<double> cox_residuals(const DataRows& rows, const Hazards& hazards, const double* basis,
                                  const std::vector<std::uint64_t>& cluster_of_row) {
  const std::vector<Hazards::Move>& moves = hazards.moves;
  const std::size_t d = rows.columns();
  Residuals residuals(rows, basis, cluster_of_row);
  DenseRows dense(rows, basis);
  RiskMean others(d), apart(d);
  std::size_t k = 0;
  for (const Hazards::Time& now : hazards.times) {
    if (now.new_period) {
      residuals.end_period();
      others.clear();
    }
    for (; k < now.others_end; ++k) {
      others.add(moves[k].risk, others.distance(dense.at(moves[k].row)));
      residuals.move(moves[k]);
    }
    apart.clear();
    for (std::size_t e = k; e < now.events_end; ++e)
      apart.add(moves[e].risk, apart.distance(others.distance(dense.at(moves[e].row))));
    residuals.pass(now, others, apart);
    for (; k < now.events_end; ++k) {
      const auto [row, risk] = moves[k];
      const double weight = rows.weight(row);
      add_scaled(residuals.of(row), weight - risk * now.own, others.distance(dense.at(row)), d);
      add_scaled(residuals.of(row),
                 (risk * now.own_cross - weight * now.own / now.weight) * apart.risk(),
                 apart.mean(), d);
      residuals.move(moves[k]);
    }
    others.add(apart.risk(), apart.mean());
  }
  return residuals.finish();
}

}  // namespace starling::objectives
