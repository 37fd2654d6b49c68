#pragma once

// The C++17 interface of libstarling (docs/embedding.md). All functions are inline over the C
// functions of starling.h, so a program needs neither our compiler nor our flags.

#include <starling/starling.h>

#include <cstddef>
#include <exception>
#include <new>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace starling {

// Too few nodes are left.
class Lost : public std::runtime_error {
  using std::runtime_error::runtime_error;
};
// A mistake in the configuration or in a call.
class Refused : public std::invalid_argument {
  using std::invalid_argument::invalid_argument;
};

// Where a node finds its settings and the other nodes. Empty: see starling_options.
struct Place {
  int id = -1;
  std::string meet = {}, out = {};
  std::vector<std::string> set = {};  // "KEY=VALUE"
};

// The constants L and mu of a function.
struct Curvature {
  double smoothness = 0, convexity = 0;
};

// One node of a mesh, as a part of this program.
//
//   starling::Node node("run.toml", x);
//   while (node.mix(x)) improve(x);
//
// Errors    Refused, Lost; std::runtime_error for other failures.
// Threads   one at a time
template <class Real>
class BasicNode {
  static_assert(sizeof(Real) == STARLING_FLOAT || sizeof(Real) == STARLING_DOUBLE);

 public:
  // Returns when the cluster runs. x is then the start value, or, after a restart of this program,
  // the current model of the others. All nodes must start with the same x.
  BasicNode(const std::string& config, Real* x, std::size_t size, const Place& place = {},
            const Curvature& curvature = {})
      : size_(size) {
    std::vector<const char*> set;
    for (const std::string& text : place.set) set.push_back(text.c_str());
    set.push_back(nullptr);
    const uint32_t id = static_cast<uint32_t>(place.id);
    starling_options options{};
    options.struct_size = sizeof options;
    options.type = static_cast<starling_type>(sizeof(Real));
    options.dimension = size;
    options.config = config.c_str();
    options.set = set.data();
    options.id = place.id < 0 ? nullptr : &id;
    options.meet = place.meet.c_str();
    options.out = place.out.empty() ? nullptr : place.out.c_str();
    options.smoothness = curvature.smoothness;
    options.convexity = curvature.convexity;
    node_ = starling_open(&options, x);
    if (!node_) throw std::bad_alloc();
    try {
      if (!succeeded(starling_wait(node_, x, -1))) throw Lost("the run has already ended");
    } catch (...) {
      starling_free(node_);
      throw;
    }
  }
  BasicNode(const std::string& config, std::vector<Real>& x, const Place& place = {})
      : BasicNode(config, x.data(), x.size(), place) {}
  // Ends the run. While an exception leaves the scope, the others see this node die and continue.
  ~BasicNode() {
    if (std::uncaught_exceptions() == exceptions_) starling_close(node_, 0, -1);
    starling_free(node_);
  }
  BasicNode(const BasicNode&) = delete;
  BasicNode& operator=(const BasicNode&) = delete;

  // Replaces x by the mean of the neighborhood. Returns false if the run has ended; x is then
  // unchanged.
  bool mix(Real* x) { return succeeded(starling_mix(node_, x)); }
  bool mix(std::vector<Real>& x) { return mix(checked(x)); }

  // The same in two calls. x must not change in between.
  bool start(const Real* x) { return succeeded(starling_start(node_, x)); }
  bool wait(Real* x) { return succeeded(starling_wait(node_, x, -1)); }

  // For a node with a function, see minimize().
  bool answer(double value, const Real* gradient) {
    return succeeded(starling_answer(node_, value, gradient));
  }

  // Ends the run on all nodes; leave: only on this one. Returns the exit code.
  int close(bool leave = false) {
    starling_close(node_, leave, -1);
    return starling_exit_code(node_);
  }

  uint32_t id() const { return starling_id(node_); }
  uint32_t size() const { return starling_size(node_); }
  uint64_t step() const { return starling_step(node_); }
  std::vector<uint32_t> members() const {
    std::vector<uint32_t> ids(size());
    ids.resize(starling_members(node_, ids.data(), ids.size()));
    return ids;
  }
  std::string stats() const {  // a JSON object
    std::string text(4096, '\0');
    text.resize(starling_stats(node_, text.data(), text.size()));
    return text;
  }

 private:
  bool succeeded(int status) const {
    switch (status) {
      case STARLING_OK:
        return true;
      case STARLING_ENDED:
        return false;
      case STARLING_REFUSED:
        throw Refused(starling_error(node_));
      case STARLING_LOST:
        throw Lost(starling_error(node_));
      default:
        throw std::runtime_error(starling_error(node_));
    }
  }
  Real* checked(std::vector<Real>& x) const {
    if (x.size() == size_) return x.data();
    throw Refused("x has " + std::to_string(x.size()) + " values, but this node began with " +
                  std::to_string(size_));
  }

  std::size_t size_;
  starling_node* node_ = nullptr;
  int exceptions_ = std::uncaught_exceptions();
};

using Node = BasicNode<double>;
using FloatNode = BasicNode<float>;

struct Minimum {
  std::vector<double> x;
  std::string stats;  // a JSON object; its "status" is "converged" if the target was reached
};

// Minimizes the mean of one function per node. fun(x, gradient) returns f(x) and writes its
// gradient; it runs on the thread of the caller.
//
// curvature  holds for the function of this node
template <class Function>
Minimum minimize(const std::string& config, std::vector<double> x, const Curvature& curvature,
                 Function fun, const Place& place = {}) {
  if (!(curvature.smoothness > 0))
    throw Refused("smoothness = " + std::to_string(curvature.smoothness) +
                  ": expected a number above 0, the Lipschitz constant of the gradient");
  std::vector<double> gradient(x.size());
  Node node(config, x.data(), x.size(), place, curvature);
  do {
    const double value = fun(static_cast<const double*>(x.data()), gradient.data());
    node.answer(value, gradient.data());
  } while (node.wait(x.data()));
  return {std::move(x), node.stats()};
}

// The same by L-BFGS, which needs no constants and far fewer calls.
template <class Function>
Minimum minimize(const std::string& config, std::vector<double> x, Function fun,
                 const Place& place = {}) {
  return minimize(config, std::move(x), Curvature{STARLING_MINIMIZE, 0}, std::move(fun), place);
}

}  // namespace starling
