#include "node/data/column_notes.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <map>

#include "node/data/classes.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {

namespace {

struct Moments {
  double mean = 0, deviation = 0;

  double size() const { return std::hypot(mean, deviation); }
  // A column that is mostly 0 can easily be much smaller on a small host.
  bool dwarfs(const Moments& other) const {
    if (std::abs(mean) > deviation) return size() > 8 * other.size();
    return other.size() > 0 && size() > 30 * other.size();
  }
  std::string text() const {
    char line[80];
    std::snprintf(line, sizeof line, "mean %.4g and deviation %.4g", mean, deviation);
    return line;
  }
};

// The moments without a part that has this share of the rows; all of them if it cannot be a part.
Moments without_part(const Moments& all, const Moments& part, double share) {
  const double mean = (all.mean - share * part.mean) / (1 - share), apart = part.mean - mean;
  const double total = all.deviation * all.deviation;
  const double variance =
      (total - share * part.deviation * part.deviation) / (1 - share) - share * apart * apart;
  return variance < -0.1 * total ? all : Moments{mean, std::sqrt(std::max(variance, 0.0))};
}

bool far_apart(const Moments& here, const Moments& others) {
  const double spread = std::max(here.deviation, others.deviation);
  return here.dwarfs(others) || (others.dwarfs(here) && (here.size() > 0 || others.size() > 1)) ||
         (here.deviation > 0 && std::abs(here.mean - others.mean) > 8 * spread);
}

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

std::vector<std::string> unit_notes(const Dataset& own, std::uint32_t node,
                                    const Statistics& pooled, std::uint64_t pooled_rows) {
  constexpr std::size_t kLeastRows = 5, kMostNotes = 5;
  std::vector<std::string> notes;
  if (pooled.mean.empty() || own.form.variables.empty() || own.rows() < kLeastRows ||
      pooled_rows < own.rows() + kLeastRows)
    return notes;
  const Statistics statistics = statistics_of(own);
  const double share = static_cast<double>(own.rows()) / static_cast<double>(pooled_rows);
  std::size_t j = 0;
  for (const Variable& variable : own.form.variables) {
    if (variable.role == Variable::Role::number && notes.size() < kMostNotes) {
      const Moments here{statistics.mean[j], statistics.deviation[j]};
      const Moments others = without_part({pooled.mean[j], pooled.deviation[j]}, here, share);
      if (far_apart(here, others))
        notes.push_back(own.form.title(variable) + " has " + here.text() + " on node " +
                        std::to_string(node) + ", but " + others.text() +
                        " on the others: check its unit, and codes for missing values");
    }
    j += variable.encoded_columns();
  }
  return notes;
}

}  // namespace starling::data
