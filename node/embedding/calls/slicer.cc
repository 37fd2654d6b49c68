#include "node/embedding/calls/slicer.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace starling::embedding {

namespace {

// In values. With fewer than the least, the calls would cost more than the copies.
constexpr std::uint64_t kSliceOfRest = 1 << 12, kLeastSlice = 1 << 18, kFirstSlice = 1 << 20;
constexpr double kShareOfWork = 0.095;  // a little below a tenth of the whole time, for the noise
constexpr double kAheadOfLine = 2;
constexpr double kWeightOfPast = 0.6, kLargestSurprise = 2;  // of the moving means

std::uint64_t rounded_up_quotient(std::uint64_t a, std::uint64_t b) { return (a + b - 1) / b; }

}  // namespace

Slicer::Range Slicer::next(std::uint64_t dimension, const Call& call, Instant now) {
  const std::lock_guard lock(mutex_);
  const std::uint64_t most = call.most > 0 ? std::min(call.most, dimension) : dimension;
  is_used_ = true;
  measure(call.spent_s, now);
  if (wants_whole_) return {0, dimension};
  has_news_ &= read_alone_ < dimension;
  if (owed_ == Change::recent && call.may_rest && is_alone_ && !has_news_) owed_ = Change::of_rest;
  if (owed_ != Change::recent) return {0, std::min(kSliceOfRest, most)};
  // The slices up to the end get equal lengths, because a short last one would waste a step.
  const std::uint64_t begin = next_, left = dimension - begin;
  timed_count_ = rounded_up_quotient(left, rounded_up_quotient(left, length(most)));
  next_ = (begin + timed_count_) % dimension;
  read_alone_ += timed_count_;
  return {begin, timed_count_};
}

// One long pause, as for an evaluation, must not buy long slices for the steps after it. Nor must
// one long wait for a neighbor cut them short.
void Slicer::measure(double spent_s, Instant now) {
  const std::chrono::duration<double> period = now - std::exchange(called_at_, now);
  const auto count = static_cast<double>(std::exchange(timed_count_, 0));
  if (count == 0) return;
  const double work_s = std::max(period.count() - spent_s, 0.0);
  const double share = values_ > 0 ? 1 - kWeightOfPast : 1;
  const auto follow = [share](double& mean, double latest, double usual) {
    mean += share * ((usual > 0 ? std::min(latest, kLargestSurprise * usual) : latest) - mean);
  };
  follow(work_s_, work_s, work_s_);
  follow(spent_s_, spent_s, values_ > 0 ? spent_s_ * std::max(count / values_, 1.0) : 0);
  values_ += share * (count - values_);
}

std::uint64_t Slicer::length(std::uint64_t most) const {
  if (values_ == 0) return std::min(kFirstSlice, most);
  constexpr double kLongestSlice = 0x1p62;  // fits the type of the result
  double values = spent_s_ > 0 ? values_ * kShareOfWork * work_s_ / spent_s_ : kLongestSlice;
  if (line_) values = std::min(values, kAheadOfLine * *line_);
  return std::min(
      std::max(static_cast<std::uint64_t>(std::min(values, kLongestSlice)), kLeastSlice), most);
}

bool Slicer::is_used() const {
  const std::lock_guard lock(mutex_);
  return is_used_;
}

void Slicer::observe(bool is_alone, std::optional<double> line) {
  const std::lock_guard lock(mutex_);
  is_alone_ = is_alone;
  line_ = line;
  if (is_alone) return;
  has_news_ = true;
  read_alone_ = 0;
  wants_whole_ |= owed_ != Change::recent;
}

void Slicer::ask_for_whole() {
  const std::lock_guard lock(mutex_);
  wants_whole_ |= is_used_ && !has_whole_;
}

bool Slicer::awaits_whole() const {
  const std::lock_guard lock(mutex_);
  return is_used_ && wants_whole_;
}

bool Slicer::lacks_steps() const {
  const std::lock_guard lock(mutex_);
  return wants_whole_ && owed_ == Change::of_rest;
}

bool Slicer::rests() const {
  const std::lock_guard lock(mutex_);
  return owed_ == Change::of_rest;
}

// Slice by slice, the program would train for a whole pass on halves of two models. That also holds
// for one that has yet to ask for its first slice.
void Slicer::note_new_model() {
  const std::lock_guard lock(mutex_);
  owed_ = Change::outdated;
  wants_whole_ = true;
}

Slicer::Change Slicer::accept(bool is_whole) {
  const std::lock_guard lock(mutex_);
  has_whole_ = is_whole;
  wants_whole_ &= !is_whole;
  const Change change = is_whole ? std::exchange(owed_, Change::recent) : owed_;
  return is_used_ ? change : Change::recent;
}

}  // namespace starling::embedding
