#pragma once

#include <map>
#include <span>
#include <string>

#include "node/simulation/sim_network.h"

namespace starling::simulation {

// How long the gradients of simulated nodes take.
struct Speeds {
  enum class Kind { exponential, constant, uniform, geometric, heavy, load };
  static constexpr const char* kKinds = "constant, uniform, exponential, geometric, heavy, load";

  Kind kind = Kind::exponential;
  double gradient_s = 0;          // the mean on a normal node; 0: no time
  std::map<NodeId, double> slow;  // these nodes take this many times as long
  // The longest time of other work, such as the weights of a view. Frames arrive meanwhile.
  double other_work_s = 0;

  double slowest_gradient_s() const;  // the mean on the slowest node

  // Errors    ConfigError with the allowed names.
  static Kind kind_of(const std::string& name);
};

// Reads "3:10", a node that takes ten times as long for each gradient, or "0-1:50", a link that
// takes fifty times as long for each frame.
//
// Errors    ConfigError with the allowed forms.
void read_slow(const std::string& text, NodeId nodes, Speeds& speeds, LinkModel& link);

// Draws the durations of the gradients of one node.
//
//   uniform      from half to one and a half times the mean
//   exponential  finished gradients are a Poisson process
//   geometric    in quarters of the mean
//   heavy        Pareto, shape 1.5
//   load         ten times as long in an eighth of all periods of 50 gradients
class GradientTimes {
 public:
  GradientTimes(const Speeds& speeds, NodeId node, RandomStream stream);
  // now: the start of the gradient.
  Instant next(Instant now);

 private:
  const Speeds::Kind kind_;
  const double mean_s_;
  const Instant period_;
  RandomStream stream_;
  Instant period_ends_{0};
  bool busy_ = false;
};

}  // namespace starling::simulation
