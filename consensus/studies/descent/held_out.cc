// The score of each row becomes the only column of a small model with an intercept. Its coefficient
// is the slope of the calibration, and the functions of the large model serve it unchanged.

#include "consensus/studies/descent/held_out.h"

#include <numeric>
#include <optional>

#include "consensus/objectives/linear_derivatives.h"
#include "consensus/studies/descent/calibration_groups.h"
#include "consensus/studies/descent/sandwich.h"
#include "consensus/studies/objectives/concordance.h"
#include "consensus/studies/objectives/cox_derivatives.h"

namespace starling::descent {

namespace {

using RowValues = std::vector<double>;

// Returns whether the direction moves the usual row. Removes the rows that it moves differently.
//
// noise  the share of its largest entry that is no real move
bool keep_determined(const DataRows& rows, std::size_t outputs, const Column& direction,
                     double noise, std::vector<std::uint64_t>& kept) {
  const RowValues moved = rows.scores(direction.data(), outputs);
  const double least = noise * largest_entry(direction);
  bool moves_all = false;
  for (std::size_t c = 0; c < outputs && !kept.empty(); ++c) {
    const auto move = [&](std::uint64_t row) { return moved[row * outputs + c]; };
    std::vector<std::uint64_t> order = kept;
    const auto middle = order.begin() + std::ssize(order) / 2;
    std::ranges::nth_element(order, middle, {}, move);
    moves_all |= std::abs(move(*middle)) > least;
    std::erase_if(kept,
                  [&](std::uint64_t row) { return std::abs(move(row) - move(*middle)) > least; });
  }
  return moves_all;
}

// Rows with the columns (score - mean score, 1).
class ScoredRows {
 public:
  ScoredRows(const starling_data& all, const RowValues& scores,
             const std::vector<std::uint64_t>& kept) {
    for (const std::uint64_t row : kept) mean_ += scores[row] / static_cast<double>(kept.size());
    for (const std::uint64_t row : kept) values_.insert(values_.end(), {scores[row] - mean_, 1});
    data_.rows = kept.size();
    data_.columns = 2;
    data_.value = values_.data();
    data_.weight_unit = all.weight_unit;
    for (const auto column : {&starling_data::label, &starling_data::offset, &starling_data::weight,
                              &starling_data::time, &starling_data::entry, &starling_data::stratum,
                              &starling_data::trials, &starling_data::cluster}) {
      if (!(all.*column)) continue;
      RowValues& part = parts_.emplace_back();
      for (const std::uint64_t row : kept) part.push_back((all.*column)[row]);
      data_.*column = part.data();
    }
  }
  ScoredRows(const ScoredRows&) = delete;
  ScoredRows& operator=(const ScoredRows&) = delete;

  DataRows rows() const { return {&data_, "the validation"}; }
  double mean_score() const { return mean_; }

 private:
  double mean_ = 0;
  RowValues values_;
  std::vector<RowValues> parts_;
  starling_data data_{};
};

// Newton's method for slope and intercept.
class Calibration {
 public:
  using Pair = std::array<double, 2>;

  Calibration(const Problem& problem, const DataRows& rows) : problem_(problem), rows_(rows) {
    if (problem.survival) sets_.emplace(rows);
  }

  // Moves the free coefficients to their optimum. Returns false if there is none.
  bool fit(Pair& x, bool free_slope) {
    constexpr int kMostSteps = 25, kMostHalvings = 40;
    constexpr double kDone = 1e-6;  // of the scores, or of the residuals of least squares
    evaluate(x);
    for (int steps = 0; steps < kMostSteps; ++steps) {
      const double value = value_;
      Pair step = direction(free_slope);
      const double moved = std::abs(step[0]) + std::abs(step[1]);
      if (!std::isfinite(moved)) return false;
      const bool last = moved < kDone || problem_.quadratic();
      for (int halvings = 0;; ++halvings, step = {step[0] / 2, step[1] / 2}) {
        evaluate({x[0] + step[0], x[1] + step[1]});
        if (value_ <= value || last || halvings == kMostHalvings) break;
      }
      x = {x[0] + step[0], x[1] + step[1]};
      if (last) return true;
    }
    return false;
  }

  // x  the optimum that fit() has just found
  double slope_error(const Pair& x) const {
    const auto m = static_cast<double>(rows_.count());
    if (problem_.sandwich) return std::sqrt(meat(x)) / (m * slope_curvature());
    if (problem_.quadratic()) return std::sqrt(2 * value_ / (m - 2) / slope_curvature());
    if (problem_.quasi) return std::sqrt(pearson(x) / (m - 2) / (m * slope_curvature()));
    const double unit = rows_.data().weight ? rows_.data().weight_unit : 1;
    return 1 / std::sqrt(m * unit * slope_curvature());
  }
  const RiskSets& sets() const { return *sets_; }

 private:
  void evaluate(Pair x) {
    const starling_derivatives wanted{x.data(), nullptr, &value_, g_.data(), h_.data()};
    if (sets_)
      cox_derivatives(rows_, *sets_, least_cox_loss(rows_, *sets_), 0, wanted);
    else
      linear_derivatives(rows_, problem_.loss, 0, wanted);
  }
  // Calls visit(row, first, second) with the derivatives of each row's loss by its score.
  template <class Visit>
  void for_each_row(const Pair& x, Visit visit) const {
    const RowValues scores = rows_.scores(x.data());
    for (std::uint64_t row = 0; row < rows_.count(); ++row) {
      double z = scores[row], second = 0;
      weighted_derivatives(problem_.loss, rows_.label(row), rows_.offset(row), rows_.weight(row),
                           &z, &second);
      visit(row, z, second);
    }
  }
  double pearson(const Pair& x) const {
    double sum = 0;
    for_each_row(x, [&](std::uint64_t, double first, double second) {
      if (second > 0) sum += first * first / second;
    });
    return sum;
  }
  // The squared gradients of the clusters by the slope, apart from what the intercept takes up.
  double meat(const Pair& x) const {
    const std::vector<std::uint64_t> clusters = cluster_numbers(rows_);
    if (std::ranges::max(clusters) == 0) return kNotMeasured;
    RowValues sums(2 * rows_.count());  // clusters x columns
    if (sets_)
      sums =
          cox_residuals(rows_, Hazards(rows_, *sets_, rows_.scores(x.data())), nullptr, clusters);
    else
      for_each_row(x, [&](std::uint64_t row, double first, double) {
        sums[2 * clusters[row]] += first * (rows_.data().value[2 * row] - h_[2] / h_[3]);
      });
    double squares = 0;
    for (std::size_t k = 0; k < sums.size(); k += 2) squares += sums[k] * sums[k];
    return squares;
  }
  double slope_curvature() const { return sets_ ? h_[0] : h_[0] - h_[2] * h_[2] / h_[3]; }
  Pair direction(bool free_slope) const {
    if (sets_) return {-g_[0] / h_[0], 0};
    const double slope = free_slope ? (g_[1] * h_[2] / h_[3] - g_[0]) / slope_curvature() : 0;
    return {slope, -(g_[1] + h_[2] * slope) / h_[3]};
  }

  const Problem& problem_;
  const DataRows& rows_;
  std::optional<RiskSets> sets_;
  double value_ = 0;
  Pair g_{};
  std::array<double, 4> h_{};
};

// Turns rows into what a group adds up of them.
class Tallies {
 public:
  Tallies(const Problem& problem, const DataRows& rows) {
    if (problem.outputs > 1) return;
    // The mean of a label with two values counts both, whatever the model.
    const std::span labels(rows.data().label, rows.count());
    outcomes_ = problem.counts && std::ranges::max(labels) > 1 ? Outcomes::events
                                                               : Outcomes::events_and_others;
    if (problem.survival)
      censored_ =
          1 - std::reduce(labels.begin(), labels.end()) / static_cast<double>(labels.size());
    if (!problem.quadratic()) return;
    low_ = std::ranges::min(labels);
    high_ = std::ranges::max(labels);
    if (low_ == high_ ||
        std::ranges::any_of(labels, [&](double y) { return y > low_ && y < high_; }))
      outcomes_ = Outcomes::none;
  }

  Outcomes outcomes() const { return outcomes_; }
  Tally of(const DataRows& rows, std::uint64_t row, double predicted) const {
    const double weight = rows.weight(row), label = rows.label(row);
    Tally tally{1, weight, weight * label, weight * predicted};
    if (outcomes_ == Outcomes::none) return tally;
    const double trials = rows.data().trials ? rows.data().trials[row] : 1;
    tally.events = trials * (label - low_) / (high_ - low_);
    if (rows.data().trials) tally.events = std::round(tally.events);
    tally.others = trials - tally.events;
    tally.expected_events = trials * (predicted - low_) / (high_ - low_);
    tally.expected_others = censored_.value_or(trials - tally.expected_events);
    return tally;
  }

 private:
  Outcomes outcomes_ = Outcomes::none;
  double low_ = 0, high_ = 1;
  std::optional<double> censored_;  // their share of all rows; a Cox model does not predict them
};

// Softmax: how often the most probable class is right, against its probability.
std::vector<ScoredTally> predict_classes(const DataRows& rows, RowValues scores,
                                         const std::vector<std::uint64_t>& kept, HeldOut& result) {
  std::vector<ScoredTally> all;
  Tally total;
  for (const std::uint64_t row : kept) {
    const std::span z(&scores[row * rows.classes()], rows.classes());
    const auto best = std::ranges::max_element(z);
    double sum = 0;
    for (const double score : z) sum += std::exp(score - *best);
    const double hit = static_cast<double>(best - z.begin()) == rows.label(row),
                 weight = rows.weight(row);
    all.push_back({1 / sum, {1, weight, weight * hit, weight / sum}});
    total.add(all.back().row);
  }
  result.score = total.observed / total.weight;
  return all;
}

std::vector<ScoredTally> predict_labels(const Problem& problem, const ScoredRows& scored,
                                        const Tallies& tallies, HeldOut& result) {
  const DataRows rows = scored.rows();
  const starling_data& data = rows.data();
  Calibration calibration(problem, rows);
  Calibration::Pair x{1, scored.mean_score()};
  if (result.own_intercept > 0) calibration.fit(x, false);
  RowValues scores = rows.scores(x.data()), expected;
  const bool varies = std::ranges::min(scores) < std::ranges::max(scores);
  if (problem.survival)
    expected = Hazards(rows, calibration.sets(), scores).expected_events(rows.count());
  std::vector<ScoredTally> all;
  double squares = 0, weights = 0;
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double z = scores[row] += rows.offset(row), weight = rows.weight(row);
    const double predicted = problem.survival     ? expected[row] / weight
                             : problem.classifies ? 1 / (1 + std::exp(-z))
                             : problem.counts     ? std::exp(z)
                                                  : z;
    all.push_back({z, tallies.of(rows, row, predicted)});
    squares += weight * std::pow(predicted - rows.label(row), 2);
    weights += weight;
  }
  result.score = std::sqrt(squares / weights);
  if (problem.survival || problem.classifies) {
    const double* const trials = problem.sandwich || problem.quasi ? nullptr : data.trials;
    const RankedPairs pairs =
        problem.survival ? concordance(rows, calibration.sets(), scores)
                         : area_under_curve(scores, data.label, data.weight, data.cluster, trials);
    result.score = pairs.share();
    result.score_error = pairs.error();
  }
  if (varies && calibration.fit(x, true)) {
    result.slope = x[0];
    result.slope_error = calibration.slope_error(x);
  }
  if (data.cluster &&
      static_cast<double>(std::ranges::max(cluster_numbers(rows)) + 1) < kFewClusters)
    result.score_error = result.slope_error = kNotMeasured;  // they would be too small
  return all;
}

// The groups and the totals of the site would give the rows that were left out, by subtraction.
bool leaves_small_cell(const DataRows& rows, const Tallies& tallies, const Tally& kept,
                       const CellLimits& limits) {
  Tally all;
  for (std::uint64_t row = 0; row < rows.count(); ++row) all.add(tallies.of(rows, row, 0));
  const auto is_small = [&](double count) {
    return count > 0.5 && count < static_cast<double>(limits.cell);
  };
  return is_small(all.rows - kept.rows) || is_small(all.events - kept.events) ||
         (tallies.outcomes() == Outcomes::events_and_others && is_small(all.others - kept.others));
}

}  // namespace

HeldOut measure_held_out(const Problem& problem, const starling_data& data, const Column& x,
                         const Findings& others, const CellLimits& limits) {
  // An escape is a last step, which still corrects the other coefficients a little.
  constexpr double kFlatNoise = 1e-6, kEscapeNoise = 1e-3;
  const DataRows rows(&data, "the validation");
  const auto outputs = static_cast<std::size_t>(problem.outputs);
  std::vector<std::uint64_t> kept(rows.count());
  std::iota(kept.begin(), kept.end(), std::uint64_t{0});
  bool moves_all = false;
  for (const Column& flat : others.flat)
    moves_all |= keep_determined(rows, outputs, flat, kFlatNoise, kept);
  if (others.escape.size() > 0)
    moves_all |= keep_determined(rows, outputs, others.escape, kEscapeNoise, kept);
  HeldOut result, nothing;
  result.own_intercept = moves_all && !problem.survival;
  result.rows = static_cast<double>(kept.size());
  nothing.outcome = HeldOut::no_fit;
  if (outputs > 1 && result.own_intercept > 0) return nothing;
  if (kept.size() < limits.rows) return nothing;

  const RowValues scores = rows.scores(x.data(), outputs);
  const Tallies tallies(problem, rows);
  std::vector<ScoredTally> all =
      outputs > 1 ? predict_classes(rows, scores, kept, result)
                  : predict_labels(problem, ScoredRows(data, scores, kept), tallies, result);
  Tally total;
  for (const ScoredTally& one : all) total.add(one.row);
  // Few censored rows do not spoil the figures of a Cox model. They only leave it without groups.
  nothing.outcome = HeldOut::few_events;
  if (!has_enough(total, problem.survival ? Outcomes::events : tallies.outcomes(), limits))
    return nothing;
  if (!leaves_small_cell(rows, tallies, total, limits))
    std::ranges::copy(calibration_groups(std::move(all), tallies.outcomes(), limits),
                      result.groups.begin());
  return result;
}

}  // namespace starling::descent
