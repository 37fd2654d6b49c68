#include "node/data/experiment/column_round.h"

#include <xxhash.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "node/cli/invariant.h"
#include "node/data/row_weights.h"

namespace starling::experiment {

namespace {

constexpr std::size_t kHeadWords = 2;  // of the totals: the columns, and whether some have gaps
using FourExponents = std::array<std::int16_t, 4>;

std::size_t words_for_exponents(std::size_t columns) { return (columns + 3) / 4; }

std::uint64_t name_in_round(std::uint64_t id, std::string_view what) {
  return XXH3_64bits_withSeed(what.data(), what.size(), id);
}

// Hashed text leaves most columns without a value on any host. They have no sums, and so the others
// are numbered anew. The first one stays, so that no block is empty.
class SummedColumns {
 public:
  SummedColumns(const Dataset& rows, std::vector<std::int16_t> all) : exponents_(std::move(all)) {
    if (rows.dense() || !rows.form.variables.empty()) return;
    for (std::uint32_t j = 0; j < exponents_.size(); ++j)
      if (j == 0 || j >= rows.columns || exponents_[j] != kNoValue) {
        exponents_[columns_.size()] = exponents_[j];
        columns_.push_back(j);
      }
    exponents_.resize(columns_.size());
  }

  std::span<const std::int16_t> exponents() const { return exponents_; }

  // An entry of a column without a value is 0, and goes to the first column.
  Dataset of(Dataset rows) const {
    if (columns_.empty() || columns_.size() == summed_columns(rows)) return rows;
    std::vector<std::uint32_t> places(summed_columns(rows));
    for (std::uint32_t place = 0; const std::uint32_t j : columns_) places[j] = place++;
    const Array<std::uint32_t> old = std::exchange(rows.column, Array<std::uint32_t>(rows.store()));
    std::ranges::transform(old, rows.column.extend(old.size()),
                           [&](std::uint32_t j) { return places[j]; });
    rows.columns = columns_.size() - weight_columns(rows, rows.classes);
    return rows;
  }

  Statistics widened(Statistics statistics, std::uint64_t columns) const {
    if (columns_.empty()) return statistics;
    for (auto* const values : {&statistics.mean, &statistics.deviation}) {
      std::vector<double> wide(columns);
      for (std::size_t k = 0; k < columns_.size(); ++k) wide[columns_[k]] = (*values)[k];
      *values = std::move(wide);
    }
    return statistics;  // only a table has missing values, and needs Statistics::present
  }

 private:
  std::vector<std::int16_t> exponents_;
  std::vector<std::uint32_t> columns_;  // empty: all
};

}  // namespace

Words ColumnTotals::words_for(const Statistics& statistics, bool with_missing,
                              const Words& census) {
  const std::size_t columns = statistics.mean.size();
  Words words{columns, with_missing};
  words.reserve(kHeadWords + (2 + with_missing) * columns + census.size());
  for (const auto* const values : {&statistics.mean, &statistics.deviation})
    for (const double value : *values) words.push_back(std::bit_cast<std::uint64_t>(value));
  if (with_missing) words.insert(words.end(), statistics.present.begin(), statistics.present.end());
  words.insert(words.end(), census.begin(), census.end());
  return words;
}

std::uint64_t ColumnTotals::most_words(std::uint64_t columns, std::uint64_t variables) {
  constexpr std::uint64_t kPerVariable = 32, kForLabels = 1024;  // more than a Census has
  return kHeadWords + 3 * columns + kPerVariable * variables + kForLabels;
}

bool ColumnTotals::has_columns(std::uint64_t columns) const {
  const Words& all = *words;
  return all.size() >= kHeadWords && all[0] == columns && all[1] <= 1 &&
         (all.size() - kHeadWords) / (2 + all[1]) >= columns;
}

Statistics ColumnTotals::statistics(std::uint64_t rows) const {
  const std::size_t columns = (*words)[0];
  const std::uint64_t* const first = words->data() + kHeadWords;
  Statistics result{std::vector<double>(columns), std::vector<double>(columns),
                    Words(columns, rows)};
  for (std::size_t j = 0; j < columns; ++j) {
    result.mean[j] = std::bit_cast<double>(first[j]);
    result.deviation[j] = std::bit_cast<double>(first[columns + j]);
    if ((*words)[1] != 0) result.present[j] = first[2 * columns + j];
  }
  return result;
}

std::span<const std::uint64_t> ColumnTotals::census() const {
  return std::span(*words).subspan(kHeadWords + (2 + (*words)[1]) * (*words)[0]);
}

std::uint64_t ColumnTotals::digest() const {
  return XXH3_64bits(words->data(), std::span(*words).size_bytes());
}

ColumnTotals no_totals(std::uint64_t round) {
  return {ColumnRound::name_of_totals(round), ColumnTotals::words_for({}, false, {})};
}

std::uint64_t ColumnRound::name_of_totals(std::uint64_t id) { return name_in_round(id, "totals"); }

ColumnRound::ColumnRound(std::uint64_t id, Rows rows) : id_(id), rows_(std::move(rows)) {
  exponents_.name = name_in_round(id, "exponents");
}

std::uint64_t ColumnRound::most_words() const {
  return ColumnTotals::most_words(summed_columns(rows_.own), rows_.own.form.variables.size());
}

std::vector<std::int16_t> ColumnRound::unpacked() const {
  std::vector<std::int16_t> exponents(summed_columns(rows_.own));
  std::memcpy(exponents.data(), exponents_.words->data(), std::span(exponents).size_bytes());
  return exponents;
}

Words ColumnRound::words_of(const Dataset& rows) const {
  if (!adds_sums()) {
    const std::vector<std::int16_t> exponents = exponents_of(rows);
    Words words(words_for_exponents(exponents.size()));
    std::memcpy(words.data(), exponents.data(), std::span(exponents).size_bytes());
    return words;
  }
  const SummedColumns summed(rows, unpacked());
  const std::span exponents = summed.exponents();
  Words words = sums_of(summed.of(rows), exponents);
  if (rows_.census) {
    const Words census = rows_.census(rows, statistics_of(words, exponents, rows.rows()));
    words.insert(words.end(), census.begin(), census.end());
  }
  if (rows_.mask) rows_.mask(words);
  return words;
}

Words ColumnRound::contribution() {
  if (adds_sums()) return words_of(rows_.own);
  if (own_exponents_.empty()) own_exponents_ = words_of(rows_.own);
  return own_exponents_;
}

void ColumnRound::combine(std::span<const std::uint64_t> more, std::uint64_t* into) const {
  if (adds_sums()) {
    std::transform(more.begin(), more.end(), into, into, std::plus());
    return;
  }
  std::transform(more.begin(), more.end(), into, into, [](std::uint64_t a, std::uint64_t b) {
    auto larger = std::bit_cast<FourExponents>(a);
    for (std::size_t k = 0; k < larger.size(); ++k)
      larger[k] = std::max(larger[k], std::bit_cast<FourExponents>(b)[k]);
    return std::bit_cast<std::uint64_t>(larger);
  });
}

Words ColumnRound::conclusion(Words combined, std::span<const NodeId> members) const {
  if (rows_.for_each_absent)
    rows_.for_each_absent(members, [&](const Dataset& rows) {
      const Words more = words_of(rows);
      require(more.size() == combined.size(), "all shares of a file have the same columns");
      combine(more, combined.data());
    });
  if (!adds_sums()) return combined;
  const SummedColumns summed(rows_.own, unpacked());
  const std::span exponents = summed.exponents();
  const bool with_missing = rows_.own.fills_missing;
  const auto sums = std::span(combined).first((kSumWords + with_missing) * exponents.size());
  const Statistics statistics =
      summed.widened(statistics_of(sums, exponents, rows_.all), summed_columns(rows_.own));
  const Words census(combined.begin() + std::ssize(sums), combined.end());
  combined = Words();
  return ColumnTotals::words_for(statistics, with_missing, census);
}

// A smaller exponent than its own would make the sums of this node overflow.
bool ColumnRound::take_exponents(Words words) {
  if (words.size() != words_for_exponents(summed_columns(rows_.own))) return false;
  Words larger = contribution();
  combine(words, larger.data());
  if (larger != words) return false;
  own_exponents_ = Words();
  exponents_ = {exponents_.name, std::move(words)};
  return true;
}

ColumnTotals ColumnRound::alone(NodeId self) {
  if (!adds_sums()) take_exponents(conclusion(contribution(), {&self, 1}));
  return {name_of_totals(id_), conclusion(contribution(), {&self, 1})};
}

}  // namespace starling::experiment
