#pragma once

#include <algorithm>
#include <optional>
#include <utility>

#include <bit>
#include <cstdint>
#include "consensus/execution/late_gradients.h"
#include "consensus/program/operation.h"
#include "node/transport/transport.h"

namespace starling::participant {

// Decides how long an algorithm waits for a gradient, and which one it gets.
//
//   job       the gradient that this node computes; it may outlive the step in which it began
//   request   the algorithm waits for a gradient, for at most patience * m (GradientPace)
//
// A finished job answers the request. If time runs out first, the last finished gradient answers
// it, and the job continues. If that gradient is older than `bound` steps, there is no time limit.
// A monitor does not wait for a job that began earlier.
//
// Threads   one; another one may compute the job between begin_job() and end_job().
template <class Real>
class Patience {
 public:
  // use: counts the ages of the answers. events: receives the decisions.
  Patience(const SynchronySettings& settings, bool mini_batches, GradientUse& use,
           std::string& events)
      : patience_(settings.patience),
        mini_batches_(mini_batches),
        last_(settings.bound, uses_secants(settings, mini_batches)),
        use_(use),
        events_(events) {}

  void ask(GradientOperation<Real>& request, std::uint64_t step, Instant now);
  // Whether the request needs a job. begin_job() returns the gradient to compute.
  bool needs_job() const { return request_ && !job_runs_ && !at_once_; }
  GradientOperation<Real>& begin_job(Instant now);

  // The job has finished. Returns the request that it answers; null: nobody waits.
  GradientOperation<Real>* end_job(Instant now);
  // Returns the request if its time has run out. It then has an answer.
  GradientOperation<Real>* give_up(Instant now);
  // The time until give_up() has an answer, or `most` if that is less.
  Instant time_left(Instant now, Instant most) const;

  bool is_job(const GradientOperation<Real>& gradient) const { return &gradient == &job_; }
  GradientPace& pace() { return pace_; }

 private:
  GradientOperation<Real>* answer();

  const double patience_;
  const bool mini_batches_;
  LateGradients<Real> last_;
  GradientUse& use_;
  GradientPace pace_;
  std::string& events_;
  unsigned decision_ = 0;
  GradientOperation<Real> job_;
  bool job_runs_ = false;
  GradientOperation<Real>* request_ = nullptr;
  bool at_once_ = false;                   // the request needs no job and no time
  std::uint64_t step_ = 0, job_step_ = 0;  // of the request, and of the one that began the job
  Instant asked_{0}, began_{0};
};

// Measures how long this node takes for a row, so that slow nodes can give rows to fast ones.
//
// A new time replaces the published one only if it is clear and lasts: the means of two groups of
// gradients are both at least half as long again, or both that much shorter.
class RowPace {
 public:
  // rows: that this node works on.
  explicit RowPace(std::uint64_t rows) : rows_(static_cast<double>(rows)) {}

  // published: picoseconds per row; 0: none. Returns another time to publish, or nothing.
  std::optional<std::uint64_t> news(const GradientUse& use, std::uint64_t published) {
    const std::uint64_t computed = use.computed - seen_.computed;
    if (computed < kGroup) return std::nullopt;
    const double seconds =
        (use.computing_seconds - seen_.computing_seconds) / static_cast<double>(computed);
    seen_ = use;
    const double before = latest_, known = static_cast<double>(published);
    latest_ = 1e12 * std::max(seconds, kShortest_s) / rows_;
    const bool slower = std::min(before, latest_) > kClear * known;
    const bool faster = before > 0 && kClear * std::max(before, latest_) < known;
    if (before == 0 || !(slower || faster)) return std::nullopt;
    return rounded((before + latest_) / 2);
  }

 private:
  static constexpr std::uint64_t kGroup = 10;
  static constexpr double kClear = 1.5;
  static constexpr double kShortest_s = 1e-4;  // shorter gradients cost no time worth a move

  // To four binary digits, so that noise moves few rows.
  static std::uint64_t rounded(double picoseconds) {
    const auto whole = static_cast<std::uint64_t>(std::max(picoseconds, 1.0));
    const int dropped = std::max<int>(static_cast<int>(std::bit_width(whole)) - 4, 0);
    return (whole + (std::uint64_t{1} << dropped) / 2) >> dropped << dropped;
  }

  const double rows_;
  GradientUse seen_;
  double latest_ = 0;  // mean of the latest group, in picoseconds per row
};

}  // namespace starling::participant
