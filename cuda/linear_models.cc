#include <vector>

#include "consensus/objectives/keys.h"
#include "cuda/hessian_model.h"
#include "cuda/model.h"

namespace starling::cuda {
namespace {

double l2_of(const char* kind, const starling_objective_request& request) {
  return ObjectiveKeys(*find_objective(kind), request.config).number("l2", 0, 0, 1e6);
}

// A linear model over the rows A_B of a batch:
//
//   scores = A_B X,   slopes = loss'(scores) / m,   gradient = A_B^T slopes + l2 diag(penalty) X
//
// Shapes    X, gradient: columns x classes. scores, slopes: rows of the batch x classes. All are
//           stored row by row; BLAS reads them as transposed column-major matrices.
template <class Real>
class LinearModel final : public Model<Real> {
 public:
  LinearModel(Device& device, const starling_objective_request& request, const char* kind)
      : Model<Real>(device, *request.data, l2_of(kind, request)),
        loss_(loss_of(*find_objective(kind), request.config)),
        classes_(loss_ == RowLoss::cross_entropy ? request.data->classes : 1),
        host_rows_(request.data, kind),
        gathered_(device),
        scores_(device),
        partial_(device),
        penalties_(device),
        sizes_(device),
        sums_(device) {
    if (!request.data->penalty) return;
    std::vector<Real> penalty(dimension());
    for (std::size_t k = 0; k < penalty.size(); ++k)
      penalty[k] = static_cast<Real>(request.data->penalty[k / classes_]);
    this->penalty_ = penalties_.assign(penalty.data(), penalty.size());
  }
  std::size_t dimension() const override { return this->rows_.columns() * classes_; }

  void derivatives(const starling_derivatives& wanted) override {
    finish_derivatives(host_rows_, sums_on_device(this->device_, view(), loss_, classes_, wanted),
                       this->l2_, wanted);
  }

 private:
  // Replaces scores by slopes. `share` is 1 / m.
  void losses(const BatchView& batch, Real share, Real* scores, double* found) {
    if (loss_ == RowLoss::cross_entropy)
      class_losses(stream(), ClassLoss::cross_entropy, view(), batch, 0, batch.size, classes_,
                   share, scores, found);
    else
      linear_losses(stream(), loss_, view(), batch, share, scores, found);
  }
  Stream stream() const { return this->device_.stream(); }
  const RowsView<Real>& view() const { return this->rows_.view(); }

  void queue(const BatchView& batch, std::optional<Draw>, const Real* x, Real* gradient,
             double* found) override {
    scores_.reserve(batch.size * classes_);
    const Real share = static_cast<Real>(1 / static_cast<double>(batch.size));
    if (this->rows_.dense())
      queue_dense(batch, share, x, gradient, found);
    else
      queue_sparse(batch, share, x, gradient, found);
  }

  void queue_sparse(const BatchView& batch, Real share, const Real* x, Real* gradient,
                    double* found) {
    row_products(stream(), view(), batch, classes_, x, scores_.data());
    losses(batch, share, scores_.data(), found);
    const Penalty<Real> penalty{static_cast<Real>(this->l2_), x, this->penalty_};
    if (!batch.rows)
      return column_products(stream(), view(), classes_, scores_.data(), penalty,
                             partial_.reserve(view().segments * classes_), gradient);
    if (!sums_.data())
      this->device_.clear(sums_.reserve(dimension()), dimension() * sizeof(std::int64_t));
    const std::size_t slopes = batch.size * classes_;
    double* const total = sizes_.reserve(1 + partial_sums(slopes));
    sum_of_sizes(stream(), scores_.data(), slopes, total + 1, total);
    batch_products(stream(), view(), batch, classes_, scores_.data(), total, penalty, sums_.data(),
                   gradient);
  }

  void queue_dense(const BatchView& batch, Real share, const Real* x, Real* gradient,
                   double* found) {
    const std::size_t d = this->rows_.columns(), m = batch.size;
    const Real* a = view().value;
    if (batch.rows) {
      gather_rows(stream(), view(), batch, 0, m, gathered_.reserve(m * d));
      a = gathered_.data();
    }
    Device& device = this->device_;
    if (classes_ == 1)
      device.multiply(Transpose::yes, d, m, a, x, scores_.data());
    else
      device.multiply(Transpose::no, Transpose::no, classes_, m, d, x, classes_, a, d, Real(0),
                      scores_.data(), classes_);
    losses(batch, share, scores_.data(), found);
    if (classes_ == 1)
      device.multiply(Transpose::no, d, m, a, scores_.data(), gradient);
    else
      device.multiply(Transpose::no, Transpose::yes, classes_, d, m, scores_.data(), classes_, a, d,
                      Real(0), gradient, classes_);
    if (this->l2_ > 0)
      add_scaled(stream(), dimension(), static_cast<Real>(this->l2_), x, gradient, this->penalty_);
  }

  const RowLoss loss_;
  const std::size_t classes_;
  const DataRows host_rows_;
  Buffer<Real> gathered_, scores_, partial_, penalties_;
  Buffer<double> sizes_;
  Buffer<std::int64_t> sums_;
};

}  // namespace

template <class Real>
std::unique_ptr<Model<Real>> make_linear(Device& device, const starling_objective_request& request,
                                         const char* kind) {
  return std::make_unique<LinearModel<Real>>(device, request, kind);
}

template std::unique_ptr<Model<float>> make_linear(Device&, const starling_objective_request&,
                                                   const char*);
template std::unique_ptr<Model<double>> make_linear(Device&, const starling_objective_request&,
                                                    const char*);

}  // namespace starling::cuda
