#include "consensus/objectives/shared_passes.h"

#include <algorithm>
#include <iterator>

#include "consensus/objectives/linear_derivatives.h"
#include "consensus/objectives/wide_gradient.h"

namespace starling::objectives {

namespace {

using Requests = std::span<const SharedPasses::Request>;

// The losses of one model. Rows of equal weight share a logarithm.
class WeightedLosses {
 public:
  void add(double weight, const SplitLoss& loss) {
    if (weight != weight_) *this = {total(), weight};
    run_.add(loss);
  }
  double total() const { return earlier_ + weight_ * run_.value(); }

  WeightedLosses() = default;

 private:
  WeightedLosses(double earlier, double weight) : earlier_(earlier), weight_(weight) {}
  double earlier_ = 0, weight_ = 0;
  SplitLoss run_;
};

// One pass for all requests. In x and in the sums, the coefficients of a model follow each other if
// the rows are dense, and those of a column if they are sparse. The sums end with the losses.
class PassOfModels {
 public:
  PassOfModels(const DataRows& rows, RowLoss loss, std::size_t outputs, Requests requests)
      : rows_(rows), loss_(loss), outputs_(outputs), requests_(requests) {}

  std::size_t size() const { return rows_.columns() * width(); }
  std::size_t place(std::size_t model, std::size_t column) const {
    return outputs_ *
           (rows_.sparse() ? column * requests_.size() + model : model * rows_.columns() + column);
  }

  // With a shift, a row is its entries minus that shift times its last column.
  void run(std::vector<double>& x, std::vector<double>& sums) const {
    const std::size_t last = rows_.columns() - 1, models = requests_.size();
    const double* const shift = rows_.data().shift;
    for (std::size_t j = 0; shift && j < last; ++j)
      add_scaled(&x[place(0, last)], -shift[j], &x[place(0, j)], width());
    sums.assign(size() + models, 0);
    PartsOfSum(rows_.count(), rows_.work(rows_.count()) * width(), sums.size(), rows_.stored())
        .add_to(sums.data(), [&](std::uint64_t begin, std::uint64_t end, double* into) {
          std::vector<WeightedLosses> losses(models);
          rows_.sparse() ? add_sparse(begin, end, x.data(), into, losses)
                         : add_dense(begin, end, x.data(), into, losses);
          for (std::size_t k = 0; k < models; ++k) into[size() + k] += losses[k].total();
          return 0.0;
        });
    for (std::size_t j = 0; shift && j < last; ++j)
      add_scaled(&sums[place(0, j)], -shift[j], &sums[place(0, last)], width());
  }

 private:
  static constexpr std::size_t kMostBlockRows = 64;

  std::size_t width() const { return outputs_ * requests_.size(); }
  bool has_gradients() const { return requests_[0].wanted.gradient != nullptr; }

  // Replaces the scores by the slopes.
  void take_loss(std::uint64_t row, double weight, double* z, WeightedLosses& losses) const {
    if (weight == 0) {
      std::fill_n(z, outputs_, 0.0);
      return;
    }
    *z += rows_.offset(row);
    losses.add(weight, loss_derivatives(loss_, rows_.label(row), outputs_, z, nullptr, 1));
    for (std::size_t c = 0; c < outputs_; ++c) z[c] *= weight;
  }

  // Inline, because g++ drops the call of a function that only prefetches.
  [[gnu::always_inline]] void prefetch(std::uint64_t row, const double* by_column) const {
    const auto [column, value, size] = rows_.entries(row);
    for (std::size_t e = 0; e < size; ++e) {
      __builtin_prefetch(by_column + column[e] * width(), 0, 2);
      __builtin_prefetch(by_column + (column[e] + 1) * width() - 1, 0, 2);
    }
  }

  void add_sparse(std::uint64_t begin, std::uint64_t end, const double* x, double* gradient,
                  std::span<WeightedLosses> losses) const {
    const RowBlockKernels& kernels = row_blocks();
    const bool is_wide = size() >= kLeastWideColumns;
    std::vector<double> z(kRowBlock * width());
    for (std::uint64_t first = begin; first < end; first += kRowBlock) {
      const std::size_t count = std::min<std::uint64_t>(kRowBlock, end - first);
      for (std::size_t r = 0; r < count; ++r) {
        const auto [column, value, size] = rows_.entries(first + r);
        if (is_wide && first + r + 1 < end) prefetch(first + r + 1, x);
        if (is_wide && has_gradients()) prefetch(first + r, gradient);
        kernels.entry_scores(column, value, size, x, width(), &z[r * width()]);
      }
      for (std::size_t k = 0; k < losses.size(); ++k)
        for (std::size_t r = 0; r < count; ++r)
          take_loss(first + r, requests_[k].weight[first + r], &z[r * width() + k * outputs_],
                    losses[k]);
      for (std::size_t r = 0; r < count && has_gradients(); ++r) {
        const auto [column, value, size] = rows_.entries(first + r);
        kernels.entry_outer(column, value, size, &z[r * width()], width(), gradient);
      }
    }
  }

  void add_dense(std::uint64_t begin, std::uint64_t end, const double* x, double* gradient,
                 std::span<WeightedLosses> losses) const {
    constexpr std::size_t kCachedValues = 3072;  // in the L1 cache
    const RowBlockKernels& kernels = row_blocks();
    const std::size_t d = rows_.columns(),
                      block = std::clamp(kCachedValues / d, 2 * kRowBlock, kMostBlockRows);
    std::vector<double> wide(rows_.narrow() ? block * d : 0), z(block * outputs_);
    const double *all[kMostBlockRows], *own[kMostBlockRows];
    std::uint64_t numbers[kMostBlockRows];
    for (std::uint64_t first = begin; first < end; first += block) {
      const std::size_t size = std::min<std::uint64_t>(block, end - first);
      for (std::size_t r = 0; r < size; ++r)
        all[r] = rows_.values(first + r, wide.empty() ? nullptr : &wide[r * d]);
      for (std::size_t k = 0; k < losses.size(); ++k) {
        const double* const weight = requests_[k].weight;
        std::size_t count = 0;
        for (std::size_t r = 0; r < size; ++r) {
          own[count] = all[r];
          numbers[count] = first + r;
          count += weight[first + r] != 0;
        }
        outputs_ == 1 ? kernels.dots(own, count, d, x + place(k, 0), z.data())
                      : kernels.scores(own, count, d, x + place(k, 0), outputs_, z.data());
        for (std::size_t r = 0; r < count; ++r)
          take_loss(numbers[r], weight[numbers[r]], &z[r * outputs_], losses[k]);
        if (!has_gradients()) continue;
        outputs_ == 1 ? kernels.add(own, count, d, z.data(), gradient + place(k, 0))
                      : kernels.outer(own, count, d, z.data(), outputs_, gradient + place(k, 0));
      }
    }
  }

  const DataRows& rows_;
  const RowLoss loss_;
  const std::size_t outputs_;
  const Requests requests_;
};

// Calls visit(k, j) for column k of a request, which is column j of these; empty: of all.
template <class Visit>
void for_each_column(const SharedPasses::Request& request, std::span<const std::uint32_t> among,
                     std::size_t all, Visit visit) {
  const std::span<const std::uint32_t> own = request.columns;
  for (std::size_t k = 0, j = 0; k < (own.empty() ? all : own.size()); ++k) {
    if (among.empty()) j = own.empty() ? k : own[k];
    while (!among.empty() && among[j] != own[k]) ++j;
    visit(k, j);
  }
}

}  // namespace

SharedPasses::SharedPasses(const starling_data& rows, RowLoss loss, bool may_copy)
    : rows_(rows),
      loss_(loss),
      outputs_(loss == RowLoss::cross_entropy ? rows.classes : 1),
      may_copy_(may_copy) {}

void SharedPasses::serve(std::span<const Request> requests) {
  std::vector<Request> together;
  for (const Request& request : requests) {
    const starling_derivatives& wanted = request.wanted;
    const bool is_quadratic = loss_ == RowLoss::squared && !wanted.basis &&
                              (wanted.hessian || quadratics_.contains(request.weight));
    if (is_quadratic)
      serve_by_quadratic(request);
    else if (wanted.hessian || wanted.basis)
      serve_alone(request, request.l2, wanted);
    else
      together.push_back(request);
  }
  if (!together.empty()) serve_together(together);
}

void SharedPasses::serve_alone(const Request& request, double l2,
                               const starling_derivatives& wanted) const {
  const std::size_t d = rows_.columns() * outputs_;
  if (wanted.hessian) std::fill_n(wanted.hessian, d * d, 0.0);
  starling_data weighted = rows_.data();
  weighted.weight = request.weight;
  linear_derivatives(DataRows(weighted), loss_, l2, wanted);
}

// A value far below that of the first point has lost its digits, and a pass finds it again.
void SharedPasses::serve_by_quadratic(const Request& request) {
  constexpr double kLeastShare = 1e-3;
  const std::size_t d = rows_.columns();
  const auto& [x, basis, value, gradient, hessian] = request.wanted;
  Quadratic& known = quadratics_[request.weight];
  const auto expand_at_x = [&](double* with_hessian) {
    known.x.assign(x, x + d);
    known.gradient.resize(d);
    serve_alone(request, 0, {x, nullptr, &known.value, known.gradient.data(), with_hessian});
  };
  if (known.hessian.empty()) {
    known.hessian.resize(d * d);
    expand_at_x(known.hessian.data());
    for (std::size_t j = 0; j < d; ++j)
      for (std::size_t k = 0; k < j; ++k) known.hessian[k * d + j] = known.hessian[j * d + k];
  }
  std::vector<double> step(x, x + d);
  add_scaled(step.data(), -1, known.x.data(), d);
  *value = known.value;
  for (std::size_t j = 0; j < d; ++j) {
    gradient[j] = known.gradient[j] + dot_in_order(&known.hessian[j * d], step.data(), d);
    *value += step[j] * (known.gradient[j] + gradient[j]) / 2;
  }
  if (*value < kLeastShare * known.value) {
    expand_at_x(nullptr);
    *value = known.value;
    std::ranges::copy(known.gradient, gradient);
  }
  *value += rows_.regularize(request.l2, 1, x, gradient);
  if (!hessian) return;
  std::ranges::copy(known.hessian, hessian);
  for (std::size_t j = 0; j < d; ++j) hessian[j * d + j] += request.l2 * rows_.penalty(j);
}

// The fits alternate between their working sets and all used columns, so there are two copies.
const SharedPasses::Copy* SharedPasses::copy_for(std::span<const Request> requests) {
  constexpr std::size_t kMostCopies = 2, kMostExcess = 3;
  std::vector<std::uint32_t> wanted;
  for (const Request& request : requests) {
    if (request.columns.empty() || !may_copy_) return nullptr;
    std::vector<std::uint32_t> both;
    std::ranges::set_union(wanted, request.columns, std::back_inserter(both));
    wanted = std::move(both);
  }
  const auto known = std::ranges::find_if(copies_, [&](const Copy& copy) {
    return copy.columns.size() <= kMostExcess * wanted.size() &&
           std::ranges::includes(copy.columns, wanted);
  });
  if (known != copies_.end()) {
    copies_.splice(copies_.begin(), copies_, known);
    return &*known;
  }
  if (copies_.size() == kMostCopies)
    copies_.erase(std::ranges::min_element(copies_, {},
                                           [](const Copy& copy) { return copy.columns.size(); }));
  return &copies_.emplace_front(rows_.data(), std::move(wanted));
}

void SharedPasses::serve_together(std::span<const Request> requests) {
  const Copy* const copy = copy_for(requests);
  const std::span<const std::uint32_t> among =
      copy ? std::span(copy->columns) : std::span<const std::uint32_t>();
  const DataRows rows = copy ? DataRows(copy->rows.data()) : rows_;
  const PassOfModels pass(rows, loss_, outputs_, requests);
  x_.assign(pass.size(), 0);
  for (std::size_t model = 0; model < requests.size(); ++model)
    for_each_column(requests[model], among, rows.columns(), [&](std::size_t k, std::size_t j) {
      for (std::size_t c = 0; c < outputs_; ++c)
        x_[pass.place(model, j) + c] = requests[model].wanted.x[k * outputs_ + c];
    });
  pass.run(x_, sums_);
  const double share = 1 / static_cast<double>(rows.count());
  for (std::size_t model = 0; model < requests.size(); ++model) {
    const Request& request = requests[model];
    const auto& [x, basis, value, gradient, hessian] = request.wanted;
    double squares = 0;
    for_each_column(request, among, rows.columns(), [&](std::size_t k, std::size_t j) {
      for (std::size_t c = 0, at = k * outputs_; gradient && c < outputs_; ++c, ++at) {
        const double pull = request.l2 * rows.penalty(j) * x[at];
        gradient[at] = share * sums_[pass.place(model, j) + c] + pull;
        squares += pull * x[at];
      }
    });
    *value = share * sums_[pass.size() + model] + squares / 2;
  }
}

}  // namespace starling::objectives
