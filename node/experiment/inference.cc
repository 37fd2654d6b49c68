#include "node/experiment/inference.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "consensus/descent/columns.h"
#include "consensus/execution/requirements.h"
#include "node/data/loaders/loaders.h"

namespace starling::experiment {

namespace {

using Json = nlohmann::json;

// Parts of a flat direction below this share of the largest are rounding errors.
constexpr double kFlatShare = 1e-6;

// The terms of a summary as a linear function of x: for each class, the intercept and then the
// coefficients in the units of the file. Softmax compares each other class with the first.
class Terms {
 public:
  Terms(const Dataset& data, Index dimension)
      : data_(data),
        inputs_(static_cast<Index>(data.columns - data.intercept)),
        outputs_(dimension / static_cast<Index>(data.columns)) {}

  Index size() const { return std::max<Index>(outputs_ - 1, 1) * (inputs_ + 1); }

  // absolute  adds the sizes of all parts, so that none cancel
  Column at(const Column& x, bool absolute = false) const {
    Column terms(size());
    const auto part = [&](double value) { return absolute ? std::abs(value) : value; };
    for (Index c = outputs_ > 1, first = 0; c < outputs_; ++c, first += inputs_ + 1) {
      const auto entry = [&](Index j) {
        return part(x[j * outputs_ + c]) + part(outputs_ > 1 ? -x[j * outputs_] : 0);
      };
      terms[first] = data_.intercept ? entry(inputs_) : 0;
      for (Index j = 0; j < inputs_; ++j) {
        double& term = terms[first + 1 + j] = entry(j);
        if (data_.mean.empty()) continue;
        term /= data_.deviation[static_cast<std::size_t>(j)];
        terms[first] += part(-term * data_.mean[static_cast<std::size_t>(j)]);
      }
    }
    return terms;
  }

  // The columns in which x exceeds this share of its largest one.
  std::vector<std::string> names_in(const Column& x, double share) const {
    const std::vector<std::string> all = input_names(data_);
    std::vector<std::string> names;
    const double least =
        share * std::max(largest_entry(x.head(inputs_ * outputs_)), 1e-6 * largest_entry(x));
    for (Index j = 0; j < inputs_; ++j)
      if (x.segment(j * outputs_, outputs_).cwiseAbs().maxCoeff() > least)
        names.push_back(all[static_cast<std::size_t>(j)]);
    if (names.empty() && largest_entry(x) > 0) names.emplace_back("intercept");
    return names;
  }

 private:
  const Dataset& data_;
  const Index inputs_, outputs_;
};

// Without rounding errors, and without constant columns, whose coefficients stay 0.
Column essential_part(const Column& flat, const Column& diagonal) {
  const Column size =
      flat.cwiseAbs().cwiseProduct((diagonal.array() > 0).select(diagonal.cwiseSqrt(), 1));
  return (size.array() > kFlatShare * size.maxCoeff() && diagonal.array() > 0).select(flat, 0);
}

std::vector<std::string> columns_at_fault(const Dataset& data, const Findings& found) {
  if (found.escape.size() > 0) return Terms(data, found.escape.size()).names_in(found.escape, 0.01);
  if (found.flat.empty()) return {};
  Column all = Column::Zero(found.diagonal.size());
  for (const Column& flat : found.flat) all += essential_part(flat, found.diagonal).cwiseAbs();
  return Terms(data, all.size()).names_in(all, 0);
}

// Null for a term that the data do not determine.
Json standard_errors(const Dataset& data, const Findings& found, double variance) {
  const Terms terms(data, found.diagonal.size());
  Column squares = Column::Zero(terms.size());
  for (const Column& root : found.roots) squares += terms.at(root).cwiseAbs2();
  for (const Column& flat : found.flat) {
    const Column part = essential_part(flat, found.diagonal), moved = terms.at(part),
                 most = terms.at(part, true);
    for (Index k = 0; k < terms.size(); ++k)
      if (std::abs(moved[k]) > kFlatShare * most[k]) squares[k] = 0;
  }
  Json errors = Json::array();
  for (const double square : squares)
    errors.push_back(square > 0 ? Json(std::sqrt(square * variance)) : Json());
  return errors;
}

// ClassPresence lowers the intercept of such a class by 1000.
bool lacks_a_class(const Dataset& data, const std::vector<double>& x) {
  const auto [least, most] = std::ranges::minmax(std::span(x).last(x.size() / data.columns));
  return data.intercept && most - least > 500;
}

std::string why_no_errors(const Settings& settings, const Findings* found) {
  const ObjectiveSettings& objective = settings.objective;
  if (settings.privacy.on())
    return "the gradients had noise for privacy, and an exact Hessian would reveal rows";
  if (objective.l2 > 0 || objective.nonsmooth())
    return "a penalty or bound (l2, l1, lower, upper) biases the estimates; fit without it";
  if (objective.weighting != "samples")
    return "weighting = \"nodes\" is no likelihood of the rows; use \"samples\"";
  if (settings.algorithm.batch > 0)
    return "mini-batches leave noise in the estimates; use all rows and \"newton\"";
  if (!found && uses_sums(settings)) return "the fit has not converged";
  if (found && found->escape.size() > 0) return "no finite estimate exists";
  if (!found || found->roots.empty())
    return "they need the Hessian at the optimum; use shared.algorithm.kind = \"newton\" without a "
           "target";
  return {};
}

Json fit_warnings(const Dataset& data, const Findings& found) {
  Json warnings = Json::array();
  const std::vector<std::string> names = columns_at_fault(data, found);
  if (found.escape.size() > 0)
    warnings.push_back("separation by " + double_quoted(names) +
                       ": these estimates would grow without limit; leave the columns out, or set "
                       "shared.objective.l2 > 0");
  else if (!names.empty())
    warnings.push_back("collinear columns: " + double_quoted(names) +
                       "; their estimates are arbitrary until you leave one out");
  return warnings;
}

double mean_loss(const ObjectiveSettings& objective, const Dataset& data,
                 const std::vector<double>& x, double value) {
  for (std::size_t k = 0; k < x.size() && objective.l2 > 0; ++k)
    value -= objective.l2 / 2 * x[k] * x[k] *
             (data.penalty.empty() ? 1 : data.penalty[k / (x.size() / data.columns)]);
  return std::max(value, 0.0);
}

}  // namespace

std::vector<std::string> input_names(const Dataset& data) {
  auto names = data.column_names.empty() ? data.form.term_names() : data.column_names;
  while (names.size() + data.intercept < data.columns)
    names.push_back("column " + std::to_string(names.size() + 1));
  return names;
}

std::string with_column_names(const std::string& warning, const Dataset& data,
                              const Progress& progress) {
  if (warning.empty() || !progress.findings) return warning;
  const std::vector<std::string> names = columns_at_fault(data, *progress.findings);
  return names.empty() ? warning : warning + "; the columns are " + double_quoted(names);
}

std::string fit_statistics(const Settings& settings, const Dataset& data,
                           const std::vector<double>& x, const Progress& progress,
                           std::uint64_t rows, std::size_t sites) {
  const Findings* const found = progress.findings.get();
  const auto count = static_cast<double>(rows);
  const double weight = count * data.mean_weight,
               loss = found ? mean_loss(settings.objective, data, x, found->value) : 0;
  Json fit{{"sites", sites}, {"warnings", found ? fit_warnings(data, *found) : Json::array()}};
  if (!found && uses_sums(settings))
    fit["warnings"].push_back("not converged: the estimates may be far from the optimum");
  for (const std::string& note : data.shared_notes) fit["warnings"].push_back(note);
  if (found && settings.objective.weighting == "samples") fit["deviance"] = 2 * weight * loss;
  std::string why = why_no_errors(settings, found);
  if (why.empty()) {
    const bool squares = settings.objective.kind == "least_squares";
    const std::size_t outputs = x.size() / data.columns,
                      rank =
                          found->roots.size() - (outputs > 1 ? found->roots.size() / outputs : 0);
    const double freedom = count - static_cast<double>(rank),
                 variance = squares ? 2 * loss / freedom : 1 / weight;
    if (freedom >= 0) fit["residual_df"] = rows - rank;
    if (squares && freedom < 1)
      why = "there are no more rows than terms";
    else if (lacks_a_class(data, x))
      why = "a class has no rows";
    else if (found->decrement > 1e-4 * variance && !(squares && progress.step > 0))
      why = "the fit ended before its optimum; remove shared.stop.gradient_norm";
    else
      fit["standard_errors"] = standard_errors(data, *found, variance);
  }
  if (!why.empty()) fit["no_standard_errors"] = why;
  return fit.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace starling::experiment
