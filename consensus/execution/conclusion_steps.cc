// What a run does on exact sums beside the steps of its algorithm: the choice of the penalty before
// them; and after them the check of the optimum, the test figures, and the word to end.

#include "consensus/descent/confirmation.h"
#include "consensus/descent/exact_sum.h"
#include "consensus/descent/penalty_choice.h"
#include "consensus/descent/scoring.h"
#include "consensus/descent/used_columns.h"
#include "consensus/execution/runner.h"
#include "consensus/monitoring/final_value.h"

namespace starling::execution {

namespace {
struct Interrupted : std::exception {};
}  // namespace

template <class Real>
Task<bool> Runner<Real>::conclude() {
  auto& piggyback = round_.piggyback;
  if (checks_) {
    co_await check_optimum();
  } else if (evaluates_) {
    auto evaluating = objective_at_own_model(context_, watch_.reach());
    const double value = co_await evaluating;
    if (!std::isnan(value)) round_.progress.objective = value;
  }
  if (scores_ && context_.fit().verdict != Fit::Verdict::failed) co_await score_test_rows();
  round_.progress.is_confirmed =
      status_ == RunStatus::converged && (context_.fit().is_confirmed || relative());
  // All nodes have the verdict, but they still tell each other. If a link broke during the last
  // mix, one node would otherwise leave with a model that its neighbors cannot confirm.
  if (const Fit::Verdict verdict = context_.fit().verdict; verdict != Fit::Verdict::running) {
    piggyback.vote = verdict != Fit::Verdict::failed;
    if (!piggyback.vote) piggyback.requests |= Piggyback::kDiverged;
    auto spreading = context_.mix_scalars(watch_.reach(), piggyback);
    co_await spreading;
  }
  has_concluded_ = true;
  co_return true;
}

// Work without steps makes each of its sums an agreement round for the requests to end.
template <class Real>
void Runner<Real>::listen_in_sums(std::function<void()> before_each) {
  context_.before_sum = [this, before_each = std::move(before_each)] {
    if (round_.piggyback.requests & Piggyback::kInterruptions) throw Interrupted();
    if (own_steps()) round_.requests = context_.timed(round_.requests);
    before_each();
    context_.attach_piggyback(&round_.piggyback);
  };
}

template <class Real>
void Runner<Real>::end_as_interrupted() {
  const std::uint32_t requests = round_.piggyback.requests;
  scores_ = false;
  if (!own_steps()) round_.progress.step = step_;  // not that of the model which had the vote
  status_ = requests & Piggyback::kOutOfTime ? status_without_budget()
            : requests & Piggyback::kStop    ? RunStatus::stopped
                                             : RunStatus::left;
}

// A snapshot has the result. Each other view compares the penalties again, because it may have
// other rows, or a member that knows nothing of the last one.
template <class Real>
Task<bool> Runner<Real>::choose_penalty() {
  using Point = PenaltyPath::Point;
  constexpr Index kNumbers = sizeof(Point) / sizeof(double);
  if (!settings_.objective.chooses_penalty()) co_return false;
  context_.fit().keep("penalties", kept_path_);
  PenaltyPath path;
  for (Index k = 0; k + kNumbers <= kept_path_.size(); k += kNumbers)
    path.points.push_back({kept_path_[k], kept_path_[k + 1], kept_path_[k + 2], kept_path_[k + 3]});
  if (path.points.empty()) {
    const Piggyback before = round_.piggyback;
    listen_in_sums([&] {
      round_.enter_requests();
      round_.progress.choice = {round_.progress.choice.sums + 1, path.points.size()};
    });
    try {
      auto comparing = compare_penalties(context_, settings_.objective, path);
      co_await comparing;
      round_.piggyback = before;
    } catch (const Interrupted&) {
      path.points.clear();
      end_as_interrupted();
    }
    context_.before_sum = nullptr;
    round_.progress.choice = {};
    if (path.points.empty()) co_return false;
    kept_path_.resize(kNumbers * std::ssize(path.points));
    for (Index k = 0; const auto& [l1, l2, loss, error] : path.points)
      kept_path_.segment(kNumbers * k++, kNumbers) << l1, l2, loss, error;
  }
  const Point best = path.best();
  round_.progress.path = std::make_shared<const PenaltyPath>(std::move(path));
  context_.penalize(best.l1, best.l2);
  auto changing = context_.compute([best](Objective& objective) { objective.set_l2(best.l2); });
  co_await changing;
  co_return true;
}

// Each node scores its rows with its own model.
template <class Real>
Task<bool> Runner<Real>::score_test_rows() {
  const auto& model = context_.state("x");
  const std::vector<double> x(model.begin(), model.end());
  std::optional<Scoring> scoring;
  context_.set_monitors(true);
  auto predicting = context_.compute([&](Objective& objective) {
    const TestRows& rows = objective.test_rows();
    scoring.emplace(context_.parameters().fit.loss, rows.classes.size(), rows,
                    rows.data.rows > 0 ? rows.scores(x) : std::vector<double>());
  });
  co_await predicting;
  while (!scoring->is_done()) {
    auto adding = sum_words(context_, scoring->words());
    const Scoring::Words totals = co_await adding;
    scoring->take(totals);
  }
  context_.set_monitors(false);
  round_.progress.test = std::make_shared<const TestFigures>(scoring->figures());
  co_return true;
}

template <class Real>
Task<bool> Runner<Real>::check_optimum() {
  auto& fit = context_.fit();
  auto& piggyback = round_.piggyback;
  const Arrival arrival = algorithm_->sums == AlgorithmEntry::Sums::hessians ? Arrival::newton
                          : algorithm_->uses_sums()                          ? Arrival::lbfgs
                          : status_ == RunStatus::converged                  ? Arrival::converged
                                                                             : Arrival::unfinished;
  const std::uint64_t sums_before = fit.sums;
  keep_ = nullptr;  // the algorithm has ended
  was_due_ = false;
  piggyback = {.table = piggyback.table};
  context_.set_monitors(!algorithm_->uses_sums());
  listen_in_sums([this, sums_before] {
    keep_snapshot();
    round_.enter_requests();
    enter_clock();
    read_fit();
    round_.progress.check.sums = context_.fit().sums - sums_before;
  });
  try {
    if (!algorithm_->ends_by_itself) co_await find_used_columns(context_, true);
    co_await confirm_optimum(context_, arrival);
    status_ = fit.verdict == Fit::Verdict::converged ? RunStatus::converged
              : fit.verdict == Fit::Verdict::failed  ? RunStatus::failed
                                                     : RunStatus::unconfirmed;
  } catch (const Interrupted&) {
    fit.verdict = Fit::Verdict::running;
    fit.findings = nullptr;
    fit.note.clear();
    end_as_interrupted();
  }
  context_.before_sum = nullptr;
  context_.set_monitors(false);
  read_fit();
  Progress& progress = round_.progress;
  progress.consensus_error = 0;
  progress.check = {fit.sums - sums_before, fit.value_before_check};
  co_return true;
}

template Task<bool> Runner<float>::conclude();
template Task<bool> Runner<double>::conclude();
template Task<bool> Runner<float>::choose_penalty();
template Task<bool> Runner<double>::choose_penalty();

}  // namespace starling::execution
