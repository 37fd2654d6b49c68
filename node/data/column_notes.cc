#include "node/data/column_notes.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "node/data/classes.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {

namespace {

// Without accents, blanks and most punctuation, and with wide letters as plain ones.
std::string bare_letters(const std::string& level) {
  constexpr std::string_view kFromE0 = "aaaaaaaceeeeiiiidnooooo/ouuuuyty";
  const std::string text = folded(level);
  const auto byte = [&](std::size_t k) {
    return k < text.size() ? static_cast<unsigned char>(text[k]) : 0u;
  };
  std::string bare;
  for (std::size_t k = 0; k < text.size(); ++k) {
    const unsigned first = byte(k), next = byte(k + 1);
    const bool meaningful =
        (next >= '0' && next <= '9' && first != ' ') || (first == '-' && next == 0);
    if (first == 0xCC) {  // a combining accent
      ++k;
    } else if (first == 0xC3 && next >= 0xA0) {
      bare += kFromE0[byte(++k) & 0x1F];
    } else if (first == 0xEF && (next == 0xBC || next == 0xBD)) {
      bare += static_cast<char>((byte(k += 2) & 0x3F) + (next == 0xBC ? 0x20 : 0x60));
    } else if (meaningful || std::string_view(" .,;:-_'*").find(text[k]) == text.npos) {
      bare += text[k];
    }
  }
  return folded(bare);
}

void note_similar_levels(const TableForm& form, const Variable& variable,
                         std::vector<std::string>& notes) {
  std::map<std::string, std::string> seen;
  for (const std::string& level : variable.levels) {
    const auto [other, added] = seen.emplace(bare_letters(level), level);
    if (added) continue;
    notes.push_back(form.title(variable) + ": " + double_quoted(other->second) + " and " +
                    double_quoted(level) +
                    " are two levels; write them alike if they mean the same");
    return;
  }
}

}  // namespace

bool is_constant(double mean, double deviation) { return deviation <= 4e-15 * std::abs(mean); }

std::vector<std::string> column_notes(const Dataset& data, const Statistics& statistics) {
  std::vector<std::string> constant, almost, notes;
  std::size_t j = 0;
  for (const Variable& variable : data.form.variables) {
    note_similar_levels(data.form, variable, notes);
    if (variable.levels.size() == 1) constant.push_back(variable.name);
    if (variable.role == Variable::Role::number && j < statistics.mean.size()) {
      const double mean = statistics.mean[j], deviation = statistics.deviation[j];
      if (deviation <= 1e-7 * std::abs(mean))
        (is_constant(mean, deviation) ? constant : almost).push_back(variable.name);
    }
    j += variable.encoded_columns();
  }
  if (!constant.empty())
    notes.push_back("columns that are constant, up to rounding, have no effect: " +
                    double_quoted(constant));
  if (!almost.empty())
    notes.push_back("columns are almost constant: " + double_quoted(almost) +
                    "; leave them out if their values differ only by rounding");
  return notes;
}

}  // namespace starling::data
