#pragma once

#include <cstdint>

#include "consensus/program/operation.h"

namespace starling::execution {

// How one node wants to change the gradient steps between two mixes, for local_steps = "auto".
//
// This stride E begins at 1 in each view. After each agreement round it grows fourfold, unless some
// node allows only a doubling, no change, or asks for half. A node weighs two losses:
//
//   overhead   the time of a mix over that of E steps. A fast node also counts its wait for the
//              slow ones, which no stride can shorten. So the least overhead decides.
//   waste      by what share a mix raises the loss of the latest mini-batch. That is the part of
//              the local steps which has only led toward the node's own rows. Even with alike rows,
//              the mean lags by about E steps, so the waste is at least E over the steps so far.
//
// The time to a given loss is about (1 + overhead) (1 + waste), which is least if both are equal.
// The distance between the models would not do: noise makes it as large as unlike rows, and does
// far less harm. A large waste, and the near end of the budget, shorten the stride on any link.
class StrideWish {
 public:
  // At the start of each round: the times so far, and the steps and mixes of the last round.
  void take_times(const MixingTime& total, int steps, int mixes);
  // Whether one more gradient, for the waste, would take little of the time.
  bool affords_gradient() const;
  // The loss of one mini-batch before and after the latest mix, which followed this stride.
  void take_losses(double before, double after, int stride);

  // The flags for the Piggyback.
  //
  // rounds  that the budget has left at this stride
  std::uint32_t flags(int stride, std::uint64_t step, double rounds) const;

 private:
  MixingTime seen_;
  double seconds_at_losses_ = 0;
  // Sums in which earlier rounds fade.
  double mixing_ = 0, mixes_ = 0, computing_ = 0, steps_ = 0, rise_per_step_ = 0, loss_ = 0;
};

// flags  of all nodes
int next_stride(int stride, std::uint32_t flags);
// So that no step passes the budget, in a round of so many mixes.
int stride_within(int stride, int mixes, std::uint64_t steps_left);

}  // namespace starling::execution
