// Nobody sees the pooled rows, so nobody sees that one site writes 1/2 for 0/1, or pounds. But each
// site can subtract its own figures from the totals, and gets those of the others.
//
// Sites differ for good reasons, too: in age, in case mix, in risk. So do the pieces of a sorted
// table. Such a difference is a warning. A doubt stops the run, so each rule for one looks for the
// trace that a mistake leaves and a case mix does not:
//
//   a unit     changes mean and deviation by the same factor
//   a code     replaces a value, so each side lacks one that the other has often
//   exchanged outcomes  turn the odds around, and every correlation with the event
//
// If one site is wrong, each right one sees a mixture as "the others". Its remark is then vague.

#include "node/studies/data/site_checks.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <set>

#include "node/data/classes.h"
#include "node/data/doubts.h"
#include "node/data/event.h"
#include "node/data/loaders/loaders.h"
#include "topology/text.h"

namespace starling::data {

namespace {

constexpr double kLeastRows = 5;  // on each side of a comparison of moments
// A value is lacking, and not just absent by chance, if this many rows should have it.
constexpr double kLacking = 8;
constexpr double kRoundingOfZero = 1e-7;  // what a difference of totals leaves of a column of zeros

std::string four_digits(double value) { return with_digits(value, 4); }

std::string text_of(const Moments& m) {
  return "mean " + four_digits(m.mean) + " and deviation " + four_digits(m.deviation);
}

double size_of(const Moments& m) { return std::hypot(m.mean, m.deviation); }

// A column that is mostly 0 can easily be much smaller on a small host.
bool dwarfs(const Moments& large, const Moments& small) {
  constexpr double kFactor = 8, kFactorAroundZero = 30;
  if (std::abs(large.mean) > large.deviation) return size_of(large) > kFactor * size_of(small);
  return size_of(small) > kRoundingOfZero * size_of(large) &&
         size_of(large) > kFactorAroundZero * size_of(small);
}

// Pounds against kilograms, the closest common pair, differ by 2.2.
bool is_multiple(const Moments& large, const Moments& small) {
  constexpr double kLeastFactor = 1.95, kLeastPower = 0.7, kLeastDistance = 2, kEnoughRows = 15;
  const double factor = large.mean / small.mean;
  return std::min(large.rows, small.rows) >= kEnoughRows && small.deviation > 0 &&
         factor >= kLeastFactor &&
         large.deviation >= std::pow(factor, kLeastPower) * small.deviation &&
         std::abs(large.mean - small.mean) >=
             kLeastDistance * std::midpoint(large.deviation, small.deviation);
}

bool far_apart(const Moments& here, const Moments& others) {
  constexpr double kDeviations = 8;
  const double spread = std::max(here.deviation, others.deviation);
  return dwarfs(here, others) ||
         (dwarfs(others, here) && (size_of(here) > 0 || size_of(others) > 1)) ||
         (here.deviation > 0 && std::abs(here.mean - others.mean) > kDeviations * spread);
}

// A few codes such as 999 among ages. A skewed column has wild values of its own.
bool has_wild_values(const Moments& here, const Moments& others, const Habit& habit) {
  constexpr double kFactor = 5, kFactorIfSkewed = 12, kEnoughRows = 30;
  const bool is_skewed = std::abs(others.mean) <= 2 * others.deviation;
  return others.rows >= kEnoughRows && others.deviation > kRoundingOfZero * size_of(here) &&
         !(is_skewed && habit.is_mostly_zero()) &&
         here.deviation > (is_skewed ? kFactorIfSkewed : kFactor) * others.deviation;
}

// One such value among thousands hardly changes the deviation, but still spoils a slope.
bool has_far_code(const Moments& others, const Habit& habit) {
  constexpr double kDeviations = 12, kEnoughRows = 30;
  const auto is_far_code = [&](double value) {
    return is_all_nines(value) && others.deviation > kRoundingOfZero * std::abs(value) &&
           std::abs(value - others.mean) > kDeviations * others.deviation;
  };
  return others.rows >= kEnoughRows && (is_far_code(habit.least()) || is_far_code(habit.most()));
}

// Two narrow groups of values, one of which is the negative of the other.
bool has_other_sign(const Moments& here, const Moments& others) {
  constexpr double kDeviations = 5, kLikeness = 0.1, kEnoughRows = 30;
  const double distance = std::abs(here.mean - others.mean);
  return std::min(here.rows, others.rows) >= kEnoughRows && here.deviation > 0 &&
         distance > kDeviations * std::max(here.deviation, others.deviation) &&
         std::abs(here.mean + others.mean) < kLikeness * distance;
}

// Whether the deviation follows the mean. From Celsius to Fahrenheit, it does so only in part.
bool is_rescaled(const Moments& large, const Moments& small) {
  constexpr double kLeastFactor = 1.95, kLeastPower = 0.4, kMostExcess = 1.6, kEnoughRows = 15;
  const double factor = large.mean / small.mean, spread = large.deviation / small.deviation;
  return std::min(large.rows, small.rows) >= kEnoughRows && factor >= kLeastFactor &&
         spread >= std::pow(factor, kLeastPower) && spread <= kMostExcess * factor;
}

// Requires  a large difference between the two.
bool has_trace_of_mistake(const Moments& here, const Moments& others, const Habit& habit,
                          bool is_slice) {
  constexpr double kGross = 30, kMostBetweenGroups = 11;
  if (habit.least() == habit.most())  // the site has not measured it, or it describes the site
    return habit.most() == 0 && !is_slice && std::abs(others.mean) > 2 * others.deviation &&
           others.deviation > kRoundingOfZero * size_of(others);
  const auto [small, large] = std::ranges::minmax({here, others}, {}, size_of);
  if (habit.is_mostly_zero() && size_of(here) < size_of(others)) return false;
  if (others.deviation <= kRoundingOfZero * size_of(large)) return false;
  const double factor = size_of(large) / size_of(small);
  if (habit.is_ordered() || habit.is_mostly_zero())
    return factor > kGross && is_rescaled(large, small);
  return factor > kGross || has_wild_values(here, others, habit) ||
         (is_rescaled(large, small) && (!is_slice || factor > kMostBetweenGroups));
}

// A column of -1 and 1 can have these moments by chance. So can many rows of a table that was
// standardized as a whole, so the moments must be far closer than chance would leave them.
bool is_standardized(const Moments& m, const Habit& habit) {
  constexpr double kShareOfChance = 2e-4, kEnoughRows = 20;
  const double rounding = kShareOfChance / std::sqrt(m.rows);
  if (habit.least() == -1 && habit.most() == 1) return false;
  const double of_sample = m.deviation * std::sqrt(m.rows / (m.rows - 1));
  return m.rows >= kEnoughRows && std::abs(m.mean) < rounding &&
         std::min(std::abs(m.deviation - 1), std::abs(of_sample - 1)) < rounding;
}

// Whether `side` lacks a value that `other` has often.
bool lacks_a_digit(const Codes& side, const Codes& other) {
  for (std::size_t k = 0; k < Codes::kDigits; ++k)
    if (side.digit[k] == 0 && static_cast<double>(other.digit[k] * side.rows()) >=
                                  kLacking * static_cast<double>(other.rows()))
      return true;
  return false;
}

// Whether `own` has a value that `others` lack, in more rows than chance would gather at one site.
bool adds_a_digit(const Codes& own, const Codes& others) {
  constexpr double kChance = 1e-4;
  const double share =
      static_cast<double>(own.rows()) / static_cast<double>(own.rows() + others.rows());
  for (std::size_t k = 0; k < Codes::kDigits; ++k)
    if (others.digit[k] == 0 && std::pow(share, static_cast<double>(own.digit[k])) < kChance)
      return true;
  return false;
}

bool is_yes_or_no(const Codes& codes) { return codes.digit[0] + codes.digit[1] == codes.rows(); }

std::string digits_of(const Codes& codes) {
  std::string text;
  for (std::size_t k = 0; k < Codes::kDigits; ++k)
    if (codes.digit[k] > 0) text += (text.empty() ? "" : ", ") + std::to_string(k);
  return text + (codes.other == 0 ? "" : text.empty() ? "other numbers" : " and other numbers");
}

bool has(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) > 0;
}

bool have_one_in_common(const std::vector<std::string>& names,
                        const std::vector<std::string>& others) {
  const std::set<std::string_view> known(names.begin(), names.end());
  return std::ranges::any_of(others, [&](const std::string& name) { return known.contains(name); });
}

// Rows may differ much in their time at risk. But then they do so in events, too.
bool has_larger_unit(const Risk& brief, const Risk& lengthy) {
  constexpr double kRateFactor = 5, kTimeFactor = 3;
  return lengthy.mean() > kTimeFactor * brief.mean() &&
         lengthy.time * brief.events / brief.time >= kRateFactor * (lengthy.events + 2);
}

// Exchanged outcomes keep odds near 1. But the columns that go with the event at the other sites
// then go against it here. The mean of their z-scores has a deviation of at most 1.
double agreement_of(const Outcomes& here, const Outcomes& all) {
  constexpr double kSure = 3;
  double agreement = 0, weight = 0;
  for (std::size_t j = 0; j < all.association.size(); ++j) {
    const double own = here.association.at(j);
    const double others = (all.association[j] - own) / std::sqrt(all.rows - here.rows);
    if (std::abs(others) < kSure) continue;
    agreement += others * own / std::sqrt(here.rows);
    weight += std::abs(others);
  }
  return weight > 0 ? agreement / weight : 0;
}

Difference other_population(const std::string& title, const std::string& figures, bool vague) {
  return {title + " " + figures, {title + " differs much from the other sites", vague}};
}

Difference other_codes(const std::string& title, const std::string& figures, bool is_doubt,
                       bool vague = false) {
  if (!is_doubt) return other_population(title, figures, vague);
  return {title + " " + figures + ": check that all sites use the same codes",
          {title + " may have other codes than at the other sites", vague},
          true};
}

class Comparison {
 public:
  explicit Comparison(const SiteView& site)
      : site_(site), here_(" on node " + std::to_string(site.node)), is_slice_(lacks_a_group()) {}

  std::vector<Difference> run() {
    const TableForm& form = site_.data.form;
    std::size_t column = 0;
    for (std::size_t j = 0; j < form.variables.size();
         column += form.variables[j++].encoded_columns()) {
      const Variable& variable = form.variables[j];
      column_ = variable.name;
      if (variable.role == Variable::Role::category) check_levels(j, column);
      if (!has_others()) continue;
      if (variable.role == Variable::Role::exposure) check_exposure(form.title(variable), column);
      if (variable.role != Variable::Role::number) continue;
      const bool counted = has_census() && j + 1 < site_.all->census.codes.size();
      if (counted && is_yes_or_no(site_.all->census.codes[j])) continue;  // it has no unit
      if (!counted || !check_codes(form.title(variable), j, j))
        add(compare_scale(form.title(variable), site_.node, site_.own->moments(column),
                          site_.all->moments(column),
                          !counted || site_.all->census.codes[j].other > 0, site_.own->habits[j],
                          is_slice_ || has_few_values(j)));
    }
    const std::string name = label_of(site_.data);
    column_ = site_.data.label_name.empty() && !name.empty() ? std::to_string(form.label_field + 1)
                                                             : name;
    check_class_names();
    if (!has_others() || !has_census()) return std::move(found_);
    check_label("the label" + (name.empty() ? "" : " " + double_quoted(name)));
    column_ = "time at risk";
    if (site_.data.label_kind == Dataset::Label::event) check_time();
    return std::move(found_);
  }

 private:
  bool has_others() const { return site_.all && site_.all->rows > site_.own->rows; }
  bool has_census() const { return !site_.all->census.codes.empty(); }

  // At each site, as a dose that the sites choose.
  bool has_few_values(std::size_t j) const {
    const auto& sparsity = site_.all->census.sparsity;
    return !sparsity.empty() && sparsity[j].varied == 0;
  }

  void add(std::optional<Difference> difference) {
    if (difference) found_.emplace_back(std::move(*difference)).column = column_;
  }

  // A site with only some of the species or classes has other measurements, too.
  bool lacks_a_group() const {
    if (!has_others() || !has_census()) return false;
    const auto lacks = [&](const auto& own, const auto& all) {
      const double share = static_cast<double>(site_.own->rows) /
                           static_cast<double>(site_.all->rows - site_.own->rows);
      for (std::size_t k = 0; k < own.size(); ++k)
        if (own[k] == 0 && static_cast<double>(all[k]) * share >= kLacking) return true;
      return false;
    };
    const Census &own = site_.own->census, &all = site_.all->census;
    const auto& variables = site_.data.form.variables;
    for (std::size_t j = 0, column = 0; j < variables.size();
         column += variables[j++].encoded_columns())
      if (variables[j].role == Variable::Role::category &&
          lacks(site_.own->level_rows(variables[j], column),
                site_.all->level_rows(variables[j], column)))
        return true;
    for (std::size_t j = 0; j < own.codes.size(); ++j)
      if (all.codes[j].other == 0 && lacks(own.codes[j].digit, all.codes[j].digit)) return true;
    return lacks(own.classes, all.classes);
  }

  // Returns whether it has reported that no other site has any of these names. That is natural for
  // wards or firms. It is a doubt if the other sites agree on theirs.
  //
  // most_of_two  names that are no such groups, if there is only one other site
  template <class NamesOf>
  bool shares_no_name(const std::string& title, const std::vector<std::string>& names,
                      NamesOf names_of, std::size_t most_of_two) {
    const auto shares = [&](const Profile& other) {
      return have_one_in_common(names, names_of(other));
    };
    if (names.size() < 2 || site_.others.empty() || std::ranges::any_of(site_.others, shares))
      return false;
    std::vector<std::string> common = names_of(site_.others[0]);
    for (const Profile& other : site_.others)
      std::erase_if(common, [theirs = std::set(std::from_range, names_of(other))](
                                const std::string& name) { return !theirs.contains(name); });
    add(other_codes(
        title, "has " + double_quoted(names) + here_ + ", and none of these on the others",
        common.size() >= 2 &&
            (site_.others.size() > 1 || std::max(names.size(), common.size()) <= most_of_two)));
    return true;
  }

  // Two hosts may well have different classes.
  void check_class_names() {
    const std::vector<std::string>& names = site_.profile.classes;
    if (double number = 0; !names.empty() && !parse_number(names[0], number))
      shares_no_name(
          "the label", names, [](const Profile& other) { return other.classes; }, 0);
  }

  // Two levels are probably one if every site has exactly one of them, and has it often.
  void check_levels(std::size_t j, std::size_t column) {
    constexpr std::size_t kMostLevels = 20, kFewLevels = 4;
    constexpr double kLeastShare = 0.1;
    const Variable& variable = site_.data.form.variables[j];
    const std::string title = site_.data.form.title(variable);
    const auto levels_of = [&](const Profile& site) { return levels_at(site, site_.schema, j); };
    if (shares_no_name(title, levels_of(site_.profile), levels_of, kFewLevels) || !has_others() ||
        variable.levels.size() > kMostLevels || levels_of(site_.profile).size() < 2)
      return;
    const auto own = site_.own->level_rows(variable, column),
               all = site_.all->level_rows(variable, column);
    for (std::size_t mine = 0; mine < own.size(); ++mine)
      for (std::size_t theirs = 0; theirs < own.size(); ++theirs) {
        if (own[mine] == 0 || own[theirs] > 0) continue;
        double with_mine = static_cast<double>(site_.own->rows), with_theirs = 0;
        std::size_t either = 0, allies = 0, varied = 0;
        for (const Profile& other : site_.others) {
          const std::vector<std::string> levels = levels_of(other);
          const bool ally = has(levels, variable.levels[mine]);
          if (ally && has(levels, variable.levels[theirs])) with_theirs = NAN;
          if (!ally && !has(levels, variable.levels[theirs])) continue;
          (ally ? with_mine : with_theirs) += static_cast<double>(other.rows);
          ++either;
          varied += levels.size() > 1;
          allies += ally;
        }
        const double my_share = static_cast<double>(all[mine]) / with_mine,
                     their_share = static_cast<double>(all[theirs]) / with_theirs;
        if (my_share >= kLeastShare && their_share >= kLeastShare &&
            my_share * with_theirs >= kLacking && their_share * with_mine >= kLacking)
          return add(other_codes(title,
                                 "has " + double_quoted(variable.levels[mine]) + here_ +
                                     ", where others have " +
                                     double_quoted(variable.levels[theirs]) +
                                     ". No site has both, so they may be one level",
                                 varied == site_.others.size(), 2 * (allies + 1) > either + 1));
      }
  }

  // Returns whether it has reported a difference.
  //
  // j, place  of the column among the codes, and among the habits
  bool check_codes(const std::string& title, std::size_t j, std::size_t place) {
    constexpr std::size_t kUnknown = 9, kSitesOfSortedTable = 4;
    const Codes &own = site_.own->census.codes[j], &all = site_.all->census.codes[j];
    const Habit& habit = site_.own->habits[place];
    Codes others{{}, all.other - std::min(all.other, own.other)};
    for (std::size_t k = 0; k < Codes::kDigits; ++k)
      others.digit[k] = all.digit[k] - std::min(all.digit[k], own.digit[k]);
    if (own.rows() == 0 || others.rows() == 0 || others.other > 0 || all.values() < 3) return false;
    const bool others_binary = others.values() == 2 && is_yes_or_no(others);
    const bool has_many_classes =
        j + 1 == site_.all->census.codes.size() && site_.data.class_names.size() > 3;
    if (own.other > 0) return others_binary && !has_many_classes && check_signs(title, habit);
    const bool lacks = lacks_a_digit(own, others),
               adds = adds_a_digit(own, others) || (others_binary && own.digit[kUnknown] > 0);
    const bool all_binary =
        site_.all->census.varied[j] == 0 && own.values() == 2 && others.values() > 1;
    const bool sure = adds && (others_binary || (lacks && own.values() > 1 && others.values() > 1));
    if (!sure && !(lacks && all_binary)) return false;
    const bool replaces_one = all.values() == own.values() + 1,
               recodes =
                   sure && !has_many_classes && (others_binary || own.values() == others.values()),
               is_cut = habit.is_ordered() && site_.others.size() + 1 >= kSitesOfSortedTable;
    add(other_codes(title,
                    "has the values " + digits_of(own) + here_ + ", but " + digits_of(others) +
                        " on the others",
                    own.values() > 1 && (replaces_one || recodes) && !is_cut, !sure));
    return true;
  }

  // Where all others have 0 and 1.
  bool check_signs(const std::string& title, const Habit& habit) {
    if (habit.least() != -1 || habit.most() != 1) return false;
    add(other_codes(title, "has -1 and 1" + here_ + ", but 0 and 1 on the others", true));
    return true;
  }

  // Those of this site and of the others.
  std::pair<Risk, Risk> risks(double own_time, double all_time) const {
    const Risk own{static_cast<double>(site_.own->rows), own_time, site_.own->census.label.sum};
    return {own,
            {static_cast<double>(site_.all->rows) - own.rows, all_time - own.time,
             site_.all->census.label.sum - own.events}};
  }

  static std::string means_of(const Risk& here, const std::string& site, const Risk& others) {
    return "has the mean " + four_digits(here.mean()) + site + ", but " +
           four_digits(others.mean()) +
           " on the others, and the events do not follow it: check its unit";
  }

  void check_exposure(const std::string& title, std::size_t column) {
    if (!has_census()) return;
    const auto [own, others] = risks(site_.own->census.exposure, site_.all->census.exposure);
    const Moments here = site_.own->moments(column);
    if (!has_other_unit(own, others)) return;
    const bool vague = site_.all->moments(column).without(here).deviation > 2 * here.deviation;
    add(Difference{title + " " + means_of(own, here_, others),
                   {title + " may have another unit than at the other sites", vague},
                   true});
  }

  void check_time() {
    const Census::Sums &own_sums = site_.own->census.time, &all_sums = site_.all->census.time;
    const auto [own, others] = risks(own_sums.sum, all_sums.sum);
    const Moments here = own_sums.moments(site_.own->rows);
    if (has_other_unit_of_time(own, others))
      add(Difference{
          "the time at risk " + means_of(own, here_, others),
          {kOtherUnitOfTime, is_mixture(all_sums.moments(site_.all->rows).without(here), here)}});
  }

  void check_label(const std::string& title) {
    const Census &own = site_.own->census, &all = site_.all->census;
    const bool binary = own.classes.size() == 2,
               counts = site_.data.label_kind == Dataset::Label::count,
               survival = site_.data.label_kind == Dataset::Label::event;
    if (!counts && check_codes(title, own.codes.size() - 1, site_.own->habits.size() - 1)) return;
    if (binary || survival)
      check_outcomes(title, binary);
    else if (site_.data.class_names.empty() && !counts)
      add(compare_scale(title, site_.node, own.label.moments(site_.own->rows),
                        all.label.moments(site_.all->rows), all.codes.back().other > 0,
                        site_.own->habits.back(), is_slice_));
  }

  void check_outcomes(const std::string& title, bool has_classes) {
    const auto outcomes = [&](const Portrait& part) {
      const Census& census = part.census;
      Outcomes found{static_cast<double>(part.rows),
                     census.label.sum,
                     static_cast<double>(part.rows) - census.label.sum,
                     {}};
      if (has_classes) {
        found.events = static_cast<double>(census.classes[1]);
        found.rest = static_cast<double>(census.classes[0]);
      }
      for (const std::uint64_t units : census.association)
        found.association.push_back(static_cast<double>(static_cast<std::int64_t>(units)) /
                                    Census::kAssociationUnit);
      return found;
    };
    add(compare_outcomes(title, site_.node, outcomes(*site_.own), outcomes(*site_.all),
                         site_.own->habits.back().is_ordered()));
  }

  const SiteView& site_;
  const std::string here_;
  const bool is_slice_;
  std::string column_;  // that is being checked
  std::vector<Difference> found_;
};

}  // namespace

std::vector<Difference> compare_with_others(const SiteView& site) { return Comparison(site).run(); }

std::optional<Difference> compare_scale(const std::string& title, std::uint32_t node,
                                        const Moments& here, const Moments& all, bool measured,
                                        const Habit& habit, bool is_slice) {
  if (here.rows < kLeastRows || all.rows < here.rows + kLeastRows) return {};
  const Moments others = all.without(here);
  const std::string place = " on node " + std::to_string(node);
  if (!is_slice && !habit.is_ordered() && has_other_sign(here, others))
    return Difference{title + " has " + text_of(here) + place + ", but " + text_of(others) +
                          " on the others: check its sign",
                      {title + " may have another sign than at the other sites"},
                      true};
  const bool has_code = has_far_code(others, habit);
  if (has_code || far_apart(here, others) ||
      (measured && (is_multiple(here, others) || is_multiple(others, here) ||
                    has_wild_values(here, others, habit)))) {
    const std::string figures =
        "has " + text_of(here) + place + ", but " + text_of(others) + " on the others";
    const bool vague = !has_code && is_mixture(others, here);
    if (!has_code && !has_trace_of_mistake(here, others, habit, is_slice) &&
        !is_standardized(here, habit))
      return other_population(title, figures, vague);
    return Difference{
        title + " " + figures + ": check its unit, and codes for missing values",
        {title + " may have another unit than at the other sites, or a code for missing values",
         vague},
        true};
  }
  if (!is_standardized(here, habit)) return {};
  return Difference{
      title + " has mean 0 and deviation 1" + place +
          ": scale it with the same numbers at all sites",
      {title + " was standardized by the site alone, so its unit differs between sites"},
      true};
}

std::optional<Difference> compare_outcomes(const std::string& title, std::uint32_t node,
                                           const Outcomes& here, const Outcomes& all,
                                           bool is_ordered) {
  constexpr double kLackingOutcome = 20, kLeastOdds = 2.5, kEnoughRows = 30;
  constexpr double kAgainst = -2.5, kAlong = 1, kMirrored = 0.15;
  const double events = here.events, rest = here.rest, rows = events + rest;
  const double other_events = all.events - events, other_rest = all.rest - rest;
  if (other_events <= 0 || other_rest <= 0) return {};
  const std::string place = " on node " + std::to_string(node);
  const double agreement = agreement_of(here, all);
  if (agreement < kAgainst)
    return Difference{
        title + " goes with the columns in the opposite way" + place +
            " than on the others: check that all sites use the same codes, for the event and for "
            "the columns",
        {title + " may have exchanged codes, as the columns predict it in the opposite way"},
        true};
  const double share = other_events / (other_events + other_rest);
  const bool lacks = (events == 0 && share * rows >= kLackingOutcome) ||
                     (rest == 0 && (1 - share) * rows >= kLackingOutcome);
  const bool exchanged =
      std::min(rows, other_events + other_rest) >= kEnoughRows &&
      ((events >= kLeastOdds * rest && other_rest >= kLeastOdds * other_events) ||
       (rest >= kLeastOdds * events && other_events >= kLeastOdds * other_rest));
  if (!lacks && !exchanged) return {};
  return other_codes(title,
                     "is the event in " + four_digits(100 * events / rows) + " % of the rows" +
                         place + ", but in " + four_digits(100 * share) + " % on the others",
                     events > 0 && rest > 0 && !is_ordered && agreement < kAlong &&
                         std::abs(rest / rows - share) < kMirrored);
}

// Rows in two units vary much, and more than those of one site, both relative to their mean.
bool is_mixture(const Moments& others, const Moments& here) {
  constexpr double kLeastVariation = 0.5, kFactor = 1.35;
  return others.deviation > kLeastVariation * std::abs(others.mean) &&
         others.deviation * std::abs(here.mean) > kFactor * here.deviation * std::abs(others.mean);
}

bool has_other_unit(const Risk& here, const Risk& others) {
  return has_larger_unit(here, others) || has_larger_unit(others, here);
}

// Too few events cannot show another rate. But few cohorts are followed twenty times as long.
bool has_other_unit_of_time(const Risk& here, const Risk& others) {
  constexpr double kFactor = 20;
  return std::min(here.rows, others.rows) >= kLeastRows &&
         (has_other_unit(here, others) || here.mean() > kFactor * others.mean() ||
          others.mean() > kFactor * here.mean());
}

// The cross products with a column that one row dominates are that row.
bool has_dominant_row(const SiteView& site) {
  constexpr double kShareOfVariance = 0.9;
  if (!site.own || !site.data.guards_cells || site.data.label_kind == Dataset::Label::event)
    return false;
  const auto dominates = [](const Habit& own, const Moments& all) {
    const double farthest = std::max(own.most() - all.mean, all.mean - own.least());
    return all.deviation > 0 && farthest > std::sqrt(kShareOfVariance * all.rows) * all.deviation;
  };
  const auto& variables = site.data.form.variables;
  for (std::size_t j = 0, column = 0; j < variables.size();
       column += variables[j++].encoded_columns())
    if (variables[j].role == Variable::Role::number &&
        dominates(site.own->habits[j], site.all->moments(column)))
      return true;
  return site.data.class_names.empty() && !site.all->census.codes.empty() &&
         dominates(site.own->habits.back(), site.all->census.label.moments(site.all->rows));
}

bool term_exposes_site(const SiteView& site) {
  if (!site.own || site.own->census.guards == 0 || site.data.label_kind == Dataset::Label::event)
    return false;
  const auto& variables = site.data.form.variables;
  for (std::size_t j = 0, column = 0; j < variables.size();
       column += variables[j++].encoded_columns()) {
    if (variables[j].role == Variable::Role::number && site.own->moments(column).deviation == 0 &&
        site.all->moments(column).deviation > 0)
      return true;
    if (variables[j].role != Variable::Role::category || variables[j].levels.size() < 2) continue;
    const std::vector<std::string> own = levels_at(site.profile, site.schema, j);
    const auto shares_none = [&](const Profile& other) {
      return !have_one_in_common(own, levels_at(other, site.schema, j));
    };
    if (own.size() == 1 || std::ranges::any_of(site.others, shares_none)) return true;
  }
  return false;
}

}  // namespace starling::data
