#include "consensus/execution/agreement_round.h"

#include <algorithm>

namespace starling::execution {

template <class Real>
AgreementRound<Real>::AgreementRound(const Settings& settings, Context<Real>& context,
                                     std::vector<double> optimum, SharedDistances* distances)
    : settings_(settings), context_(context), optimum_(std::move(optimum)), distances_(distances) {
  if (settings.stop.relative_error <= 0) return;
  if (settings.stop.gradient_norm > 0)
    throw SettingsError(
        "shared.stop.gradient_norm and shared.stop.relative_error are both set; set only one");
  if (optimum_.size() != context.dimension())
    throw SettingsError("shared.stop.relative_error: the optimum of objective \"" +
                        settings.objective.kind + "\" is not known; use shared.stop.gradient_norm");
}

template <class Real>
void AgreementRound<Real>::take_check(const MonitorReport& report, bool is_exact) {
  report_ = report;
  exact_ = is_exact;
  checked_ = true;
}

template <class Real>
void AgreementRound<Real>::begin(int steps) {
  steps_ = steps;
  piggyback.vote = std::exchange(checked_, false) && report_.gradient_bound >= 0 &&
                   report_.gradient_bound <= (exact_ ? settings_.stop.gradient_norm : near_);
  if (piggyback.vote) voted_x_ = context_.state("x");
  piggyback.bound = report_.gradient_bound;
  if (std::isnan(piggyback.bound) && !settings_.mixing.robust()) requests |= Piggyback::kDiverged;
  if (settings_.stop.relative_error > 0) {
    if (!distances_) piggyback.table.assign(context_.parameters().matrix.graph.nodes(), -1);
    const double square = squared_distance();  // the maximum that spreads it would drop a NaN
    (distances_ ? distances_->squares : piggyback.table)[context_.rank()] =
        std::isnan(square) ? HUGE_VAL : square;
  }
  const auto track = [](double& mean, double& entered, double now) {
    mean += now - std::exchange(entered, now);
  };
  entered_any_value_ |= context_.has_value();
  if (!settings_.mixing.robust() || std::isfinite(context_.last_value()))
    track(piggyback.objective, entered_value_, context_.last_value());
  track(piggyback.disagreement, entered_disagreement_, report_.change * report_.change);
  track(piggyback.drift, entered_drift_, context_.drift());
  enter_requests();
}

template <class Real>
void AgreementRound<Real>::enter_requests() {
  piggyback.requests = requests | (context_.take_late() ? Piggyback::kLate : 0);
  piggyback.stopper = requests & Piggyback::kStop ? context_.rank() + 1 : 0;
}

template <class Real>
bool AgreementRound<Real>::conclude(bool has_own_steps) {
  // More late gradients are expected after five late rounds in a row, or if over a fifth of the
  // rounds are late. Nodes of equal speed may fall into a rhythm, and a third can then diverge.
  constexpr int kWeightOfLate = 4, kUsuallyLate = 5 * kWeightOfLate;
  if (entered_any_value_ && !settings_.privacy.on()) progress.objective = piggyback.objective;
  // A tracked mean that falls fast may be below 0 for a moment, which says nothing.
  if (checks_.any() && piggyback.disagreement > 0)
    progress.consensus_error = std::sqrt(piggyback.disagreement);
  if (piggyback.drift > 0) progress.drift = piggyback.drift;
  progress.gradient_bound = piggyback.bound;
  checks_.report(settings_.stop, report_.contraction, piggyback.bound);
  const bool late = piggyback.requests & Piggyback::kLate;
  lateness_ = std::clamp(lateness_ + (late ? kWeightOfLate : -1), 0, kUsuallyLate);
  if (lateness_ == kUsuallyLate) context_.expect_late_gradients();
  if (certify_ && !piggyback.vote) near_ /= 2;
  certify_ = piggyback.vote && !exact_ && (late || has_own_steps);
  std::optional<Vector<Real>> voted = std::exchange(voted_x_, std::nullopt);
  if (!piggyback.vote || certify_) return false;
  if (!voted) return true;
  context_.state("x").swap(*voted);
  progress.step -= static_cast<std::uint64_t>(steps_);
  return true;
}

template <class Real>
double AgreementRound<Real>::squared_distance() const {
  const Vector<Real>& x = context_.state("x");
  double sum = 0;
  for (Eigen::Index k = 0; k < x.size(); ++k) {
    const double difference = static_cast<double>(x[k]) - optimum_[static_cast<std::size_t>(k)];
    sum += difference * difference;
  }
  return sum;
}

template <class Real>
bool AgreementRound<Real>::measure_error(bool is_common) {
  const auto mean_of = [&](const std::vector<double>& squares) {
    double sum = 0;
    for (std::size_t i = 0; i < squares.size(); ++i)
      sum += context_.parameters().matrix.stationary[i] * squares[i];
    return sum;
  };
  if (!is_common && distances_ && std::exchange(distances_->step, progress.step) != progress.step)
    distances_->sum = mean_of(distances_->squares);
  const double sum = is_common    ? squared_distance()
                     : distances_ ? distances_->sum
                                  : mean_of(piggyback.table);
  if (start_distance_ < 0) start_distance_ = sum;
  progress.relative_error = start_distance_ > 0 ? std::sqrt(sum / start_distance_) : 0;
  return progress.relative_error <= settings_.stop.relative_error;
}

template <class Real>
void AgreementRound<Real>::forget(bool also_checks) {
  piggyback.objective = entered_value_ = 0;
  piggyback.disagreement = entered_disagreement_ = piggyback.drift = entered_drift_ = 0;
  if (!also_checks) return;
  entered_any_value_ = false;
  report_ = {};
}

// Checkpoints store this order.
template <class Real>
void AgreementRound<Real>::carry(ScalarArchive& archive, bool uses_sums) {
  if (uses_sums) return archive(start_distance_);
  archive(entered_value_, entered_disagreement_, entered_drift_, entered_any_value_,
          start_distance_, report_.gradient_bound, report_.change, report_.contraction);
  checks_.carry(archive);
  archive(progress.objective, progress.consensus_error, progress.drift, progress.gradient_bound,
          progress.relative_error, certify_, near_, lateness_);
}

template class AgreementRound<float>;
template class AgreementRound<double>;

}  // namespace starling::execution
