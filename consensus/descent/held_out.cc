// The score of each row becomes the only column of a small model with an intercept. Its coefficient
// is the slope of the calibration, and the functions of the large model serve it unchanged.

#include "consensus/descent/held_out.h"

#include <numeric>
#include <optional>

#include "consensus/objectives/concordance.h"
#include "consensus/objectives/cox_derivatives.h"
#include "consensus/objectives/linear_derivatives.h"

namespace starling::descent {

namespace {

using RowValues = std::vector<double>;

// Returns whether a flat direction moves the usual row. Removes the rows that one moves
// differently.
bool keep_determined(const DataRows& rows, std::size_t outputs, const std::vector<Column>& flat,
                     std::vector<std::uint64_t>& kept) {
  constexpr double kRounding = 1e-6;
  bool moves_all = false;
  for (const Column& direction : flat) {
    if (kept.empty()) break;
    const RowValues moved = rows.scores(direction.data(), outputs);
    const double least = kRounding * largest_entry(direction);
    for (std::size_t c = 0; c < outputs && !kept.empty(); ++c) {
      const auto move = [&](std::uint64_t row) { return moved[row * outputs + c]; };
      std::vector<std::uint64_t> order = kept;
      const auto middle = order.begin() + std::ssize(order) / 2;
      std::ranges::nth_element(order, middle, {}, move);
      moves_all |= std::abs(move(*middle)) > least;
      std::erase_if(kept,
                    [&](std::uint64_t row) { return std::abs(move(row) - move(*middle)) > least; });
    }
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
                              &starling_data::trials}) {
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

  // After fit().
  double slope_error() const {
    const auto m = static_cast<double>(rows_.count());
    double weight = 0;
    for (std::uint64_t row = 0; row < rows_.count(); ++row) weight += rows_.weight(row);
    if (problem_.quadratic()) return std::sqrt(2 * value_ / (m - 2) / slope_curvature());
    // Trials are observations. Other weights do not add any.
    const double unit = rows_.data().trials ? rows_.data().weight_unit : m / weight;
    return 1 / std::sqrt(m * unit * slope_curvature());
  }
  const RiskSets& sets() const { return *sets_; }

 private:
  void evaluate(Pair x) {
    const starling_derivatives wanted{x.data(), nullptr, &value_, g_.data(), h_.data()};
    if (sets_)
      cox_derivatives(rows_, *sets_, least_cox_loss(rows_, *sets_), 0, wanted);
    else
      linear_derivatives(rows_, problem_.loss(), 0, 1, wanted);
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

// What a group adds up of one row.
struct Prediction {
  double score, observed, predicted, weight, trials;
};

// About a tenth of the rows in each group. Returns false if even all rows are too small a group.
//
// binary  a label is the share of its trials that had the event
bool fill_groups(std::vector<Prediction> all, bool has_events, bool binary, HeldOut& result) {
  constexpr double kLeastEvents = 3;
  struct Sums {
    double rows = 0, weight = 0, observed = 0, predicted = 0, events = 0, others = 0;
  };
  std::ranges::stable_sort(all, {}, &Prediction::score);
  const double least_rows = std::max<double>(
      kLeastHeldOutRows, std::ceil(static_cast<double>(all.size()) / HeldOut::kMostGroups));
  std::vector<Sums> groups;
  Sums open;
  const auto add = [](Sums& to, const Sums& more) {
    for (const auto sum : {&Sums::rows, &Sums::weight, &Sums::observed, &Sums::predicted,
                           &Sums::events, &Sums::others})
      to.*sum += more.*sum;
  };
  for (const Prediction& p : all) {
    add(open, {1, p.weight, p.weight * p.observed, p.weight * p.predicted, p.trials * p.observed,
               p.trials * (1 - p.observed)});
    if (open.rows >= least_rows && (!has_events || open.events >= kLeastEvents) &&
        (!binary || open.others >= kLeastEvents))
      groups.push_back(std::exchange(open, {}));
  }
  if (groups.empty()) return false;
  add(groups.back(), open);
  for (std::size_t k = 0; k < groups.size(); ++k)
    result.groups.at(k) = {groups[k].rows, groups[k].observed / groups[k].weight,
                           groups[k].predicted / groups[k].weight};
  return true;
}

// Softmax: how often the most probable class is right, against its probability.
std::vector<Prediction> predict_classes(const DataRows& rows, RowValues scores,
                                        const std::vector<std::uint64_t>& kept, HeldOut& result) {
  std::vector<Prediction> all;
  double right = 0, weight = 0;
  for (const std::uint64_t row : kept) {
    const std::span z(&scores[row * rows.classes()], rows.classes());
    const auto best = std::ranges::max_element(z);
    double sum = 0;
    for (const double score : z) sum += std::exp(score - *best);
    const double hit = static_cast<double>(best - z.begin()) == rows.label(row);
    all.push_back({1 / sum, hit, 1 / sum, rows.weight(row), 1});
    right += rows.weight(row) * hit;
    weight += rows.weight(row);
  }
  result.score = right / weight;
  return all;
}

std::vector<Prediction> predict_labels(const Problem& problem, const ScoredRows& scored,
                                       HeldOut& result) {
  const DataRows rows = scored.rows();
  Calibration calibration(problem, rows);
  Calibration::Pair x{1, scored.mean_score()};
  if (result.own_intercept > 0) calibration.fit(x, false);
  RowValues scores = rows.scores(x.data()), expected;
  if (problem.survival)
    expected = Hazards(rows, calibration.sets(), scores).expected_events(rows.count());
  std::vector<Prediction> all;
  double squares = 0, weights = 0;
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    const double z = scores[row] += rows.offset(row), weight = rows.weight(row);
    const double predicted = problem.survival     ? expected[row] / weight
                             : problem.classifies ? 1 / (1 + std::exp(-z))
                             : problem.counts     ? std::exp(z)
                                                  : z;
    all.push_back(
        {z, rows.label(row), predicted, weight, rows.data().trials ? rows.data().trials[row] : 1});
    squares += weight * std::pow(predicted - rows.label(row), 2);
    weights += weight;
  }
  result.score = problem.survival ? concordance(rows, calibration.sets(), scores).share()
                 : problem.classifies
                     ? area_under_curve(scores, rows.data().label, rows.data().weight).share()
                     : std::sqrt(squares / weights);
  if (calibration.fit(x, true)) {
    result.slope = x[0];
    result.slope_error = calibration.slope_error();
  }
  return all;
}

}  // namespace

HeldOut measure_held_out(const Problem& problem, const starling_data& data, const Column& x,
                         const std::vector<Column>& flat) {
  const DataRows rows(&data, "the validation");
  const auto outputs = static_cast<std::size_t>(problem.outputs);
  std::vector<std::uint64_t> kept(rows.count());
  std::iota(kept.begin(), kept.end(), std::uint64_t{0});
  HeldOut result, nothing;
  result.own_intercept = keep_determined(rows, outputs, flat, kept) && !problem.survival;
  result.rows = static_cast<double>(kept.size());
  nothing.outcome = HeldOut::no_fit;
  if (outputs > 1 && result.own_intercept > 0) return nothing;
  if (kept.size() < kLeastHeldOutRows) return nothing;
  const RowValues scores = rows.scores(x.data(), outputs);
  const std::vector<Prediction> all =
      outputs > 1 ? predict_classes(rows, scores, kept, result)
                  : predict_labels(problem, ScoredRows(data, scores, kept), result);
  nothing.outcome = HeldOut::few_events;
  const bool has_events = !problem.quadratic() && outputs == 1;
  if (fill_groups(all, has_events, has_events && !problem.counts, result)) return result;
  // Few censored rows do not spoil the figures of a Cox model, but its groups would show them.
  HeldOut unused;
  return problem.survival && fill_groups(all, true, false, unused) ? result : nothing;
}

}  // namespace starling::descent
