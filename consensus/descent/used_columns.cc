#include "consensus/descent/used_columns.h"

#include <bit>

#include "consensus/descent/exact_sum.h"
#include "consensus/objectives/rows.h"

namespace starling::descent {

namespace {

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

bool may_leave_columns_out(const RunParameters& run) {
  const Nonsmooth& terms = run.nonsmooth;
  return (run.mix.sum || run.fit.confirms) && run.fit.linear && !run.fit.survival &&
         terms.lower <= 0 && terms.upper >= 0 && !terms.box;
}

Column columns_that_may_move(const Problem& problem, const Iterate& here) {
  constexpr double kRoomByValue = 2e-3, kRoomByL1 = 0.1;
  const bool has_bound = problem.intercept && !problem.counts && !problem.row_terms &&
                         problem.loss != RowLoss::squared_hinge;  // H_kk <= 1
  if (problem.smooth() || !has_bound || problem.columns() < kLeastColumnsForSets) return {};
  const double room = kRoomByValue * std::sqrt(here.value + problem.penalty(here.x));
  std::vector<double> columns;
  for (Index k = 0; k < problem.dimension; ++k) {
    const double slope = std::abs(here.gradient[k]) + std::max(room, kRoomByL1 * problem.l1[k]);
    const auto column = static_cast<double>(problem.column_of(k));
    if (!problem.rests(k, here.x[k], slope) && (columns.empty() || columns.back() != column))
      columns.push_back(column);
  }
  if (2 * std::ssize(columns) > problem.columns()) return {};
  return Eigen::Map<const Column>(columns.data(), std::ssize(columns));
}

template <class Real>
Task<bool> find_used_columns(Context<Real>& self, bool searches) {
  constexpr std::size_t kColumnsPerUnused = 32;  // with fewer unused ones, the copies cost more
  auto& fit = self.fit();
  fit.keep("used_columns", fit.used_columns);
  const RunParameters& run = self.parameters();
  if (!searches || !may_leave_columns_out(run) || !run.constants.size.sparse ||
      run.fit.affords_hessian)
    co_return false;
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

template Task<bool> find_used_columns(Context<float>&, bool);
template Task<bool> find_used_columns(Context<double>&, bool);

}  // namespace starling::descent
