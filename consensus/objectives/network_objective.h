#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "consensus/objectives/builtin.h"
#include "consensus/objectives/network/stage.h"

namespace starling::objectives {

// The stages of a plan, one after the other.
template <class Real>
class NeuralNetwork {
 public:
  // Errors    ObjectiveError if there are more than 2^32 parameters.
  explicit NeuralNetwork(const Plan& plan);

  std::uint64_t dimension() const { return end_.statistics; }
  std::uint64_t parameters() const { return end_.parameters; }  // the first values of x
  // Writes the start point. Each stage with parameters has its own random stream.
  void start(std::uint64_t seed, double* x) const;

  // Whether some stage needs passes with Aim::gather, after begin_gathering, to predict.
  bool gathers() const;
  void begin_gathering();

  // Returns the output for a block of rows. The caller may replace it by the gradient with respect
  // to it, and then call `backward`, which adds the gradient of the block to `gradient`.
  std::span<Real> forward(const Pass& pass, const Real* x, const Real* rows);
  void backward(const Pass& pass, const Real* x, Real* gradient);
  // Room for the rows of a block.
  Real* inputs(std::size_t size);

 private:
  const Real* in(std::size_t stage) const;

  struct Built {
    std::unique_ptr<Stage<Real>> stage;
    bool has_parameters;
    std::uint64_t outputs;  // of a row
  };
  std::vector<Built> stages_;
  Extent end_;
  const Real* rows_ = nullptr;
  std::vector<std::vector<Real>> out_;  // of each stage
  std::vector<Real> inputs_, slopes_[2];
};

// A kind of network: its registry entry and the plan for its configuration.
struct NetworkKind {
  ObjectiveEntry entry;
  // The number of rows that pass through the network together. It bounds the memory. Dropout draws
  // numbers block by block, and batch normalization uses the statistics of a block.
  std::uint64_t block;
  Plan (*plan)(const ObjectiveKeys& keys, std::uint64_t columns, std::uint64_t classes);
};
extern const NetworkKind kMlp, kCnn;

// Classification by a neural network.
//
//   f_i(x) = 1/m sum_s loss(z_s, label_s) + l2/2 |x|^2,   z_s = network(row s)
//   loss   = cross entropy of softmax(z), or |z - e_label|^2 / 2 (mse)
//
// |x| does not include the statistics. Dropout applies to mini-batches only; its random stream is
// (seed, node, step).
//
// A float instance computes its mini-batches in float. Gradients over all rows stay in double,
// because a line search needs these digits.
//
// Constants L = infinity. Therefore the user must set a step size, and the gradient norm has no
//           certified bound.
class NetworkObjective : public RowObjective {
 public:
  NetworkObjective(const starling_objective_request& request, const NetworkKind& kind);

  std::uint64_t dimension() const final { return network_.dimension(); }
  Curvature curvature() final;
  void initial(double* x) final { network_.start(seed_, x); }
  double stochastic_gradient(const double* x, std::uint64_t seed, std::uint64_t step,
                             std::uint64_t batch, double* gradient) final;
  std::optional<double> batch_gradient_in_float(const float* x, std::uint64_t seed,
                                                std::uint64_t step, std::uint64_t batch,
                                                float* gradient) final;
  // Predicts the class with the highest output, or the first of several.
  std::uint64_t correct(const double* x, const starling_data& data) final;

 private:
  double gradient_over(const Batch& batch, const double* x, double* gradient) final;
  RandomDraws dropout_of(std::uint64_t seed, std::uint64_t step) const;
  template <class Real>
  double learn(NeuralNetwork<Real>& network, const Batch& batch, RandomDraws* dropout,
               const Real* x, Real* gradient);
  template <class Real, class Visit>
  void for_blocks(NeuralNetwork<Real>& network, const DataRows& rows, const Batch& batch, Pass pass,
                  const Real* x, Visit visit);
  template <class Real>
  double losses(const Batch& batch, std::uint64_t first, const Pass& pass, Real* outputs) const;

  const std::uint64_t block_size_;
  const std::uint64_t seed_;
  const std::uint32_t node_;
  const bool squared_;
  const Plan plan_;
  NeuralNetwork<double> network_;
  NeuralNetwork<float> in_float_;
};

}  // namespace starling::objectives
