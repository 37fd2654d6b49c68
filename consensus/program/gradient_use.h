#pragma once

#include <algorithm>
#include <cstdint>

namespace starling::program {

// How many gradients a node has computed and how long this took, how old those were that its
// algorithm used, and how long the algorithm waited for them.
//
// Shapes  An age is a number of steps: 0 for a gradient at the current point.
struct GradientUse {
  std::uint64_t computed = 0, used = 0, sum_of_ages = 0, largest_age = 0;
  double seconds = 0;            // from each request to its answer
  double computing_seconds = 0;  // of all computed gradients

  void use(std::uint64_t age) {
    ++used;
    sum_of_ages += age;
    largest_age = std::max(largest_age, age);
  }
  GradientUse& operator+=(const GradientUse& other) {
    computed += other.computed;
    used += other.used;
    sum_of_ages += other.sum_of_ages;
    largest_age = std::max(largest_age, other.largest_age);
    seconds += other.seconds;
    computing_seconds += other.computing_seconds;
    return *this;
  }
  double mean_age() const {
    return used > 0 ? static_cast<double>(sum_of_ages) / static_cast<double>(used) : 0;
  }
};

}  // namespace starling::program
