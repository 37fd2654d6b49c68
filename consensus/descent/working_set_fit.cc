#include "consensus/descent/working_set_fit.h"

#include <algorithm>
#include <functional>
#include <ranges>

#include "consensus/descent/gap_bound.h"
#include "consensus/descent/used_columns.h"

namespace starling::descent {

namespace {

// The gradient norm of a set falls by these factors before a check: a new set, and a confirmed one.
constexpr double kFallOfNewSet = 0.1, kFallOfKnownSet = 0.001;

}  // namespace

template <class Real>
WorkingSetFit<Real>::WorkingSetFit(Context<Real>& self, Vector<Real>& model)
    : self_(self),
      model_(model),
      has_sets_(self.parameters().nonsmooth.l1 > 0 && may_leave_columns_out(self.parameters()) &&
                whole_.columns() >= kLeastColumnsForSets) {
  if (!has_sets_) return;
  all_.keep_in(fit_, "all.");
  fit_.keep("working_set", set_);
  fit_.keep("all.means", means_);
  fit_.keep("next_check", next_check_);
  fit_.keep("last_norm", last_norm_);
}

template <class Real>
Problem WorkingSetFit<Real>::problem_of_set() const {
  if (set_.size() == 0) return whole_;
  return {self_.parameters(), self_.data(), whole_.full_dimension, whole_.precision, set_};
}

template <class Real>
ColumnScales WorkingSetFit<Real>::scales_of_set(const Problem& part) const {
  Column figures = Column::Zero(means_.size() > 0 ? part.columns() : 0);
  for (Index j = 0, own = 0; j < means_.size(); ++j)
    if (whole_.column_of(j * whole_.outputs) == part.column_of(own * part.outputs))
      figures[own++] = means_[j];
  return ColumnScales::of(part, figures);
}

// For each column: its steepest way down from 0, as a multiple of l1. Above 1, it wants to move.
// It is infinite for a column that has a coefficient, and for the last, which each set needs.
template <class Real>
std::vector<double> WorkingSetFit<Real>::urges_at(const Iterate& point) const {
  std::vector<double> urges(static_cast<std::size_t>(whole_.columns()));
  for (Index k = 0; double& urge : urges)
    for (Index c = 0; c < whole_.outputs; ++c, ++k) {
      const double slope = point.gradient[k];
      if (point.x[k] != 0 || whole_.l1[k] == 0)
        urge = INFINITY;
      else if (slope > 0 ? whole_.lower[k] < 0 : whole_.upper[k] > 0)
        urge = std::max(urge, std::abs(slope) / whole_.l1[k]);
    }
  urges.back() = INFINITY;
  return urges;
}

template <class Real>
bool WorkingSetFit<Real>::has_all_that_move(const Iterate& point) const {
  for (Index k = 0; k < whole_.dimension; ++k)
    if (whole_.slope_of(k, point.x[k], point.gradient[k]) != 0 &&
        !std::ranges::binary_search(set_, static_cast<double>(whole_.column_of(k))))
      return false;
  return true;
}

// keeps_set  the new set contains the old one, so that there can be no cycle
template <class Real>
Column WorkingSetFit<Real>::choose(const Iterate& point, bool keeps_set) const {
  constexpr double kLeastUrge = 0.7;  // such a column may soon want to move
  constexpr Index kGrowth = 3, kColumnsPerFirst = 32;
  if (!std::isfinite(point.value)) return {};
  std::vector<double> urges = urges_at(point);
  const auto column = [&](std::size_t j) {
    return static_cast<double>(whole_.column_of(static_cast<Index>(j) * whole_.outputs));
  };
  for (std::size_t j = 0; keeps_set && j < urges.size(); ++j)
    if (std::ranges::binary_search(set_, column(j))) urges[j] = INFINITY;
  const Index room = std::max<Index>(kGrowth * std::ranges::count(urges, INFINITY),
                                     whole_.columns() / kColumnsPerFirst);
  std::vector<double> high(
      std::from_range, urges | std::views::filter([](double urge) { return urge >= kLeastUrge; }));
  double least = kLeastUrge;
  if (std::ssize(high) > room) {
    std::ranges::nth_element(high, high.begin() + room, std::greater());
    least = high[static_cast<std::size_t>(room)];
  }
  std::vector<double> chosen;
  for (std::size_t j = 0; j < urges.size(); ++j)
    if (urges[j] >= least) chosen.push_back(column(j));
  if (2 * std::ssize(chosen) > whole_.columns()) return {};
  return Eigen::Map<const Column>(chosen.data(), std::ssize(chosen));
}

template <class Real>
Task<bool> WorkingSetFit<Real>::begin_set(const Iterate& point, bool keeps_set) {
  set_ = choose(point, keeps_set);
  last_norm_ = length_of(whole_.subgradient(point.x, point.gradient));
  next_check_ = kFallOfNewSet * last_norm_;
  whole_.widen(point.x, model_);
  part_.emplace(self_, fit_, problem_of_set()).go_on();
  const Problem& part = part_->f.problem();
  auto beginning = whole_.intercept ? part_->begin(part.narrowed(model_), scales_of_set(part))
                                    : part_->begin(part.narrowed(model_));
  co_await beginning;
  co_return true;
}

template <class Real>
Task<bool> WorkingSetFit<Real>::begin() {
  if (!self_.fresh()) {
    part_.emplace(self_, fit_, problem_of_set()).resume();
    part_->f.problem().widen(part_->here.x, model_);
    co_return true;
  }
  Column start = whole_.narrowed(model_);
  if (has_sets_) {
    ColumnScales scales = co_await all_.column_scales();  // it also sets the units of its sums
    means_ = std::move(scales.means);
    const Iterate point = co_await all_.start(std::move(start), Order::gradient);
    co_await begin_set(point, false);
  } else {
    part_.emplace(self_, fit_, whole_);
    co_await part_->begin(std::move(start));
  }
  co_await check_if_due();
  co_return true;
}

template <class Real>
Task<bool> WorkingSetFit<Real>::step() {
  auto stepping = part_->step();
  co_await stepping;
  co_await check_if_due();
  co_return true;
}

template <class Real>
Task<bool> WorkingSetFit<Real>::check_if_due() {
  for (;;) {
    part_->f.problem().widen(part_->here.x, model_);
    if (set_.size() == 0 || !std::isfinite(part_->here.value)) break;
    const bool has_ended = fit_.verdict != Fit::Verdict::running;
    if (!has_ended && fit_.gradient_norm > next_check_) {
      fit_.gradient_norm = std::max(fit_.gradient_norm, last_norm_);  // nobody knows a later one
      break;
    }
    const Column x = whole_.narrowed(model_);
    const Iterate point = co_await all_.at_accepted(x, Order::gradient);
    if (std::isfinite(point.value) && has_all_that_move(point)) {
      last_norm_ = fit_.gradient_norm;
      next_check_ = kFallOfKnownSet * last_norm_;
      fit_.is_confirmed = fit_.is_confirmed && is_proven(whole_, self_.data(), point);
      break;
    }
    co_await begin_set(point, has_ended);
    next_check_ = std::min(next_check_, fit_.gradient_norm / 2);  // a step comes first
  }
  co_return true;
}

template class WorkingSetFit<float>;
template class WorkingSetFit<double>;

}  // namespace starling::descent
