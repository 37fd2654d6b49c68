#include "consensus/descent/used_columns.h"

#include <bit>
#include <stdexcept>

#include "consensus/descent/exact_sum.h"
#include "consensus/objectives/rows.h"

namespace starling::descent {

namespace {

bool may_leave_columns_out(const RunParameters& run) {
  const Nonsmooth& terms = run.nonsmooth;
  const bool has_sums = run.mix.sum || run.fit.confirms;
  return has_sums && run.fit.linear && !run.fit.survival && run.constants.size.sparse &&
         !run.fit.affords_hessian && terms.lower <= 0 && terms.upper >= 0 && !terms.box;
}

std::vector<bool> own_columns(const starling_data& data) {
  std::vector<bool> uses(data.columns, !data.column);
  for (std::uint64_t k = 0, count = data.column ? stored_values(data) : 0; k < count; ++k)
    uses[data.column[k]] = true;
  for (std::uint64_t j = 0; data.shift && j < data.columns; ++j)
    if (data.shift[j] != 0) uses[j] = true;
  uses.back() = true;  // it may be the intercept
  return uses;
}

}  // namespace

template <class Real>
Task<bool> find_used_columns(Context<Real>& self, bool searches) {
  constexpr std::size_t kColumnsPerUnused = 32;  // with fewer unused ones, the copies cost more
  auto& fit = self.fit();
  fit.keep("used_columns", fit.used_columns);
  if (!searches || !may_leave_columns_out(self.parameters())) co_return false;
  // The digits of a word count the nodes that use a column.
  const std::vector<bool> uses = own_columns(self.data());
  const auto width = static_cast<std::size_t>(std::bit_width(self.sum_plan().sum->nodes));
  const std::size_t per_word = 64 / width, columns = uses.size();
  std::vector<std::uint64_t> counts((columns + per_word - 1) / per_word);
  for (std::size_t j = 0; j < columns; ++j)
    if (uses[j]) counts[j / per_word] += std::uint64_t{1} << j % per_word * width;
  auto adding = sum_words(self, std::move(counts));
  counts = co_await adding;
  std::vector<double> used;
  for (std::size_t j = 0; j < columns; ++j)
    if (counts[j / per_word] >> j % per_word * width << (64 - width) != 0)
      used.push_back(static_cast<double>(j));
  if (kColumnsPerUnused * (columns - used.size()) < columns) used.clear();
  fit.used_columns = Eigen::Map<const Column>(used.data(), std::ssize(used));
  co_return true;
}

template <class Real>
Task<bool> OwnObjective<Real>::derivatives(starling_derivatives wanted) {
  auto& problem = problem_;
  if (!problem.is_narrowed()) {
    co_await self_.derivatives(wanted);
    co_return true;
  }
  if (wanted.hessian || wanted.basis) throw std::logic_error("a Hessian has all columns");
  Eigen::Map<Column> gradient(wanted.gradient, problem.dimension);
  wide_x_.resize(problem.full_dimension);
  wide_gradient_.resize(problem.full_dimension);
  problem.widen(Eigen::Map<const Column>(wanted.x, problem.dimension), wide_x_);
  wanted.x = wide_x_.data();
  wanted.gradient = wide_gradient_.data();
  co_await self_.derivatives(wanted);
  gradient = problem.narrowed(wide_gradient_);
  co_return true;
}

template Task<bool> find_used_columns(Context<float>&, bool);
template Task<bool> find_used_columns(Context<double>&, bool);
template class OwnObjective<float>;
template class OwnObjective<double>;

}  // namespace starling::descent
