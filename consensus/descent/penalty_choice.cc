#include "consensus/descent/penalty_choice.h"

#include <array>
#include <numeric>

#include "consensus/descent/newton_fit.h"
#include "consensus/descent/side_by_side.h"
#include "consensus/descent/used_columns.h"
#include "consensus/descent/working_set_fit.h"
#include "consensus/program/penalty_list.h"

namespace starling::descent {

namespace {

using Point = PenaltyPath::Point;

// The penalties in the order in which they are tried.
class Candidates {
 public:
  explicit Candidates(const ObjectiveSettings& settings)
      : l1_(PenaltyList::of(settings.l1_path).value_or(PenaltyList{{settings.l1}})),
        l2_(PenaltyList::of(settings.l2_path).value_or(PenaltyList{{settings.l2}})) {
    if (is_auto()) return;
    for (std::size_t k = 0; k < std::max(l1_.values.size(), l2_.values.size()); ++k)
      listed_.push_back({l1_.at(k, 0), l2_.at(k, 0)});
    std::ranges::stable_sort(listed_, std::greater(),
                             [](const Point& point) { return std::pair(point.l1, point.l2); });
  }

  bool is_auto() const { return l1_.is_auto || l2_.is_auto; }
  bool follows_l1() const { return l1_.is_auto; }

  // first  the value of the penalty that leads
  // range  the largest unit of a column over the smallest
  void begin_at(double first, double range) {
    strength_ = first / (follows_l1() ? l1_ : l2_).values[0];
    felt_by_all_ = strength_ / (follows_l1() ? range : range * range);
  }

  std::optional<Point> after(const PenaltyPath& path) {
    constexpr double kStepOfL1 = 2, kStepOfL2 = 3.1622776601683795;
    const std::size_t done = path.points.size();
    if (!is_auto()) return done < listed_.size() ? std::optional(listed_[done]) : std::nullopt;
    if (has_ended(path)) return {};
    if (done > 0) strength_ /= follows_l1() ? kStepOfL1 : kStepOfL2;
    return Point{l1_.at(0, strength_), l2_.at(0, strength_)};
  }

 private:
  bool has_ended(const PenaltyPath& path) const {
    constexpr std::size_t kPatience = 2, kLeast = 5, kMost = 60;
    constexpr double kLeastGain = 1e-5, kClearRise = 0.01, kWeak = 0.01;
    const auto& points = path.points;
    if (points.size() < kLeast || points.size() == kMost) return points.size() == kMost;
    const auto latest = std::span(points).last(kPatience);
    const double before =
        std::ranges::min(std::span(points).first(points.size() - kPatience), {}, &Point::loss).loss;
    const double now = std::ranges::min(latest, {}, &Point::loss).loss;
    if (now < (1 - kLeastGain) * before) return false;
    return strength_ <= kWeak * felt_by_all_ ||
           (now > before && latest.back().loss > (1 + kClearRise) * before);
  }

  const PenaltyList l1_, l2_;
  std::vector<Point> listed_;
  double strength_ = 0, felt_by_all_ = 0;
};

template <class Real>
class CrossValidation {
 public:
  CrossValidation(Context<Real>& self, const ObjectiveSettings& settings)
      : self_(self), settings_(settings), candidates_(settings) {}

  Task<bool> run(PenaltyPath& path) {
    auto asking = self_.compute([this](Objective& objective) { take_rows(objective); });
    co_await asking;
    co_await find_used_columns(self_, true);
    co_await make_folds();
    if (candidates_.is_auto()) co_await begin_path();
    while (std::optional<Point> point = candidates_.after(path)) {
      auto fitting = lanes_->run([&](std::size_t k) { return fit(folds_[k], *point); });
      co_await fitting;
      co_await measure(*point);
      path.points.push_back(*point);
      if (&path.best() == &path.points.back()) take_mean_model();
    }
    if (!std::isfinite(path.best().loss))
      throw SettingsError(
          "shared.objective: no penalty gives a finite held-out loss; check the rows for extreme "
          "values");
    co_return true;
  }

 private:
  struct Fold {
    RunParameters parameters;
    Context<Real>* lane = nullptr;
    double share = 1;              // of its training rows, by weight
    std::vector<double> held_out;  // a weight for each row that may be held out
    double held_out_weight = 0;    // of all nodes
    std::optional<WorkingSetFit<Real>> lbfgs;
  };

  bool uses_test_rows() const { return data_.fold == nullptr; }

  void take_rows(Objective& objective) {
    const RowLoss loss = self_.parameters().fit.loss;
    passes_.emplace(data_, loss, objective.may_copy());
    held_out_ = uses_test_rows() ? objective.test_rows().data : data_;
    if (held_out_.rows > 0) passes_of_held_out_.emplace(held_out_, loss, false);
  }

  // What one held-out row counts in the mean of all nodes, over its share of the rows here.
  double held_out_share() const {
    return uses_test_rows() ? static_cast<double>(held_out_.rows) : self_.share(self_.rank());
  }

  // The weights of each fold have the mean 1 over all nodes, as those of the run have.
  Task<bool> make_folds() {
    const DataRows rows(data_), others(held_out_);
    folds_.resize(settings_.folds);
    std::vector<double> sums(folds_.size());
    for (std::size_t k = 0; k < folds_.size(); ++k) {
      std::vector<double>& weights = folds_[k].held_out;
      for (std::uint64_t row = 0; row < others.count(); ++row) {
        const bool is_out = uses_test_rows() || data_.fold[row] == static_cast<double>(k);
        sums[k] += weights.emplace_back(is_out ? others.weight(row) : 0);
      }
      if (others.count() > 0) sums[k] *= held_out_share() / static_cast<double>(others.count());
    }
    sums = co_await sum_wide(self_, sums);
    lanes_.emplace(self_, *passes_);
    for (std::size_t k = 0; k < folds_.size(); ++k) {
      Fold& fold = folds_[k];
      fold.held_out_weight = sums[k];
      if (!uses_test_rows()) fold.share = 1 - sums[k];
      require_rows(fold);
      std::vector<double> weights(rows.count());
      for (std::uint64_t row = 0; row < rows.count(); ++row)
        weights[row] =
            (rows.weight(row) - (uses_test_rows() ? 0 : fold.held_out[row])) / fold.share;
      fold.parameters = parameters_of_folds();
      fold.lane = &lanes_->add_lane(fold.parameters, std::move(weights));
      fold.lane->state("x") = self_.state("x");
    }
    co_return true;
  }

  void require_rows(const Fold& fold) const {
    constexpr double kRounding = 1e-12;
    if (fold.held_out_weight > 0 && fold.share > kRounding) return;
    throw SettingsError("shared.objective.folds = " + std::to_string(folds_.size()) +
                        (uses_test_rows() ? ": no node has local.test_data to choose the penalty"
                                          : ": a fold has no rows; use fewer folds"));
  }

  RunParameters parameters_of_folds() const {
    constexpr double kGainOfLargeFit = 1e-6;
    RunParameters parameters = self_.parameters();
    parameters.mix = self_.sum_plan();
    parameters.fit.stop = {};
    parameters.fit.confirms = false;
    if (!problem_of(self_).is_small) parameters.fit.least_gain = kGainOfLargeFit;
    return parameters;
  }

  // Hessians share no pass, unlike gradients. But least squares needs only one.
  bool takes_newton() const {
    const RunParameters& run = self_.parameters();
    const bool has_hessian = run.algorithm.kind.ends_with("newton");
    return has_hessian && (run.fit.quadratic() || !has_costly_passes(run.constants.size));
  }

  // l1 holds all coefficients at 0 from the steepest slope of the model without any. l2 does so
  // roughly from the curvature of the largest column.
  Task<bool> begin_path() {
    constexpr double kStrongL2 = 10;
    RunParameters null = parameters_of_folds();
    null.nonsmooth = {.lower = 0, .upper = 0};
    null.fit.l2 = 0;
    Fit own;
    LbfgsFit<Real> fit(self_, own,
                       Problem(null, data_, static_cast<Index>(self_.dimension()),
                               problem_of(self_).precision, self_.fit().used_columns));
    const Problem& problem = fit.f.problem();
    co_await fit.begin(Column::Zero(problem.dimension));
    for (int steps = 0; own.verdict == Fit::Verdict::running && steps < kMostNullSteps; ++steps)
      co_await fit.step();
    // The root mean square of each column in the file, and the same in x.
    const Index count = problem.dimension - (problem.intercept ? problem.outputs : 0);
    const Column in_x = problem.l2_factors.head(count).cwiseSqrt().cwiseInverse();
    const Column units = problem.intercept ? in_x : Column(fit.pairs.scales().diagonal.cwiseSqrt());
    const double largest = units.maxCoeff(), range = largest / units.minCoeff();
    const double steepest = std::isfinite(fit.here.value)
                                ? largest_entry(fit.here.gradient.head(count).cwiseProduct(in_x))
                                : 0;
    // That of a model with the logarithm as its link grows with the labels.
    const double curvature =
        problem.counts ? std::max(1.0, fit.here.value) : problem.curvature_beside_l2;
    candidates_.begin_at(candidates_.follows_l1() ? (steepest > 0 ? steepest : 1)
                                                  : kStrongL2 * curvature * largest * largest,
                         range);
    co_return true;
  }

  Task<bool> fit(Fold& fold, Point penalty) {
    constexpr auto kCurvature = std::to_array<std::string_view>(
        {"guess.units", "guess.matrices", "guess.products", "guess.count", "guess.l2", "s.", "y.",
         "factor", "pairs.l2"});
    Context<Real>& lane = *fold.lane;
    const double factor = settings_.penalizes_sum ? 1 / fold.share : 1;
    const bool had_l1 = fold.parameters.nonsmooth.l1 > 0;
    const bool inherits = fold.lbfgs && !fold.lbfgs->has_sets() && had_l1 == (penalty.l1 > 0);
    Fit next = inherits ? lane.fit().heir(kCurvature) : Fit();
    fold.lbfgs.reset();
    fold.parameters.nonsmooth.l1 = factor * penalty.l1;
    fold.parameters.fit.l2 = factor * penalty.l2;
    Fit& progress = lane.fit() = std::move(next);
    progress.used_columns = self_.fit().used_columns;
    auto& x = lane.state("x");
    if (takes_newton()) {
      Fit own;
      NewtonFit<Real> newton(lane, own, problem_of(lane));
      co_await newton.solve_from(x.template cast<double>());
      x = newton.here.x.template cast<Real>();
      co_return true;
    }
    WorkingSetFit<Real>& lbfgs = fold.lbfgs.emplace(lane, x);
    co_await lbfgs.begin();
    for (int steps = 0; progress.verdict == Fit::Verdict::running && steps < kMostSteps; ++steps)
      co_await lbfgs.step();
    co_return true;
  }

  Task<bool> measure(Point& point) {
    std::vector<double> losses(folds_.size());
    std::vector<Column> models;
    std::vector<SharedPasses::Request> requests;
    models.reserve(folds_.size());
    for (std::size_t k = 0; k < folds_.size(); ++k) {
      const Column& x = models.emplace_back(folds_[k].lane->state("x").template cast<double>());
      requests.push_back(
          {folds_[k].held_out.data(), 0, {x.data(), nullptr, &losses[k], nullptr, nullptr}, {}});
    }
    auto passing = self_.compute([&](Objective&) {
      if (passes_of_held_out_) passes_of_held_out_->serve(requests);
    });
    co_await passing;
    for (double& loss : losses) loss *= held_out_share();
    losses = co_await sum_wide(self_, losses);
    const auto count = static_cast<double>(folds_.size());
    for (std::size_t k = 0; k < folds_.size(); ++k) losses[k] /= folds_[k].held_out_weight;
    point.loss = std::accumulate(losses.begin(), losses.end(), 0.0) / count;
    double squares = 0;
    for (const double loss : losses) squares += (loss - point.loss) * (loss - point.loss);
    point.error = std::sqrt(squares / (count - 1) / count);
    if (std::isnan(point.loss)) point.loss = INFINITY;
    co_return true;
  }

  // With l1, the mean would have the coefficients of all folds. Those that most lack stay 0.
  void take_mean_model() {
    auto& x = self_.state("x");
    std::vector<const Vector<Real>*> models;
    for (Fold& fold : folds_) models.push_back(&fold.lane->state("x"));
    for (Index k = 0; k < x.size(); ++k) {
      Real sum = 0;
      std::size_t zeros = 0;
      for (const Vector<Real>* const model : models) {
        sum += (*model)[k];
        zeros += (*model)[k] == 0;
      }
      x[k] = 2 * zeros > models.size() ? 0 : sum / static_cast<Real>(models.size());
    }
  }

  static constexpr int kMostNullSteps = 100, kMostSteps = 5000;
  Context<Real>& self_;
  const ObjectiveSettings& settings_;
  const starling_data data_ = self_.data();
  starling_data held_out_{};
  Candidates candidates_;
  std::optional<SharedPasses> passes_, passes_of_held_out_;
  std::optional<SideBySide<Real>> lanes_;
  std::deque<Fold> folds_;
};

}  // namespace

template <class Real>
Task<bool> compare_penalties(Context<Real>& self, const ObjectiveSettings& settings,
                             PenaltyPath& path) {
  CrossValidation<Real> validation(self, settings);
  auto running = validation.run(path);
  co_return co_await running;
}

template Task<bool> compare_penalties(Context<float>&, const ObjectiveSettings&, PenaltyPath&);
template Task<bool> compare_penalties(Context<double>&, const ObjectiveSettings&, PenaltyPath&);

}  // namespace starling::descent
