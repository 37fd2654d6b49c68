#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "modules.h"

namespace starling::mixing {

// Records a few coordinates of one node's mixes, before and after. From the records of all nodes
// follows the contraction of the run (measured_contraction). Coordinates mix independently, so the
// contraction of a subset obeys the same bound.
//
// Keeps     at most kRecords mixes, the same on every node. A full recorder drops two of three
//           records, and then records a third as often. (With every second record, algorithms that
//           mix two vectors per step would show only one of them.) All memory, about 270 KiB, is
//           allocated at the first mix.
class ContractionRecorder {
 public:
  static constexpr std::size_t kCoordinates = 32, kRecords = 512;

  struct Record {
    std::uint32_t stream = 0;
    std::uint32_t coordinates = 0;
    bool finished = false;  // false: in flight, or abandoned
    std::array<double, kCoordinates> before, after;
  };

  // For a process with many nodes. Call it before the first mix, with at least 4 records.
  void keep_at_most(std::size_t records) { most_ = records; }

  // Returns whether it records this stream.
  template <class Real>
  bool before(std::uint32_t stream, std::span<const Real> values);
  template <class Real>
  void after(std::uint32_t stream, std::span<const Real> values);

  // For the time when the way of mixing changes.
  void clear() {
    records_.clear();
    seen_ = 0;
    stride_ = 1;
  }

  std::vector<Record>& records() { return records_; }
  const std::vector<Record>& records() const { return records_; }

 private:
  std::vector<Record> records_;
  std::size_t most_ = kRecords;
  std::uint64_t seen_ = 0, stride_ = 1;  // nonempty mixes; one in stride_ is recorded
};

// The largest factor by which a recorded mix scaled the disagreement, the pi-norm of v - mean.
// Ignores mixes whose disagreement is only rounding, below `noise` times the size of the values. 0
// if there is no other mix.
//
// Requires  the records of all nodes; they recorded the same streams.
double measured_contraction(std::span<const std::vector<ContractionRecorder::Record>> nodes,
                            std::span<const double> stationary, double noise);

}  // namespace starling::mixing
