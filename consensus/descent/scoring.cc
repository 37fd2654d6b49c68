#include "consensus/descent/scoring.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

#include "consensus/program/wide_number.h"

namespace starling::descent {

namespace {

// The first words of the first sum. Those after kLimits count the hosts whose limit for rows
// exceeds 1, 2, 4 and so on, and then those whose limit for cells does.
enum Head : std::size_t { kHolders, kDigest, kDigestSquare, kLimits };
constexpr std::size_t kLimitBits = 20, kHeadWords = kLimits + 2 * kLimitBits;

// Its further values. Each class adds the three of ClassTotal.
enum Sum : std::size_t { kTestRows, kWeight, kTestLoss, kLabels, kSquares, kDistances, kSums };
enum ClassTotal : std::size_t { kClassRows, kClassWeight, kClassCorrect, kPerClass };
constexpr std::size_t of_class(std::size_t c, ClassTotal total) {
  return kSums + c * kPerClass + total;
}

constexpr int kMassBits = 62;
constexpr std::uint64_t kCellsPerCut = 4096;
constexpr int kMostCuts = 4;

void append_all(Scoring::Words& words, const std::vector<double>& values) {
  for (const double value : values) append_wide(words, value);
}

std::vector<double> values_in(std::span<const std::uint64_t> words) {
  std::vector<double> values;
  for (std::size_t at = 0; at < words.size(); at += kWideWords)
    values.push_back(wide_value(&words[at]));
  return values;
}

// The largest limit of a host, rounded up to a power of two.
double limit_in(std::span<const std::uint64_t> counts) {
  return std::ldexp(1.0, static_cast<int>(std::ranges::find(counts, 0U) - counts.begin()));
}

std::uint64_t key_of(double score) {
  const auto bits = std::bit_cast<std::uint64_t>(score + 0.0);
  return bits >> 63 ? ~bits : bits | std::uint64_t{1} << 63;
}

}  // namespace

Scoring::Scoring(RowLoss loss, std::size_t classes, TestRows rows, std::vector<double> scores)
    : loss_(loss),
      classes_(classes),
      outputs_(loss == RowLoss::cross_entropy ? classes : 1),
      rows_(std::move(rows)),
      scores_(std::move(scores)) {
  figures_.classes = rows_.classes;
}

void Scoring::add_class(std::size_t row, std::vector<double>& totals) const {
  const std::span z(&scores_[row * outputs_], outputs_);
  const auto predicted =
      static_cast<std::size_t>(outputs_ == 1 ? z[0] > 0 : std::ranges::max_element(z) - z.begin());
  const auto add = [&](double whole, double share) {
    if (share == 0) return;
    const auto c = static_cast<std::size_t>(whole);
    totals[of_class(c, kClassRows)] += 1;
    totals[of_class(c, kClassWeight)] += share * weight(row);
    if (c == predicted) totals[of_class(c, kClassCorrect)] += share * weight(row);
  };
  const double lower = std::floor(label(row));
  add(lower, 1 - (label(row) - lower));
  add(lower + 1, label(row) - lower);
}

std::vector<double> Scoring::own_totals() const {
  std::vector<double> totals(of_class(classes_, kClassRows)), z(outputs_);
  totals[kTestRows] = static_cast<double>(rows_.data.rows);
  for (std::size_t row = 0; row < rows_.data.rows; ++row) {
    std::copy_n(&scores_[row * outputs_], outputs_, z.begin());
    const double error = (loss_.has_log_link() ? std::exp(z[0]) : z[0]) - label(row);
    totals[kWeight] += weight(row);
    totals[kTestLoss] +=
        weighted_derivatives(loss_, label(row), 0, weight(row), z.data(), nullptr, outputs_);
    if (classes_ > 0) {
      add_class(row, totals);
      continue;
    }
    totals[kLabels] += weight(row) * label(row);
    totals[kSquares] += weight(row) * error * error;
    totals[kDistances] += weight(row) * std::abs(error);
  }
  if (!rows_.has_loss) totals[kTestLoss] = kNotMeasured;
  return totals;
}

// The squared error and the loss of the mean label.
std::vector<double> Scoring::own_spread() const {
  const double mean = totals_[kLabels] / totals_[kWeight];
  const double constant = loss_.has_log_link() ? std::log(mean) : mean;
  std::vector<double> spread(2);
  for (std::size_t row = 0; row < rows_.data.rows; ++row) {
    double z = constant;
    spread[0] += weight(row) * (label(row) - mean) * (label(row) - mean);
    spread[1] += weighted_derivatives(loss_, label(row), 0, weight(row), &z, nullptr);
  }
  return spread;
}

Scoring::Words Scoring::words() const {
  if (stage_ == Stage::cells) return own_masses();
  Words words;
  if (stage_ == Stage::totals) {
    const bool has_rows = rows_.data.rows > 0;
    const std::uint64_t digest = has_rows ? rows_.digest : 0;
    words = {has_rows, digest, digest * digest};
    for (const std::uint64_t limit : {rows_.least_rows, rows_.least_cell})
      for (std::size_t bit = 0; bit < kLimitBits; ++bit) words.push_back(limit > 1U << bit);
  }
  append_all(words, stage_ == Stage::totals   ? own_totals()
                    : stage_ == Stage::spread ? own_spread()
                                              : std::vector{own_ranks()});
  return words;
}

// n sum d^2 = (sum d)^2 holds if all n digests are equal, and otherwise only by chance.
void Scoring::take_totals(std::span<const std::uint64_t> words) {
  const bool are_copies = words[kHolders] > 1 &&
                          words[kHolders] * words[kDigestSquare] == words[kDigest] * words[kDigest];
  const double copies = are_copies ? static_cast<double>(words[kHolders]) : 1;
  least_rows_ = copies * limit_in(words.subspan(kLimits, kLimitBits));
  const double least_cell = copies * limit_in(words.subspan(kLimits + kLimitBits, kLimitBits));
  const std::vector<double>& t = totals_ = values_in(words.subspan(kHeadWords));
  figures_.rows = t[kTestRows] / copies;
  figures_.loss = t[kTestLoss] / t[kWeight];
  stage_ = Stage::done;
  if (!(t[kWeight] > 0)) return;
  if (classes_ == 0) {
    figures_.rmse = std::sqrt(t[kSquares] / t[kWeight]);
    figures_.mae = t[kDistances] / t[kWeight];
    stage_ = Stage::spread;
    return;
  }
  double correct = 0;
  for (std::size_t c = 0; c < classes_; ++c) {
    correct += t[of_class(c, kClassCorrect)];
    figures_.recall.push_back(t[of_class(c, kClassRows)] < least_cell
                                  ? kNotMeasured
                                  : t[of_class(c, kClassCorrect)] / t[of_class(c, kClassWeight)]);
  }
  figures_.accuracy = correct / t[kWeight];
  if (classes_ == 2 && !std::isnan(figures_.recall[0] + figures_.recall[1])) begin_cells();
}

// The first cells are the signs and the exponents.
void Scoring::begin_cells() {
  constexpr int kFractionBits = 52;
  for (std::size_t row = 0; row < rows_.data.rows; ++row)
    keys_.emplace_back(
        key_of(outputs_ == 1 ? scores_[row] : scores_[2 * row + 1] - scores_[2 * row]), row);
  std::ranges::sort(keys_);
  for (std::uint64_t k = 0; k < kCellsPerCut; ++k)
    cells_.push_back({k << kFractionBits, ((k + 1) << kFractionBits) - 1});
  stage_ = Stage::cells;
}

// Returns whether there are new cells.
bool Scoring::cut_cells() {
  const auto rows_in = [&](const Cell& cell) {
    return std::round(std::ldexp(static_cast<double>(cell.mass), -kMassBits) * totals_[kTestRows]);
  };
  const auto may_cut = [&](const Cell& cell) {
    return rows_in(cell) >= 2 * least_rows_ && cell.first < cell.last;
  };
  double crowded = 0;
  for (const Cell& cell : cells_) crowded += may_cut(cell) ? rows_in(cell) : 0;
  // Without a limit, more cells than rows part the last neighbors.
  const double per_row =
      std::min(static_cast<double>(kCellsPerCut) / crowded,
               least_rows_ * figures_.rows > totals_[kTestRows] ? 1 / least_rows_ : INFINITY);
  std::vector<Cell> finer;
  for (const Cell& cell : cells_) {
    const auto pieces = may_cut(cell) ? static_cast<std::uint64_t>(per_row * rows_in(cell)) : 0;
    if (pieces < 2) {
      finer.push_back(cell);
      continue;
    }
    const std::uint64_t width = (cell.last - cell.first) / pieces + 1;
    for (std::uint64_t from = 0; from <= cell.last - cell.first; from += width)
      finer.push_back(
          {cell.first + from, cell.first + std::min(from + width - 1, cell.last - cell.first)});
  }
  cells_ = std::move(finer);
  return std::ranges::any_of(cells_, &Cell::is_new);
}

// Calls visit(cell, row) with ascending cells. A row without any mass may have none.
template <class Visit>
void Scoring::for_each_cell_of_row(Visit visit) const {
  std::size_t cell = 0;
  for (const auto& [key, row] : keys_) {
    while (cell < cells_.size() && cells_[cell].last < key) ++cell;
    if (cell < cells_.size() && cells_[cell].first <= key) visit(cell, row);
  }
}

Scoring::Words Scoring::own_masses() const {
  Words all(cells_.size()), masses;
  for_each_cell_of_row([&](std::size_t cell, std::size_t row) {
    all[cell] += static_cast<std::uint64_t>(std::ldexp(weight(row) / totals_[kWeight], kMassBits));
  });
  for (std::size_t cell = 0; cell < cells_.size(); ++cell)
    if (cells_[cell].is_new) masses.push_back(all[cell]);
  return masses;
}

// The sum over the events of the share of all rows that lie below, with half of those that are
// tied.
double Scoring::own_ranks() const {
  std::vector<double> ranks;
  for (std::uint64_t below = 0; const Cell& cell : cells_) {
    ranks.push_back(std::ldexp(static_cast<double>(2 * below + cell.mass), -kMassBits - 1));
    below += cell.mass;
  }
  double sum = 0;
  for_each_cell_of_row(
      [&](std::size_t cell, std::size_t row) { sum += weight(row) * label(row) * ranks[cell]; });
  return sum / totals_[kWeight];
}

void Scoring::take(std::span<const std::uint64_t> totals) {
  if (stage_ == Stage::totals) return take_totals(totals);
  if (stage_ == Stage::cells) {
    for (auto next = totals.begin(); Cell & cell : cells_)
      if (std::exchange(cell.is_new, false)) cell.mass = *next++;
    std::erase_if(cells_, [](const Cell& cell) { return cell.mass == 0; });
    if (++cuts_ == kMostCuts || !cut_cells()) stage_ = Stage::ranks;
    return;
  }
  const std::vector<double> sums = values_in(totals);
  if (std::exchange(stage_, Stage::done) == Stage::spread) {
    if (sums[0] > 0) figures_.r2 = 1 - totals_[kSquares] / sums[0];
    if (sums[0] > 0 && loss_.has_log_link()) figures_.d2 = 1 - totals_[kTestLoss] / sums[1];
    return;
  }
  // The ranks of the events among each other add up to half the square of their share.
  const double events = totals_[of_class(1, kClassWeight)] / totals_[kWeight];
  figures_.auc = std::clamp((sums[0] - events * events / 2) / (events * (1 - events)), 0.0, 1.0);
}

}  // namespace starling::descent
