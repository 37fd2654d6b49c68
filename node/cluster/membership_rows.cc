// A run with private rows waits for a lost node, although it could go on.
//
// Gossip waits when it has converged, because its result lacks those rows. Masked sums wait before
// the next sum: it would repeat the last one without that node, and the difference is its part.

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/cluster/membership.h"

namespace starling::cluster {

namespace {
constexpr Instant kLongestRedial = std::chrono::seconds(7);  // of a Dialer, with its jitter
}  // namespace

// One node alone has no pooled result, so it waits as for a majority.
double Membership::rows_limit_s(const View& view) const {
  return view.size() == 1 ? options_.hold_limit_s
                          : options_.rows_limit_s.value_or(options_.hold_limit_s);
}

// A node that never came has had its start_limit.
bool Membership::holds_result() {
  if (!options_.own_rows || mask_keys_ || options_.signal() != 0 || !network_.endings().empty())
    return false;
  std::vector<NodeId> lost = missing_in(view_);
  std::erase_if(lost, [this](NodeId i) { return !state_.prepared(i) && !options_.grown; });
  const double limit = rows_limit_s(view_);
  if (lost.empty() || limit == 0) return false;
  if (!converged_at_) {
    converged_at_ = transport_.now();
    network_.flapping().admit_all();
    options_.warn("the result lacks the rows of " + list(lost) + "; waiting for them (at most " +
                  in_words(limit) + ", local.hold_limit)");
  }
  return idle_seconds(*converged_at_) < limit;
}

// After an outage that has held everybody, the nodes dial again at different moments. The pause
// between two calls is at most as long as the outage.
bool Membership::awaits_slower_dialers(const View& view,
                                       const std::vector<Prepared>& records) const {
  if (!options_.own_rows || std::ranges::includes(view.members, view_.members)) return false;
  if (std::ranges::any_of(records, [&](const Prepared& p) { return p.step > step_ + num_nodes_; }))
    return false;  // the others have gone on
  Instant pause = std::min(too_few_at_ - waits_since_, kLongestRedial);
  if (const std::chrono::duration<double> stall(options_.stall_limit_s); stall.count() > 0)
    pause = std::min(pause, std::chrono::duration_cast<Instant>(stall / 2));
  return transport_.now() < too_few_at_ + pause;
}

// Of the latest masked sums that this process knows; empty: there are none.
std::span<const NodeId> Membership::members_of_sums() const {
  if (!options_.own_rows || !mask_keys_) return {};
  return started_id_ == 0 && options_.grown ? options_.grown->members : view_.members;
}

bool Membership::protects_lost_rows(const View& view) {
  std::vector<NodeId> lost;
  std::ranges::set_intersection(members_of_sums(), missing_in(view), std::back_inserter(lost));
  const double limit = rows_limit_s(view);
  if (lost.empty() || idle_seconds(waits_since_) >= limit) return false;
  if (std::exchange(reported_lost_rows_, lost) != lost)
    options_.warn("waiting for " + list(lost) + " (at most " + in_words(limit) +
                  ", local.hold_limit), because the next sum would reveal what is missing");
  return true;
}

void Membership::warn_of_revealed_rows(const View& view, std::uint64_t step) {
  reported_lost_rows_.clear();
  std::span<const NodeId> before = members_of_sums();
  const bool restarts = options_.own_rows && mask_keys_ && !has_model_ && step > 0;
  if (restarts) before = state_.listed();
  std::vector<NodeId> lost, joined;
  std::ranges::set_difference(before, view.members, std::back_inserter(lost));
  std::ranges::set_difference(view.members, before, std::back_inserter(joined));
  if (before.empty() || (lost.empty() && joined.empty())) return;
  options_.warn("the run goes on" + (lost.empty() ? "" : " without " + list(lost)) +
                (joined.empty() ? "" : " with " + list(joined)) +
                "; the sums before and after this change reveal their difference to all members");
}

}  // namespace starling::cluster
