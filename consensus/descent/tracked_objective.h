#pragma once

#include "consensus/descent/problem.h"
#include "consensus/descent/tracking_mix.h"

namespace starling::descent {

// f = sum_i pi_i f_i, as far as gossip shows it to one node. Its Iterate has its own x, and
// trackers in the places of the value and the gradient:
//
//   x' = W z,      s' = W (s + grad f_i(y') - grad f_i(y))
//
// W is that of tracking_mix(). The mix of the tracker also carries flags. With y' = z, both mixes
// travel at once. With y' = x', they follow each other, and the fit needs fewer steps.
//
// Long vectors travel with 16 bits per value (short_mix.h), unless there are l1 terms or bounds.
// On a changing graph, only s does.
//
// Invariant  mean over nodes of s = mean over nodes of grad f_i(y_i), up to rounding.
// Requires   all nodes make the same calls in the same order.
template <class Real>
class TrackedObjective {
 public:
  // scales: in which it measures the lengths of gradients
  TrackedObjective(Context<Real>& self, const Problem& problem, const ColumnScales& scales);
  TrackedObjective(const TrackedObjective&) = delete;
  TrackedObjective& operator=(const TrackedObjective&) = delete;

  Task<ColumnScales> column_scales();  // as in GlobalObjective

  // Brings the models of the nodes together, evaluates f there, and begins the trackers.
  Task<Iterate> start(Column model);
  // Begins the trackers again, without the rounding errors that they have gathered.
  Task<bool> renew(Iterate& here);
  // Whether these errors may soon matter, and new trackers would have far smaller ones.
  bool needs_renewal(const Iterate& here) const;
  double rounding() const { return problem_.epsilon() * largest_; }  // their likely length

  // Replaces z by y', and evaluates f_i there. Returns how far pi_i f_i rises above its tangent at
  // y; NaN if it is not finite.
  Task<double> try_point(Column& z);
  const Column& evaluated() const { return own_.x; }  // y
  void resume_at(const Column& x);                    // after a restore
  // Sets x' and the trackers. Returns the flags (8 bits) that any node has given.
  // With kVeto among them, the point must not be accepted: an exploding gradient would leave its
  // rounding error in the trackers for ever.
  static constexpr std::uint32_t kVeto = 1;
  Task<std::uint32_t> track(const Iterate& here, Iterate& there, std::uint32_t flags);
  double steepest() const { return steepest_; }  // the largest slope of any node at that `here`
  void accept() { std::swap(own_, tried_); }     // without it, the invariant holds for `here`

  // Each call doubles the gossip steps of W. From the first one on, y is x, and all bits travel.
  void mix_better() { ++doublings_; }
  int doublings() const { return static_cast<int>(doublings_); }

 private:
  double length(const Column& slope) const { return std::sqrt(scales_.inverse_square(slope)); }
  bool mixes_at_once() const;
  Task<bool> evaluate(const Column& x, Iterate& own);
  bool mixes_short() const;
  Tracked as_model(Column& x) const;
  Tracked as_tracker(Column& s) const;
  Task<bool> renew_copy_of_model();
  Task<bool> mix(Tracked v, Piggyback* news) {
    return tracking_mix(self_, std::move(v), news, doublings());
  }
  Task<bool> settle(Tracked v, double& number, double tolerance, bool is_slope = false);

  Context<Real>& self_;
  const Problem& problem_;
  const ColumnScales& scales_;
  const std::shared_ptr<ShortMix> short_model_ = std::make_shared<ShortMix>(),
                                  short_tracker_ = std::make_shared<ShortMix>();
  const RunParameters* graph_of_copy_ = &self_.parameters();
  Iterate own_, tried_;  // f_i with its gradient, at y and at the trial point
  double largest_ = 0;   // of the vectors that have entered the tracker
  double doublings_ = 0, steepest_ = 0;
};

}  // namespace starling::descent
