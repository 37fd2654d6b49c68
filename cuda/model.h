#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>

#include "consensus/objectives/rows.h"
#include "consensus/objectives/starling_objective.h"
#include "cuda/kernels.h"

namespace starling::cuda {

// The rows of a node on the device.
//
// Requires  DataRows (consensus/objectives/rows.h) accepted the data.
// Errors    DeviceError if memory is short or if there are 2^32 - 1 rows or more.
template <class Real>
class ResidentRows {
 public:
  ResidentRows(Device& device, const starling_data& data);

  const RowsView<Real>& view() const { return view_; }
  bool dense() const { return !view_.row_begin; }
  std::size_t count() const { return view_.rows; }
  std::size_t columns() const { return view_.columns; }

 private:
  void store_columns(const starling_data& data);

  RowsView<Real> view_{};
  Buffer<double> label_, offset_, weight_, largest_;
  Buffer<Real> value_, column_value_;
  Buffer<std::uint64_t> row_begin_, segment_begin_, first_segment_;
  Buffer<std::uint32_t> column_, row_;
};

// The random stream of a mini-batch.
struct Draw {
  std::uint64_t seed, step;
};

enum class WithValue : bool { no, yes };

// f_i over a batch of rows, on the device:
//
//   f_i(x) = 1/m sum_s loss_s(x) + l2/2 |x|^2,   |x| over the parameters, each with its penalty
//
// Products and gradients are computed in Real, the value is summed in double. x and gradient are
// arrays on the device.
template <class Real>
class Model {
 public:
  Model(Device& device, const starling_data& data, double l2)
      : device_(device),
        rows_(device, data),
        l2_(l2),
        losses_(device),
        partial_(device),
        sums_(device) {
    sums_.reserve(2);
  }
  virtual ~Model() = default;

  ResidentRows<Real>& rows() { return rows_; }
  // Queues the computation; `value` waits for its end.
  //
  // Requires  The same arrays x and gradient in all calls, because gradients over all rows are
  //           recorded.
  void gradient(const BatchView& batch, std::optional<Draw> draw, const Real* x, Real* gradient,
                WithValue with_value);
  double value();  // f_i at the last gradient with a value
  // Of linear models, with arrays on the host.
  virtual void derivatives(const starling_derivatives&) {
    throw DeviceError("this model has no Hessian");
  }
  virtual std::size_t dimension() const = 0;
  virtual std::size_t parameters() const { return dimension(); }  // the first values of x

 protected:
  // Queues the gradient including l2 x, and the loss of each row unless `losses` is null.
  virtual void queue(const BatchView& batch, std::optional<Draw> draw, const Real* x,
                     Real* gradient, double* losses) = 0;

  Device& device_;
  ResidentRows<Real> rows_;
  const double l2_;
  const Real* penalty_ = nullptr;  // of each parameter; null: 1

 private:
  // More rows keep the device busy while the host queues commands, so recording would not help.
  static constexpr std::size_t kMostRecordedRows = 16384;

  std::size_t size_ = 1;  // of the last batch with a value
  Buffer<double> losses_, partial_, sums_;
};

template <class Real>
void Model<Real>::gradient(const BatchView& batch, std::optional<Draw> draw, const Real* x,
                           Real* gradient, WithValue with_value) {
  if (with_value == WithValue::yes) size_ = batch.size;
  const auto all = [&] {
    if (with_value == WithValue::no) return queue(batch, draw, x, gradient, nullptr);
    queue(batch, draw, x, gradient, losses_.reserve(batch.size));
    partial_.reserve(std::max(partial_sums(batch.size), partial_sums(parameters())));
    sum(device_.stream(), losses_.data(), batch.size, partial_.data(), sums_.data());
    sum_of_squares(device_.stream(), x, parameters(), partial_.data(), sums_.data() + 1, penalty_);
  };
  if (!batch.rows && !draw && batch.size <= kMostRecordedRows)
    device_.repeat(static_cast<std::size_t>(with_value), all);
  else
    all();
}

template <class Real>
double Model<Real>::value() {
  double sums[2];
  device_.download(sums, sums_.data(), sizeof sums);
  return sums[0] / static_cast<double>(size_) + l2_ / 2 * sums[1];
}

// These read their keys from the request, which the built-in objective has already checked.
template <class Real>
using MakeModel = std::unique_ptr<Model<Real>> (*)(Device&, const starling_objective_request&);
template <class Real>
std::unique_ptr<Model<Real>> make_linear(Device&, const starling_objective_request&,
                                         const char* kind);
template <class Real>
std::unique_ptr<Model<Real>> make_mlp(Device&, const starling_objective_request&);
template <class Real>
std::unique_ptr<Model<Real>> make_cnn(Device&, const starling_objective_request&);

}  // namespace starling::cuda
