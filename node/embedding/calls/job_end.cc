#include "node/embedding/calls/job_end.h"

#include <algorithm>

#include "node/cluster/timings.h"

namespace starling::embedding {

const char* JobEnd::name_of_phase() const {
  constexpr const char* kNames[] = {"training",   "settling", "averaging",
                                    "confirming", "closing",  "handing over"};
  return kNames[static_cast<int>(phase_)];
}

const char* JobEnd::name_of_cause() const {
  constexpr const char* kNames[] = {"",       "finish", "close", "stop",
                                    "budget", "leave",  "hang",  "mismatch"};
  return kNames[static_cast<int>(cause_)];
}

JobEnd::Phase JobEnd::phase_outside_last_mean() const {
  if (hands_over()) return Phase::handing_over;
  return waits_in_finish_        ? Phase::settling
         : cause_ == Cause::none ? Phase::training
                                 : Phase::closing;
}

// The first cause stays, but a program may go on after `finish`.
void JobEnd::note(Cause why) {
  if (cause_ <= Cause::finish) cause_ = why;
  if (phase_ != Phase::averaging && phase_ != Phase::confirming) phase_ = phase_outside_last_mean();
}

// If mixes do not wait for slow programs, these still have steps to make when a fast one closes.
EndRequest JobEnd::close(bool leaves, bool has_own_pace) {
  is_closed_ = true;
  if (leaves) return EndRequest::leave;
  if (has_own_pace) say_goodbye();
  return has_own_pace ? EndRequest::none : EndRequest::stop;
}

EndRequest JobEnd::end_at_once() {
  ends_at_once_ = true;
  return EndRequest::stop;
}

EndRequest JobEnd::screen(EndRequest request, Instant now) {
  if (request != EndRequest::leave || has_handed_over_) {
    if (is_closed_ || says_goodbye_) note(is_closed_ ? Cause::close : Cause::budget);
    return request;
  }
  asked_to_leave_at_ = asked_to_leave_at_.value_or(now);
  note(Cause::leave);
  return EndRequest::none;
}

void JobEnd::follow_handover(bool is_complete, Instant limit, Instant now) {
  has_handed_over_ |= is_complete || now - *asked_to_leave_at_ > limit;
}

void JobEnd::accept(Kind call) {
  waits_in_finish_ = call == Kind::finish;
  if (waits_in_finish_) note(Cause::finish);
}

void JobEnd::set(Phase phase, bool is_in_it) {
  if (is_in_it || phase_ == phase) phase_ = is_in_it ? phase : phase_outside_last_mean();
}

void JobEnd::end_call() {
  waits_in_finish_ = false;
  if (phase_ != Phase::averaging) phase_ = phase_outside_last_mean();
}

void JobEnd::note_answer(Kind call) {
  has_finished_ = call == Kind::finish;
  if (!has_finished_) note(Cause::none);
}

void JobEnd::stop_at(Cause why, std::uint64_t step, std::uint64_t after_calls) {
  const Stop before = stop_.value_or(Stop{step, after_calls});
  stop_ = {std::min(step, before.step), std::min(after_calls, before.calls)};
  note(why);
}

// A program that is in another call has made all its neighbor calls before the end.
Wish JobEnd::wanted_stop(std::uint64_t calls_made, bool waits_in_other_call) const {
  if (!stop_ || (calls_made < stop_->calls && !waits_in_other_call && !says_goodbye_)) return {};
  return Collective{Kind::stop, 0, std::min(calls_made, stop_->calls)}.at(stop_->step);
}

void JobEnd::follow_signed_stop(bool is_signed, Instant now) {
  if (stop_ || !is_signed) return signed_at_.reset();
  signed_at_ = signed_at_.value_or(now);
  if (now - *signed_at_ > timings.last_wish) stop_at(Cause::stop, 0);
}

bool JobEnd::asks_for_last_steps(Instant now) {
  if (last_steps_at_ || !(stop_ || hands_over())) return false;
  last_steps_at_ = now;
  return true;
}

void JobEnd::fail(Cause why, std::string text) {
  if (cause_ == Cause::mismatch && why != cause_) return;
  note(cause_ = why);
  failure_ = std::move(text);
}

}  // namespace starling::embedding
