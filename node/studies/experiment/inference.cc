#include "node/studies/experiment/inference.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>

#include "consensus/execution/requirements.h"
#include "node/data/loaders/loaders.h"
#include "node/files/figures.h"
#include "node/studies/experiment/concealed_fit.h"
#include "node/studies/experiment/faulty_terms.h"
#include "node/studies/experiment/standard_errors.h"
#include "topology/text.h"

namespace starling::experiment {

namespace {

using Json = nlohmann::json;

// ClassPresence lowers the intercept of such a class by 1000.
bool lacks_a_class(const Dataset& data, const std::vector<double>& x) {
  const auto [least, most] = std::ranges::minmax(std::span(x).last(x.size() / data.columns));
  return data.intercept && most - least > 500;
}

std::string why_no_errors(const Settings& settings, const Findings* found) {
  const ObjectiveSettings& objective = settings.objective;
  if (settings.privacy.on())
    return "the gradients had noise for privacy, and an exact Hessian would reveal rows";
  if (!find_objective(objective.kind)->loss.is_likelihood())
    return "they are not computed for " + objective.kind;
  if (objective.l2 > 0 || objective.nonsmooth())
    return "a penalty or bound (l2, l1, lower, upper) biases the estimates; fit without it";
  if (objective.weighting != "samples")
    return "weighting = \"nodes\" is no likelihood of the rows; use \"samples\"";
  if (settings.algorithm.batch > 0)
    return "mini-batches leave noise in the estimates; use all rows and \"newton\"";
  if (!found && is_exact_fit(settings)) return "the fit has not converged";
  if (settings.synchrony.contacts()) return "the mode \"contacts\" computes none; use \"bsp\"";
  if (found && found->escape.size() > 0 && found->rank == 0) return kNoFiniteEstimate;
  if (!found || found->rank == 0)
    return "they need the Hessian at the optimum; use shared.algorithm.kind = \"newton\" without a "
           "target";
  return {};
}

void add_totals(Json& fit, const ObjectiveSettings& objective, const FitTotals& totals) {
  const bool squares = objective.kind == "least_squares";
  fit["deviance"] = totals.deviance;
  fit["null_deviance"] = totals.null_deviance;
  if (objective.errors != "quasi") fit["log_likelihood"] = totals.log_likelihood;
  if (!squares && objective.kind != "softmax") fit["events"] = totals.events;
  if (objective.kind == "cox") {
    fit["concordance"] = totals.concordance;
    fit["concordance_error"] = totals.concordance_error;
  }
  if (!objective.cluster.empty()) fit["clusters"] = std::llround(totals.clusters);
  if (!squares) return;
  fit["r2"] = 1 - totals.deviance / totals.null_deviance;
  fit["rmse"] = std::sqrt(totals.deviance / totals.frequency);
}

// For a fit without totals.
void add_first_events(Json& fit, const Dataset& data, const Study& study, std::uint64_t rows) {
  if (!study.all || study.all->rows != rows || study.all->census.codes.empty()) return;
  const Census& census = study.all->census;
  if (census.classes.size() == 2) fit["events"] = census.classes[1];
  if (data.label_kind != Dataset::Label::plain) fit["events"] = census.label.sum;
}

Json validation_of(const HeldOut& site) {
  constexpr std::array kOutcomes = {"", "too few rows", "too few events",
                                    "the other sites give no fit"};
  for (std::size_t k = 1; k < kOutcomes.size(); ++k)
    if (site.outcome == static_cast<double>(k)) return {{"not_measured", kOutcomes.at(k)}};
  Json groups = Json::array();
  for (const HeldOut::Group& group : site.groups)
    if (group.rows > 0)
      groups.push_back({{"rows", std::llround(group.rows)},
                        {"observed", group.observed},
                        {"predicted", group.predicted}});
  return {{"rows", std::llround(site.rows)},
          {"score", site.score},
          {"score_error", site.score_error},
          {"slope", site.slope},
          {"slope_error", site.slope_error},
          {"own_intercept", site.own_intercept > 0},
          {"groups", groups}};
}

void add_sites(Json& fit, const Experiment& experiment, std::span<const NodeId> members,
               const Findings* found) {
  const auto& facts = experiment.study.facts;
  const bool validated = found && found->held_out.size() == members.size();
  std::uint64_t dropped = facts.empty() ? experiment.data.dropped : 0;
  for (std::size_t rank = 0; rank < members.size() && (validated || !facts.empty()); ++rank) {
    const NodeId node = members[rank];
    Json site{{"node", node}, {"rows", std::llround(experiment.samples[node])}};
    if (const auto told = facts.find(node); told != facts.end()) {
      if (!told->second.name.empty()) site["name"] = told->second.name;
      site["dropped_rows"] = told->second.dropped;
      dropped += told->second.dropped;
    }
    if (validated) site["validation"] = validation_of(found->held_out[rank]);
    fit["by_site"].push_back(std::move(site));
  }
  fit["dropped_rows"] = dropped;
}

// Each text once, with the sites that it concerns.
std::vector<std::string> validation_warnings(const Experiment& experiment,
                                             std::span<const NodeId> members,
                                             const Findings& found) {
  std::map<std::string, std::string> sites_of;
  for (std::size_t rank = 0; rank < members.size() && found.held_out.size() == members.size();
       ++rank) {
    const auto add = [&](const std::string& text) {
      std::string& sites = sites_of[text];
      sites += (sites.empty() ? "node " : ", node ") + site_title(experiment.study, members[rank]);
    };
    if (const Column& escape = found.held_out_escapes[rank]; escape.size() > 0)
      add("the fit of the other sites has a separation by " +
          double_quoted(separating_terms(experiment.data, escape)) +
          "; rows whose prediction depends on this are not measured");
    const HeldOut& site = found.held_out[rank];
    if (site.outcome != static_cast<double>(HeldOut::measured)) continue;
    if (std::isnan(site.slope) && experiment.objective->name != "softmax")
      add("no calibration slope, because the scores there are all equal, or cause a separation");
  }
  std::vector<std::string> warnings;
  warnings.reserve(sites_of.size());
  for (const auto& [text, sites] : sites_of)
    warnings.push_back(
        named_warning("partial_validation", ("validation at " + sites).append(": ").append(text)));
  return warnings;
}

Json warnings_of(const Settings& settings, const Experiment& experiment,
                 std::span<const NodeId> members, const Findings* found) {
  const Dataset& data = experiment.data;
  Json warnings = found ? Json(term_warnings(data, *found)) : Json::array();
  if (!found && is_exact_fit(settings))
    warnings.push_back(
        named_warning("not_converged", "not converged: the estimates may be far from the optimum"));
  if (found && settings.objective.validate && found->held_out.empty())
    warnings.push_back(named_warning("partial_validation",
                                     "no validation: it needs shared.algorithm.kind = \"newton\""));
  if (found)
    for (const std::string& text : validation_warnings(experiment, members, *found))
      warnings.push_back(text);
  for (const std::string& note : data.shared_notes) warnings.push_back(note);
  for (const std::string& text : site_warnings(experiment.study, members)) warnings.push_back(text);
  if (experiment.study.facts.empty() && !settings.privacy.on())
    for (const Remark& remark : data.remarks) warnings.push_back(remark.text);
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

void add_fit(Model& model, const Settings& settings, const Experiment& experiment,
             const std::vector<double>& x, const Progress& progress,
             std::span<const NodeId> members) {
  const ObjectiveSettings& objective = settings.objective;
  const Dataset& data = experiment.data;
  const Findings* const found = progress.findings.get();
  const auto count = static_cast<double>(model.rows);
  const double weight = count * data.mean_weight,
               loss = found ? mean_loss(objective, data, x, found->value) : 0;
  Json fit{{"sites", members.size()},
           {"warnings", warnings_of(settings, experiment, members, found)}};
  add_sites(fit, experiment, members, found);
  if (experiment.objective->loss != RowLoss::tweedie)  // its labels are amounts
    add_first_events(fit, data, experiment.study, model.rows);
  if (found && objective.weighting == "samples") {
    if (found->totals)
      add_totals(fit, objective, *found->totals);
    else if (const RowLoss kind = experiment.objective->loss;
             objective.trials.empty() && objective.time.empty() &&
             (kind.is_likelihood() || kind.has_log_link()))
      fit["deviance"] = 2 * weight * loss;
  }
  std::string why = why_no_errors(settings, found);
  if (why.empty()) {
    const FitTotals& totals = found->totals.value();
    const bool squares = objective.kind == "least_squares", quasi = objective.errors == "quasi";
    const std::size_t outputs = x.size() / data.columns,
                      rank = found->rank - (outputs > 1 ? found->rank / outputs : 0);
    const double freedom = count - static_cast<double>(rank),
                 dispersion = (squares ? 2 * weight * loss : totals.pearson) / freedom,
                 variance = (squares || quasi ? dispersion : 1) / weight;
    if (freedom >= 0 && objective.time.empty()) fit["residual_df"] = model.rows - rank;
    if (!quasi) fit["aic"] = 2 * (static_cast<double>(rank + squares) - totals.log_likelihood);
    if (objective.kind == "poisson" || !objective.trials.empty()) fit["dispersion"] = dispersion;
    if ((squares || quasi) && freedom < 1)
      why = "there are no more rows than terms";
    else if (lacks_a_class(data, x))
      why = "a class has no rows";
    else if (found->decrement > 1e-4 * variance && found->escape.size() == 0 &&
             !(squares && progress.step > 0))
      why = "the fit ended before its optimum; remove shared.stop.gradient_norm";
    else
      why = add_standard_errors(model, fit, objective, experiment, *found, variance);
  }
  if (!why.empty()) fit["no_standard_errors"] = why;
  if (progress.path) fit["penalty"] = json_of(*progress.path);
  if (progress.test) fit["test"] = json_of(*progress.test);
  conceal_fit(settings, experiment, model, fit);
  model.fit = fit.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace starling::experiment
