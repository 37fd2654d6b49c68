#include "tools/model/summary.h"

#include <algorithm>
#include <boost/math/distributions/students_t.hpp>
#include <cmath>
#include <numbers>

#include "consensus/objectives/objective.h"
#include "node/cli/error.h"
#include "node/data/event.h"
#include "node/data/experiment/model_table.h"
#include "node/studies/experiment/terms.h"
#include "topology/text.h"

namespace starling::tools {

namespace {

Summary finite_or_null(double value) { return std::isfinite(value) ? Summary(value) : Summary(); }

class WaldTest {
 public:
  // freedom  of Student's t; 0: the normal distribution
  // ratio    the name of exp(estimate); empty: it has no meaning
  WaldTest(double freedom, std::string ratio) : freedom_(freedom), ratio_(std::move(ratio)) {
    if (freedom > 0) quantile_ = quantile(boost::math::students_t(freedom), 0.975);
  }

  void add_to(Summary& term, double estimate, double error) const {
    const double statistic = estimate / error, lower = estimate - quantile_ * error,
                 upper = estimate + quantile_ * error;
    term["estimate"] = estimate;
    term["standard_error"] = finite_or_null(error);
    term["statistic"] = finite_or_null(statistic);
    term["p_value"] = std::isfinite(statistic) ? Summary(p_value(statistic)) : Summary();
    term["lower"] = finite_or_null(lower);
    term["upper"] = finite_or_null(upper);
    if (ratio_.empty()) return;
    term[ratio_] = finite_or_null(std::exp(estimate));
    term["ratio_lower"] = finite_or_null(std::exp(lower));
    term["ratio_upper"] = finite_or_null(std::exp(upper));
  }

  double quantile_of_interval() const { return quantile_; }

 private:
  double p_value(double statistic) const {
    if (freedom_ > 0) return 2 * cdf(boost::math::students_t(freedom_), -std::abs(statistic));
    return std::erfc(std::abs(statistic) / std::numbers::sqrt2);
  }

  const double freedom_;
  const std::string ratio_;
  double quantile_ = 1.959963984540054;
};

bool shows_intercept(const Model& model) {
  return model.objective != "cox" &&
         (Summary::parse(model.settings).value("intercept", true) || model.scale == "standardize");
}

// In the order of the terms. An entry is null if one of its two terms has no standard error.
Summary covariance_of(const Model& model, const Summary& errors) {
  const ModelTensor* const matrix = model.find("fit.covariance");
  if (!matrix || errors.is_null()) return nullptr;
  if (matrix->values.size() != errors.size() * errors.size())
    throw RunError("the tensor \"fit.covariance\" of the model does not fit its terms");
  std::vector<std::size_t> shown;
  for (std::size_t k = 0; k < errors.size(); ++k)
    if (k % (model.inputs + 1) > 0 || shows_intercept(model)) shown.push_back(k);
  Summary rows = Summary::array();
  for (const std::size_t i : shown) {
    Summary& row = rows.emplace_back(Summary::array());
    for (const std::size_t k : shown)
      row.push_back(errors.at(i).is_null() || errors.at(k).is_null()
                        ? Summary()
                        : Summary(matrix->values[i * errors.size() + k]));
  }
  return rows;
}

std::string ratio_of(const std::string& objective) {
  if (objective == "logistic" || objective == "softmax") return "odds_ratio";
  if (objective == "gamma" || objective == "tweedie") return "mean_ratio";
  return objective == "poisson" ? "rate_ratio" : objective == "cox" ? "hazard_ratio" : "";
}

Summary terms_of(const Model& model, const Dataset& data, const Summary& errors,
                 const WaldTest& test, std::uint64_t most) {
  const auto &coefficients = model.tensor("coefficients").values,
             &intercepts = model.tensor("intercept").values;
  const bool contrasts = model.objective == "softmax";
  const bool intercept = shows_intercept(model);
  const std::string constant =
      std::ranges::count(model.columns, "intercept") > 0 ? "(intercept)" : "intercept";
  const auto value = [&](std::size_t c, std::size_t j) {
    return j == 0 ? intercepts[c] : coefficients[c * model.inputs + j - 1];
  };
  const std::vector<std::string> names = input_names(data);
  Summary terms = Summary::array();
  for (std::size_t c = contrasts, first = 0; c < intercepts.size(); ++c, first += model.inputs + 1)
    for (std::size_t j = intercept ? 0 : 1; j <= model.inputs && terms.size() < most; ++j) {
      Summary term{{"name", j == 0 ? constant : names[j - 1]}};
      if (contrasts) term["class"] = model.classes[c];
      const bool known = !errors.is_null() && !errors.at(first + j).is_null();
      test.add_to(term, value(c, j) - (contrasts ? value(0, j) : 0),
                  known ? errors.at(first + j).get<double>() : std::nan(""));
      terms.push_back(std::move(term));
    }
  return terms;
}

void add_variables(Summary& summary, const TableForm& form, const Summary& settings) {
  for (const char* key : {"time", "entry", "strata", "trials", "cluster"})
    if (settings.contains(key)) summary[key] = settings[key];
  for (const Variable& variable : form.variables) {
    if (variable.has_levels() && !variable.levels[0].empty())
      summary["reference"][variable.name] = variable.levels[0];
    if (variable.role == Variable::Role::offset) summary["offset"] = variable.name;
    if (variable.role == Variable::Role::exposure) summary["exposure"] = variable.name;
    if (variable.role == Variable::Role::weight &&
        (!settings.contains("trials") || !settings.value("weights", "").empty()))
      summary["weights"] = variable.name;
  }
}

// Adds KEY_lower and KEY_upper from KEY and KEY_error. A share stays between 0 and 1.
void add_interval(Summary& to, const std::string& key, double freedom, bool is_share) {
  if (!to.contains(key + "_error")) return;
  const auto number = [&](const std::string& name) {
    return to.at(name).is_number() ? to.at(name).get<double>() : std::nan("");
  };
  const double value = number(key),
               reach = WaldTest(freedom, "").quantile_of_interval() * number(key + "_error");
  for (const auto& [end, place] :
       {std::pair("_lower", value - reach), std::pair("_upper", value + reach)})
    to[key + end] = finite_or_null(is_share ? std::clamp(place, 0.0, 1.0) : place);
}

// uses_t  Student's t, for the slope and the intercept of each site
void add_intervals(Summary& summary, bool uses_t) {
  add_interval(summary, "concordance", 0, true);
  if (!summary.contains("by_site")) return;
  for (Summary& site : summary["by_site"]) {
    if (!site.contains("validation")) continue;
    Summary& found = site["validation"];
    add_interval(found, "score", 0, true);
    add_interval(found, "slope", uses_t ? found.value("rows", site.value("rows", 0.0)) - 2 : 0,
                 false);
  }
}

// One sentence that tells the model from its neighbors, such as an unstratified Cox model.
std::string method_of(const Summary& summary, const TableForm& form, const Summary& settings) {
  const std::string model = summary["model"];
  std::string text = model == "least_squares"   ? "Linear regression by least squares"
                     : model == "logistic"      ? "Logistic regression"
                     : model == "poisson"       ? "Poisson regression"
                     : model == "softmax"       ? "Multinomial logistic regression"
                     : model == "gamma"         ? "Gamma regression"
                     : model == "tweedie"       ? "Tweedie regression"
                     : model == "huber"         ? "Linear regression with Huber's loss"
                     : model == "squared_hinge" ? "Linear support vector machine"
                                                : "Cox regression with Efron's rule for ties";
  const Summary sites = summary.value("by_site", Summary::array());
  const bool own_rows = !sites.empty() && sites[0].contains("dropped_rows");
  const std::string strata = settings.value("strata", "");
  if (model == "cox" && own_rows && sites.size() > 1)
    text += ", stratified by site" + (strata.empty() ? "" : " and by " + strata) + ": each " +
            (strata.empty() ? "site" : "stratum") + " has its own baseline hazard";
  else if (!strata.empty())
    text += ", stratified by " + strata;
  if (std::ranges::count(form.variables, Variable::Role::site, &Variable::role) > 0)
    text += ", with a fixed effect for each site";
  if (const double l2 = settings.value("l2", 0.0); l2 > 0)
    text += ", with l2 = " + with_digits(l2, 6);
  return text;
}

// The name of a warning is null if an earlier release has stored it.
void add_warnings(Summary& summary, const Model& model, const Summary& fit) {
  auto warnings = fit.value("warnings", std::vector<std::string>());
  warnings.append_range(model.warnings());
  if (model.scale == "unit_rows")
    warnings.push_back(
        named_warning("unit_rows", "the estimates apply to rows that are divided by their length"));
  if (model.missing == "mean" && fit.contains("standard_errors") && fit.value("has_filled", true))
    warnings.push_back(named_warning(
        "asked_errors", "missing = \"mean\": the standard errors treat filled values as observed"));
  Summary texts = Summary::array(), names = Summary::array();
  for (const std::string& warning : warnings) {
    const std::size_t at = warning.ends_with(']') ? warning.rfind(" [") : warning.npos;
    texts.push_back(warning.substr(0, at));
    names.push_back(at == warning.npos ? Summary()
                                       : Summary(warning.substr(at + 2, warning.size() - at - 3)));
  }
  summary["warnings"] = std::move(texts);
  summary["warning_names"] = std::move(names);
}

// Copying JSON is recursive, so deeper values are dropped.
bool is_shallow(int depth, Summary::parse_event_t, Summary&) { return depth < 7; }

}  // namespace

Summary summary_of(const Model& model, std::optional<std::uint64_t> first) try {
  if (find_objective(model.objective)->loss_curvature == 0)
    throw ConfigError("summary: a model of " + model.objective +
                      " has no table of coefficients; use evaluate");
  const Dataset data = trained_table(model).data;
  Summary fit =
      model.fit.empty()
          ? Summary{{"no_standard_errors", "an earlier version wrote this model; fit it again"}}
          : Summary::parse(model.fit, is_shallow);
  const bool squares = model.objective == "least_squares";
  const std::string label = label_of(data), ratio = ratio_of(model.objective);
  const bool uses_t = squares || fit["errors"] == "quasi";
  const WaldTest test(fit.value("errors_df", uses_t ? fit.value("residual_df", 0.0) : 0), ratio);
  Summary summary{
      {"model", model.objective},
      {"label", label.empty() ? Summary() : Summary(label)},
      {"event",
       find_objective(model.objective)->has_two_classes() ? Summary(model.classes[1]) : Summary()}};
  const Summary settings = Summary::parse(model.settings);
  if (model.objective == "cox" && !settings.value("event", "").empty())
    summary["event"] = settings["event"];
  if (model.objective == "softmax") summary["base_class"] = model.classes.at(0);
  add_variables(summary, data.form, settings);
  summary["rows"] = model.rows;
  for (const char* key : {"dropped_rows", "events", "sites", "deviance", "null_deviance",
                          "residual_df", "log_likelihood", "aic", "errors", "no_standard_errors"})
    summary[key] = fit[key];
  if (const Summary& events = summary["events"]; events.is_number_float() &&
                                                 events == std::round(events.get<double>()) &&
                                                 std::abs(events.get<double>()) < 1e18)
    summary["events"] = events.get<std::int64_t>();
  for (const char* key :
       {"errors_reason", "errors_df", "clusters", "dispersion", "r2", "rmse", "concordance",
        "concordance_error", "by_site", "hidden", "penalty", "test"})
    if (fit.contains(key)) summary[key] = fit[key];
  add_intervals(summary, uses_t);
  summary["method"] = method_of(summary, data.form, settings);
  summary["ending"] = model.ending.empty() ? Summary() : Summary(model.ending);
  add_warnings(summary, model, fit);
  summary["ratio"] = ratio.empty() ? Summary() : Summary(ratio);
  summary["terms"] =
      terms_of(model, data, fit["standard_errors"], test, first.value_or(UINT64_MAX));
  const std::uint64_t outputs =
      model.tensor("intercept").values.size() - (model.objective == "softmax" ? 1 : 0);
  if (first)
    summary["all_terms"] = outputs * (model.inputs + (shows_intercept(model) ? 1 : 0));
  else
    summary["covariance"] = covariance_of(model, fit["standard_errors"]);
  return summary;
} catch (const Summary::exception&) {
  throw RunError("the metadata \"fit\" of the model are damaged");
}

}  // namespace starling::tools
