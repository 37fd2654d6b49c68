#include "node/studies/data/rows_digest.h"

#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cctype>
#include <set>

namespace starling::data {

namespace {

// The last step of SplitMix64.
std::uint64_t scrambled(std::uint64_t word) {
  word = (word ^ (word >> 30)) * 0xBF58476D1CE4E5B9;
  word = (word ^ (word >> 27)) * 0x94D049BB133111EB;
  return word ^ (word >> 31);
}

std::uint64_t word_of_name(const std::string& name) {
  std::uint64_t word = name.size();
  for (const unsigned char letter : name)
    word = scrambled(word + static_cast<std::uint64_t>(std::tolower(letter)));
  return word;
}

class ColumnHash {
 public:
  // levels  null or empty: the values are numbers
  ColumnHash(std::uint64_t name, const std::vector<std::string>* levels) : name_(scrambled(name)) {
    for (std::size_t k = 0; levels && k < levels->size(); ++k)
      levels_.push_back(word_of_name((*levels)[k]));
  }

  // The number 0 adds nothing, as in a sparse row.
  std::uint64_t of(double value) const {
    if (std::isnan(value)) return name_;
    if (!levels_.empty()) return scrambled(name_ + levels_[static_cast<std::size_t>(value)]);
    return value == 0 ? 0 : scrambled(name_ + std::bit_cast<std::uint64_t>(value));
  }

 private:
  std::uint64_t name_;
  std::vector<std::uint64_t> levels_;
};

class RowHash {
 public:
  explicit RowHash(const Dataset& data)
      : data_(data), is_dense_(data.dense()), label_(word_of_name("label"), &data.class_names) {
    for (const Variable& variable : data.form.variables)
      variables_.emplace_back(word_of_name(variable.name), &variable.levels);
    if (is_dense_ && variables_.empty()) narrow_.resize(data.columns);
  }

  std::uint64_t of(std::uint64_t row) {
    const double label = data_.label.empty() ? 0 : data_.label[row];
    const std::uint64_t first = data_.row_begin[row];
    if (!narrow_.empty()) return scrambled(label_.of(static_cast<float>(label)) + of_array(first));
    std::uint64_t sum = data_.label.empty() ? 0 : label_.of(label);
    if (!data_.time.empty()) sum += time_.of(data_.time[row]);
    for (std::uint64_t k = first; k < data_.row_begin[row + 1]; ++k) {
      const std::uint64_t j = is_dense_ ? k - first : data_.column[k];
      if (j >= variables_.size())
        sum += ColumnHash(j + 1, nullptr).of(data_.value[k]);
      else if (data_.form.variables[j].role != Variable::Role::site)
        sum += variables_[j].of(data_.value[k]);
    }
    return scrambled(sum + 1);
  }

 private:
  // Only the digits of float32 count, because a copy of an array is often saved in that type.
  std::uint64_t of_array(std::uint64_t first) {
    const std::size_t bytes = std::span(narrow_).size_bytes();
    if (!data_.narrow.empty()) return XXH3_64bits(&data_.narrow[first], bytes);
    std::ranges::transform(std::span(&data_.value[first], data_.columns), narrow_.begin(),
                           [](double a) { return static_cast<float>(a); });
    return XXH3_64bits(narrow_.data(), bytes);
  }

  const Dataset& data_;
  const bool is_dense_;
  const ColumnHash label_, time_{word_of_name("time"), nullptr};
  std::vector<ColumnHash> variables_;
  std::vector<float> narrow_;  // one row of a dense array
};

}  // namespace

std::optional<std::uint64_t> digest_of_rows(const Dataset& data) {
  constexpr std::size_t kManyDifferent = 16, kEnoughRepeated = 20;
  RowHash hash(data);
  std::set<std::uint64_t> different;
  std::uint64_t any_order = 0, this_order = 0;
  for (std::uint64_t row = 0; row < data.rows(); ++row) {
    const std::uint64_t word = hash.of(row);
    if (different.size() < kManyDifferent) different.insert(word);
    any_order += word;
    this_order = scrambled(this_order + word);
  }
  if (different.size() == kManyDifferent) return any_order;
  if (different.size() < 2 || (different.size() < data.rows() && data.rows() < kEnoughRepeated))
    return {};
  return this_order;
}

}  // namespace starling::data
