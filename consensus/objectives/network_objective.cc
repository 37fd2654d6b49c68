#include "consensus/objectives/network_objective.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <type_traits>

#include "consensus/kernels/team.h"
#include "consensus/kernels/vectorized.h"

namespace starling::objectives {
namespace {

template <class Real>
std::unique_ptr<Stage<Real>> make_stage(const StagePlan& plan) {
  if (plan.kind == StagePlan::Kind::normalization)
    return make_normalization<Real>(plan.input, plan.gossip);
  return plan.extent().parameters > 0 ? make_weighted<Real>(plan) : make_unweighted<Real>(plan);
}

// It never shrinks, because growing again would clear it.
template <class Real>
Real* room_in(std::vector<Real>& values, std::size_t size) {
  if (values.size() < size) values.resize(size);
  return values.data();
}

// Both return the loss and replace z by the gradient with respect to z.
template <class Real>
double squared_loss(Real* z, std::uint64_t classes, std::uint64_t label) {
  z[label] -= 1;
  return dot_in_order(z, z, classes) / 2;
}

template <class Real>
double cross_entropy(Real* z, std::uint64_t classes, std::uint64_t label) {
  const Real own = z[label], highest = *std::max_element(z, z + classes);
  double total = 0;
  for (std::uint64_t c = 0; c < classes; ++c) total += z[c] = std::exp(z[c] - highest);
  for (std::uint64_t c = 0; c < classes; ++c) z[c] /= static_cast<Real>(total);
  z[label] -= 1;
  return std::log(total) + (highest - own);
}

// The rows first .. first + count - 1 of the batch as one dense array. Copies them if necessary.
template <class Real>
const Real* dense_block(const DataRows& rows, const Batch& batch, std::uint64_t first,
                        std::uint64_t count, NeuralNetwork<Real>& network) {
  constexpr std::uint64_t kWorkPerValue = 8;  // a drawn row is in no cache
  if constexpr (std::is_same_v<Real, double>)
    if (!rows.sparse() && !batch.rows) return rows.values(batch.row(first));
  const std::uint64_t columns = rows.columns();
  Real* const block = network.inputs(count * columns);
  in_ranges(count, kWorkPerValue * count * columns, [&](std::size_t begin, std::size_t end) {
    for (std::size_t k = begin; k < end; ++k) {
      Real* const to = block + k * columns;
      const std::uint64_t row = batch.row(first + k);
      if (rows.sparse()) {
        std::fill_n(to, columns, Real(0));
        rows.for_each(row,
                      [&](std::uint64_t j, double value) { to[j] = static_cast<Real>(value); });
      } else {
        std::transform(rows.values(row), rows.values(row) + columns, to,
                       [](double value) { return static_cast<Real>(value); });
      }
    }
  });
  return block;
}

// Returns l2/2 |x|^2, and sets `gradient` to its gradient, unless it is null.
template <class Real>
double begin_with_penalty(double l2, const Real* x, std::uint64_t size, Real* gradient) {
  const auto factor = static_cast<Real>(l2);
  const auto of_part = [=](std::uint64_t begin, std::uint64_t end, Real*) {
    return vectorized([=] {
      for (std::uint64_t k = begin; gradient && k < end; ++k) gradient[k] = factor * x[k];
      return dot_in_order(x + begin, x + begin, end - begin);
    });
  };
  return l2 / 2 * PartsOfSum(size, 2 * size, 0).add_to<Real>(nullptr, of_part);
}

}  // namespace

template <class Real>
NeuralNetwork<Real>::NeuralNetwork(const Plan& plan) : out_(plan.size()) {
  const std::vector<Extent> begins = positions(plan);
  for (std::size_t k = 0; k < plan.size(); ++k) {
    stages_.push_back(
        {make_stage<Real>(plan[k]), plan[k].extent().parameters > 0, plan[k].output().values()});
    stages_[k].stage->place(begins[k]);
  }
  end_ = begins.back();
}

template <class Real>
void NeuralNetwork<Real>::start(std::uint64_t seed, double* x) const {
  std::uint32_t number = 0;
  for (const Built& built : stages_) {
    if (!built.has_parameters) continue;
    RandomStream stream(seed, Purpose::initial, number++);
    built.stage->start(stream, x);
  }
}

template <class Real>
bool NeuralNetwork<Real>::gathers() const {
  return std::any_of(stages_.begin(), stages_.end(),
                     [](const Built& built) { return built.stage->gathers(); });
}

template <class Real>
void NeuralNetwork<Real>::begin_gathering() {
  for (const Built& built : stages_) built.stage->begin_gathering();
}

template <class Real>
const Real* NeuralNetwork<Real>::in(std::size_t stage) const {
  return stage == 0 ? rows_ : out_[stage - 1].data();
}

template <class Real>
Real* NeuralNetwork<Real>::inputs(std::size_t size) {
  return room_in(inputs_, size);
}

template <class Real>
std::span<Real> NeuralNetwork<Real>::forward(const Pass& pass, const Real* x, const Real* rows) {
  rows_ = rows;
  for (std::size_t k = 0; k < stages_.size(); ++k)
    stages_[k].stage->forward(pass, x, in(k), room_in(out_[k], pass.rows * stages_[k].outputs));
  return {out_.back().data(), pass.rows * stages_.back().outputs};
}

template <class Real>
void NeuralNetwork<Real>::backward(const Pass& pass, const Real* x, Real* gradient) {
  const Real* slope = out_.back().data();
  for (std::size_t k = stages_.size(); k-- > 0;) {
    Real* const below =
        k > 0 ? room_in(slopes_[k % 2], pass.rows * stages_[k - 1].outputs) : nullptr;
    stages_[k].stage->backward(pass, x, in(k), slope, below, gradient);
    slope = below;
  }
}

template class NeuralNetwork<float>;
template class NeuralNetwork<double>;

NetworkObjective::NetworkObjective(const starling_objective_request& request,
                                   const NetworkKind& kind)
    : RowObjective(request, kind.entry),
      block_size_(kind.block),
      seed_(keys_.integer("seed", 1, 0, std::numeric_limits<std::uint64_t>::max())),
      node_(request.node),
      squared_(keys_.word("loss", "cross_entropy", "cross_entropy mse") == "mse"),
      plan_(kind.plan(keys_, rows_.columns(), rows_.classes())),
      network_(plan_),
      in_float_(plan_) {
  require_classes(rows_, name_);
}

Curvature NetworkObjective::curvature() { return {std::numeric_limits<double>::infinity(), 0}; }

RandomDraws NetworkObjective::dropout_of(std::uint64_t seed, std::uint64_t step) const {
  return {seed, Purpose::dropout, node_, static_cast<std::uint32_t>(step)};
}

double NetworkObjective::stochastic_gradient(const double* x, std::uint64_t seed,
                                             std::uint64_t step, std::uint64_t batch,
                                             double* gradient) {
  RandomDraws dropout = dropout_of(seed, step);
  return learn(network_, sampler_.draw(seed, step, batch), &dropout, x, gradient);
}

std::optional<double> NetworkObjective::batch_gradient_in_float(const float* x, std::uint64_t seed,
                                                                std::uint64_t step,
                                                                std::uint64_t batch,
                                                                float* gradient) {
  if (batch >= rows_.count()) return std::nullopt;
  RandomDraws dropout = dropout_of(seed, step);
  return learn(in_float_, sampler_.draw(seed, step, batch), &dropout, x, gradient);
}

double NetworkObjective::gradient_over(const Batch& batch, const double* x, double* gradient) {
  return learn(network_, batch, nullptr, x, gradient);
}

template <class Real>
double NetworkObjective::learn(NeuralNetwork<Real>& network, const Batch& batch,
                               RandomDraws* dropout, const Real* x, Real* gradient) {
  const double penalty = begin_with_penalty(l2_, x, network.parameters(), gradient);
  if (gradient) std::fill(gradient + network.parameters(), gradient + dimension(), Real(0));
  const double m = static_cast<double>(batch.size);
  double sum = 0;
  for_blocks(network, rows_, batch, {Pass::Aim::learn, 0, 1 / m, dropout}, x,
             [&](const Pass& pass, std::uint64_t first, std::span<Real> z) {
               sum += losses(batch, first, pass, z.data());
               if (gradient) network.backward(pass, x, gradient);
             });
  return sum / m + penalty;
}

std::uint64_t NetworkObjective::correct(const double* x, const starling_data& data) {
  const DataRows rows = rows_to_predict(data);
  if (network_.gathers()) {
    network_.begin_gathering();
    for_blocks(network_, rows_, {nullptr, rows_.count()}, {Pass::Aim::gather, 0}, x,
               [](const Pass&, std::uint64_t, std::span<double>) {});
  }
  const std::uint64_t classes = rows_.classes();
  std::uint64_t correct = 0;
  for_blocks(network_, rows, {nullptr, rows.count()}, {Pass::Aim::predict, 0}, x,
             [&](const Pass& pass, std::uint64_t first, std::span<double> outputs) {
               for (std::uint64_t k = 0; k < pass.rows; ++k) {
                 const double* z = outputs.data() + k * classes;
                 const auto best = std::max_element(z, z + classes) - z;
                 correct += static_cast<double>(best) == rows.label(first + k);
               }
             });
  return correct;
}

// Passes the batch through the network block by block. Calls visit(pass, first, outputs), where
// `first` is the position of the block in the batch.
template <class Real, class Visit>
void NetworkObjective::for_blocks(NeuralNetwork<Real>& network, const DataRows& rows,
                                  const Batch& batch, Pass pass, const Real* x, Visit visit) {
  for (std::uint64_t first = 0; first < batch.size; first += block_size_) {
    pass.rows = std::min(block_size_, batch.size - first);
    visit(pass, first,
          network.forward(pass, x, dense_block(rows, batch, first, pass.rows, network)));
  }
}

// Returns the sum of the losses of a block. Replaces the outputs by the gradient of the mean loss.
template <class Real>
double NetworkObjective::losses(const Batch& batch, std::uint64_t first, const Pass& pass,
                                Real* outputs) const {
  const std::uint64_t classes = rows_.classes();
  double sum = 0;
  for (std::uint64_t k = 0; k < pass.rows; ++k) {
    Real* z = outputs + k * classes;
    const auto label = static_cast<std::uint64_t>(rows_.label(batch.row(first + k)));
    sum += squared_ ? squared_loss(z, classes, label) : cross_entropy(z, classes, label);
    for (std::uint64_t c = 0; c < classes; ++c) z[c] *= static_cast<Real>(pass.share);
  }
  return sum;
}

}  // namespace starling::objectives
