#pragma once

// The threads that compute, and sums whose bits do not depend on their number.
//
// A sum of floating-point numbers depends on where it is cut. So only the size of a problem decides
// its parts, each part has a sum of its own, and these sums are added in order. The threads decide
// only how many parts run at a time. Work without such a sum is simply cut into one range for each
// thread.
//
// Work is counted in values of dense rows, at about a third of a nanosecond each.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "modules.h"

namespace starling::kernels {

// Lets the functions below use this many threads, the caller included. A process has one team: the
// latest object sets its size, the first job starts its threads, and the last object ends them.
class Team {
 public:
  explicit Team(unsigned threads);
  ~Team();
  Team(const Team&) = delete;
  Team& operator=(const Team&) = delete;

  static std::size_t size();  // 1 without an object
  // For in_parts().
  static void run(std::size_t parts, const void* job, void (*call)(const void*, std::size_t));

  class Crew;

 private:
  Crew& crew_;
};

// Calls job(part) for each part from 0. While the team has another job, the caller does all parts.
//
// Errors    that of the first part that throws.
template <class Job>
void in_parts(std::size_t parts, const Job& job) {
  Team::run(parts, &job,
            [](const void* of, std::size_t part) { (*static_cast<const Job*>(of))(part); });
}

inline constexpr std::uint64_t kLeastWork = 1 << 17;  // that is worth waking a thread

// Calls job(begin, end) for ranges that cover 0 .. count.
//
// Requires  the result does not depend on where the ranges end.
template <class Job>
void in_ranges(std::size_t count, std::uint64_t work, const Job& job) {
  const auto parts = std::min<std::uint64_t>({work / kLeastWork, Team::size(), count});
  if (parts <= 1) return job(std::size_t{0}, count);
  in_parts(parts, [&](std::size_t part) { job(count * part / parts, count * (part + 1) / parts); });
}

// A sum over `count` terms, such as rows, cut into parts.
class PartsOfSum {
 public:
  // size    the values of the sum. A part is worth clearing and adding them once more.
  // inputs  the values of all terms. The sums of all parts need no more memory, or 128 MiB.
  PartsOfSum(std::uint64_t count, std::uint64_t work, std::uint64_t size, std::uint64_t inputs = 0);

  std::size_t parts() const { return parts_; }
  // How many parts have a sum of their own at a time.
  std::size_t slots() const { return slots_; }
  // Calls work(begin, end, slot) for the terms of each part. After each wave of parts, it calls
  // collect(first, count): the slots 0 .. count - 1 then hold the parts from `first` on.
  template <class Work, class Collect>
  void in_waves(const Work& work, const Collect& collect) const {
    for (std::size_t first = 0; first < parts_; first += slots_) {
      const std::size_t count = std::min(slots_, parts_ - first);
      in_parts(count, [&](std::size_t slot) {
        work(count_ * (first + slot) / parts_, count_ * (first + slot + 1) / parts_, slot);
      });
      collect(first, count);
    }
  }
  // Adds all terms to `total`, unless it is null. job(begin, end, into) adds some of them to
  // `into`, and returns a number, such as their loss. The result is the sum of these numbers.
  template <class Real, class Job>
  double add_to(Real* total, const Job& job) const;

 private:
  static constexpr std::size_t kMostParts = 64;
  static constexpr std::size_t kApart =
      32;  // values between two slots, so they share no cache line

  // The system would clear new pages for every sum.
  template <class Real>
  static Real* scratch(std::size_t size) {
    thread_local std::vector<Real> values;
    if (values.size() < size) values.resize(size);
    return values.data();
  }

  std::uint64_t count_, size_;
  std::size_t parts_ = 1, slots_ = 1;
};

template <class Real, class Job>
double PartsOfSum::add_to(Real* total, const Job& job) const {
  if (parts_ == 1) return job(std::uint64_t{0}, count_, total);
  const std::size_t size = total ? size_ : 0, stride = size + kApart;
  Real* const sums = scratch<Real>(slots_ * stride);
  double numbers[kMostParts] = {}, number = 0;
  in_waves(
      [&](std::uint64_t begin, std::uint64_t end, std::size_t slot) {
        Real* const into = total && begin > 0 ? sums + slot * stride : total;
        if (into != total) std::fill_n(into, size, Real(0));
        numbers[slot] = job(begin, end, into);
      },
      [&](std::size_t first, std::size_t count) {
        for (std::size_t slot = 0; slot < count; ++slot) number += numbers[slot];
        in_ranges(size, size * count, [&](std::size_t begin, std::size_t end) {
          for (std::size_t slot = first == 0 ? 1 : 0; slot < count; ++slot)
            for (std::size_t k = begin; k < end; ++k) total[k] += sums[slot * stride + k];
        });
      });
  return number;
}

}  // namespace starling::kernels
