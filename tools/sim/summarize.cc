#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <numeric>
#include <utility>

#include "consensus/descent/problem.h"
#include "consensus/execution/automatic_step.h"
#include "consensus/execution/requirements.h"
#include "consensus/mixing/mixing.h"
#include "consensus/monitoring/divergence_watch.h"
#include "consensus/program/vector.h"
#include "node/cli/error.h"
#include "node/config/released_settings.h"
#include "node/data/experiment/share_sums.h"
#include "node/data/experiment/trained_model.h"
#include "node/files/ending.h"
#include "node/files/file.h"
#include "node/files/result_file.h"
#include "node/files/run_folder.h"
#include "node/files/safetensors.h"
#include "tools/sim/evaluator.h"
#include "tools/sim/simulate.h"
#include "topology/drawing/draw.h"
#include "topology/text.h"

namespace starling::tools {

namespace {

namespace fs = std::filesystem;

constexpr std::size_t kFarthestModels = 16;
constexpr std::uint32_t kMostDrawnNodes = 500;  // larger pictures take seconds
constexpr NodeId kMostNodesInRounds = 64;       // a schedule needs a picture for each round

std::optional<std::string> content(const fs::path& path) {
  if (!fs::exists(path)) return std::nullopt;
  std::ifstream file(path, std::ios::binary);
  std::error_code error;
  const std::uintmax_t size = fs::file_size(path, error);
  std::string text(error ? 0 : size, '\0');
  if (error || !file.read(text.data(), std::ssize(text)))
    throw RunError(path.string() + ": cannot be read");
  return text;
}

NodeResult read_node(const fs::path& folder) {
  NodeResult result;
  if (const auto text = content(folder / "summary.json")) {
    Json summary = Json::parse(*text, nullptr, false);
    if (!summary.is_object())
      throw RunError((folder / "summary.json").string() + ": not a JSON object");
    result.summary = std::move(summary);
  }
  if (const auto text = content(folder / "samples"))
    result.samples = static_cast<std::uint64_t>(std::count(text->begin(), text->end(), '\n'));
  const fs::path model = folder / "model.safetensors";
  if (fs::exists(model)) result.model = std::make_shared<Values>(read_values(model.string(), "x"));
  const fs::path contraction = folder / "contraction.safetensors";
  if (fs::exists(contraction)) result.contraction = read_contraction(contraction.string());
  return result;
}

bool is_same(const Values& a, const Values& b) {
  return &a == &b ||
         (a.size() == b.size() && std::memcmp(a.data(), b.data(), a.size() * sizeof(double)) == 0);
}

// Exact sums leave equal models, which then share their memory.
std::vector<NodeResult> read_results(const std::string& folder, std::uint32_t nodes) {
  std::vector<NodeResult> results;
  std::shared_ptr<const Values> first;
  for (std::uint32_t i = 0; i < nodes; ++i) {
    auto& model =
        results.emplace_back(read_node(fs::path(folder) / ("node-" + std::to_string(i)))).model;
    if (!first) first = model;
    if (model && is_same(*model, *first)) model = first;
  }
  return results;
}

// In the mode "contacts", x is scaled by the rows of the nodes that its own has heard of.
void rescale_partial_models(const Cluster& cluster, const std::string& folder,
                            std::vector<NodeResult>& nodes) {
  for (std::size_t i = 0; i < nodes.size() && cluster.experiment.data.intercept; ++i) {
    if (!nodes[i].model) continue;
    const Model model = load_model(folder + "/node-" + std::to_string(i) + "/model.safetensors");
    if (model.missing_nodes.empty()) continue;
    Values x = *std::exchange(nodes[i].model, nullptr);
    if (model.inputs + 1 != cluster.experiment.data.columns)
      continue;  // the others have refused it
    start_from(model, cluster.config, cluster.experiment.data, x);
    nodes[i].model = std::make_shared<Values>(std::move(x));
  }
}

// What a fit adds to f at x: l1. With l1 or bounds, a gradient becomes a subgradient.
double penalty_at(const Cluster& cluster, Evaluator& rows, const Values& x,
                  Values* gradient = nullptr) {
  if (!cluster.parameters.nonsmooth.any() || !ends_by_itself(cluster.config.shared)) return 0;
  const Problem problem(cluster.parameters, rows.columns(), std::ssize(x), cluster.ran_in);
  Column at = Eigen::Map<const Column>(x.data(), std::ssize(x));
  // In the mode "contacts", the scaling and thus the bounds have other rounding errors than here.
  constexpr double kRounding = 1e-13;
  for (Index k = 0; k < at.size() && cluster.config.shared.synchrony.contacts(); ++k)
    for (const double bound : {problem.lower[k], problem.upper[k]})
      if (std::abs(at[k] - bound) <= kRounding * std::abs(at[k])) at[k] = bound;
  if (gradient) {
    Eigen::Map<Column> slope(gradient->data(), at.size());
    slope = problem.subgradient(at, slope);
  }
  return problem.penalty(at);
}

double norm(const Values& v) { return std::sqrt(dot(v.data(), v.data(), v.size())); }

// The members without the Byzantine nodes of shared.attack.
Members honest_of(const Cluster& cluster, Members members) {
  std::erase_if(members, [&](std::uint32_t i) { return cluster.config.shared.attack.by(i); });
  return members;
}

// How well the mean predicts the labels; null without such rows, or without classes.
//
//   r2, rmse   1 - |prediction - label|^2 / |label - mean label|^2,  |prediction - label| / sqrt(m)
void add_predictions(Json& summary, const Cluster& cluster, const PredictionSums& train,
                     const PredictionSums& test) {
  const auto accuracy = [](const PredictionSums& sums) {
    return sums.classified > 0 ? Json(sums.correct / sums.classified) : Json(nullptr);
  };
  summary["accuracy"] = {{"train", accuracy(train)}, {"test", accuracy(test)}};
  if (!is_regression(*cluster.experiment.objective)) return;
  const double errors = train.error_squares;
  summary["r2"] = train.label_squares > 0 ? Json(1 - errors / train.label_squares) : Json(nullptr);
  summary["rmse"] = train.weight > 0 ? Json(std::sqrt(errors / train.weight)) : Json(nullptr);
}

// Equal models are their own mean: rounding must not move a coefficient off its bound.
std::shared_ptr<const Values> mean_model(std::span<const NodeResult> nodes, const Members& present,
                                         const Values& weights, double mass) {
  const auto& first = nodes[present[0]].model;
  if (std::ranges::all_of(present, [&](auto i) { return is_same(*nodes[i].model, *first); }))
    return first;
  Values mean(first->size(), 0.0);
  for (const std::uint32_t i : present)
    for (std::size_t k = 0; k < mean.size(); ++k) mean[k] += weights[i] * (*nodes[i].model)[k];
  for (double& value : mean) value /= mass;
  return std::make_shared<Values>(std::move(mean));
}

double squared_distance(const Values& a, const Values& b) {
  double sum = 0;
  for (std::size_t k = 0; k < a.size(); ++k) sum += (a[k] - b[k]) * (a[k] - b[k]);
  return sum;
}

// Adds the figures that follow from the models of the last view.
void add_models(Json& summary, const Cluster& cluster, Evaluator& rows,
                std::span<const NodeResult> nodes, const Members& members) {
  const Members honest = honest_of(cluster, members);
  const std::size_t d = rows.dimension();
  const Values weights = masses(cluster, honest);
  Members present;
  double mass = 0;
  for (const std::uint32_t i : honest) {
    if (!nodes[i].model) continue;
    if (nodes[i].model->size() != d)
      throw RunError("node-" + std::to_string(i) +
                     "/model.safetensors: " + std::to_string(nodes[i].model->size()) +
                     " parameters, but the objective has " + std::to_string(d));
    present.push_back(i);
    mass += weights[i];
  }
  if (mass == 0) {
    for (const char* key : {"objective", "objective_worst", "gradient_norm", "consensus_error"})
      summary[key] = nullptr;
    add_predictions(summary, cluster, {}, {});
    return;
  }
  const auto shared_mean = mean_model(nodes, present, weights, mass);
  const Values& mean = *shared_mean;
  Values gradient;
  const Members data = owners_of_data(cluster, honest);
  double value = rows.at_mean(data, mean, gradient);
  value += penalty_at(cluster, rows, mean, &gradient);
  double worst = value, spread = 0;
  std::vector<std::pair<double, std::uint32_t>> distances;  // squared, with the node
  for (const std::uint32_t i : present) {
    const double square = squared_distance(*nodes[i].model, mean);
    spread += weights[i] / mass * square;
    distances.emplace_back(std::isnan(square) ? HUGE_VAL : square, i);
  }
  const bool compares_all = distances.size() <= kMostComparedNodes;
  if (!compares_all) {
    std::ranges::sort(distances, std::greater());
    distances.resize(kFarthestModels);
  }
  for (const auto& [square, i] : distances) {
    const Values& x = *nodes[i].model;
    if (is_same(x, mean)) continue;
    const double own = rows.at_model(data, i, x) + penalty_at(cluster, rows, x);
    if (!(own <= worst)) worst = own;
  }
  if (!std::isfinite(spread)) {
    summary["status"] = "failed";
    if (!summary.contains("reason"))
      summary["reason"] =
          "the run diverged: its models are no longer finite; try a smaller "
          "shared.algorithm.step_size";
  }
  summary["objective"] = value;
  summary["objective_worst"] = worst;
  if (!compares_all) summary["objective_worst_among"] = kFarthestModels;
  summary["gradient_norm"] = norm(gradient);
  summary["consensus_error"] = std::sqrt(spread);
  add_predictions(summary, cluster, rows.on_rows(owners_of_data(cluster, members), mean),
                  rows.on_test_rows(mean));
}

// The last mixing settings, which are the same on all nodes that mixed; null: none did.
const Json* mixing(std::span<const NodeResult> nodes) {
  for (const NodeResult& node : nodes)
    if (node.summary && node.summary->contains("mixing") &&
        node.summary->at("mixing").at("steps") > 0)
      return &node.summary->at("mixing");
  return nullptr;
}

// The changes of graph or weights during the run, which are the same on all nodes.
Json switches(std::span<const NodeResult> nodes) {
  for (const NodeResult& node : nodes)
    if (node.summary && node.summary->contains("switches")) return node.summary->at("switches");
  return Json::array();
}

// The contraction of a mix since the last change of the mixing settings.
//
//   measured      the worst mix of the run
//   predicted     a bound for every mix
//   mean_square   the average over independent random rounds, which have no such bound
//
// Both are null if a mix does not compute a mean (push-sum, robust rules, pairwise gossip).
Json contraction(Cluster& cluster, std::span<const NodeResult> nodes, const Members& members) {
  const RunParameters& parameters = cluster.parameters;
  Json result{{"measured", nullptr}, {"predicted", nullptr}};
  const Json* used = mixing(nodes);
  const Settings& settings = cluster.config.shared;
  if (mixes_whole_vectors(settings) || settings.synchrony.pairwise() ||
      (used && used->contains("sums")))
    return result;
  if (switches(nodes).empty()) {
    if (!satisfies(nature_of(parameters), GraphNeed::doubly_stochastic)) return result;
    if (parameters.schedule && !parameters.schedule->period())
      result["mean_square"] =
          std::pow(schedule_rate(*parameters.schedule).per_round, parameters.mix.steps());
  }
  result["predicted"] = used ? used->at("contraction_promised") : Json(parameters.mix.contraction);
  std::vector<std::vector<ContractionRecorder::Record>> records;
  std::vector<double> stationary;
  const Values weights = masses(cluster, members);
  const double mass = std::accumulate(weights.begin(), weights.end(), 0.0);
  for (const std::uint32_t i : members) {
    if (!nodes[i].contraction) return result;
    records.push_back(*nodes[i].contraction);
    stationary.push_back(members.size() == nodes.size() ? cluster.pi(i) : weights[i] / mass);
  }
  // Smaller disagreement consists of rounding errors, so its contraction means nothing.
  const Json& predicted = result["predicted"];
  const double promised = predicted.is_number() ? predicted.get<double>() : 1;
  const double noise =
      cluster.ran_in == Precision::float32 ? 1e-3 : 1e-9 / std::clamp(promised, 1e-4, 1.0);
  result["measured"] = measured_contraction(records, stationary, noise);
  return result;
}

// period: rounds until the graph repeats; exact_after: rounds until the exact mean; null: never or
// unknown.
Json schedule(const Schedule& schedule) {
  const auto known = [](const std::optional<std::uint64_t>& value) {
    return value ? Json(*value) : Json(nullptr);
  };
  const ScheduleRate rate = schedule_rate(schedule);
  return {{"period", known(schedule.period())},
          {"exact_after", known(rate.exact_after)},
          {"rate", rate.per_round}};
}

// A number in the summary of a node, or null.
const Json* figure(const NodeResult& node, const char* key) {
  if (!node.summary) return nullptr;
  const auto found = node.summary->find(key);
  return found != node.summary->end() && found->is_number() ? &*found : nullptr;
}

template <class Number>
Number most(std::span<const NodeResult> nodes, const char* key) {
  Number result = 0;
  for (const NodeResult& node : nodes)
    if (const Json* value = figure(node, key)) result = std::max(result, value->get<Number>());
  return result;
}

// Null if no node knows this figure.
Json sum(std::span<const NodeResult> nodes, const char* key) {
  Json result;
  for (const NodeResult& node : nodes)
    if (const Json* value = figure(node, key))
      result = (result.is_null() ? 0 : result.get<std::uint64_t>()) + value->get<std::uint64_t>();
  return result;
}

// The views of a node, oldest first: {members, step}.
const Json& views_of(const NodeResult& node) {
  static const Json none = Json::array();
  return node.summary && node.summary->contains("views") ? node.summary->at("views") : none;
}

// The members of the last view, or all nodes if no view is known. A node without results may have
// been lost before this view.
Members last_members(std::span<const NodeResult> nodes) {
  const Json* last = nullptr;
  const auto rank_of = [](const Json& view) {
    return std::pair(view.at("step").get<std::uint64_t>(), view.at("members").size());
  };
  for (const NodeResult& node : nodes) {
    const Json& views = views_of(node);
    if (!views.empty() && (!last || rank_of(views.back()) >= rank_of(*last))) last = &views.back();
  }
  if (last) return last->at("members").get<Members>();
  Members all(nodes.size());
  std::iota(all.begin(), all.end(), 0u);
  return all;
}

// The worst status of the members. A member without a summary has failed.
std::string status(std::span<const NodeResult> nodes, const Members& members) {
  const std::string order[] = {"converged",   "stopped",    "left",  "budget",
                               "unconfirmed", "incomplete", "failed"};
  std::size_t worst = 0;
  for (const std::uint32_t i : members) {
    const std::string word =
        nodes[i].summary ? nodes[i].summary->value("status", "failed") : "failed";
    const auto at = static_cast<std::size_t>(std::find(order, std::end(order) - 1, word) - order);
    worst = std::max(worst, at);
  }
  return order[worst];
}

// One member that has made all steps speaks for all. Nodes of earlier releases name no ending.
std::string_view ending_of_run(const Json& summary, const Settings& settings,
                               std::span<const NodeResult> nodes, const Members& members) {
  const StopSettings& stop = settings.stop;
  const bool is_complete = std::ranges::any_of(members, [&](std::uint32_t i) {
    const Json own = nodes[i].summary.value_or(Json::object());
    if (own.contains("ending"))
      return own.at("ending") == ending::kAllStepsDone || own.at("ending") == ending::kTargetMissed;
    return own.value("steps", std::uint64_t{0}) >= stop.steps ||
           (stop.seconds > 0 && own.value("wall_seconds", 0.0) >= stop.seconds);
  });
  const std::string word = summary.at("status");
  return ending_of(word == "left" ? RunStatus::left : status_of(word), is_complete, settings);
}

// All views, without duplicates, in the order of their first steps.
Json views(std::span<const NodeResult> nodes) {
  std::vector<Json> found;
  for (const NodeResult& node : nodes)
    for (const Json& view : views_of(node))
      if (std::find(found.begin(), found.end(), view) == found.end()) found.push_back(view);
  std::stable_sort(found.begin(), found.end(),
                   [](const Json& a, const Json& b) { return a.at("step") < b.at("step"); });
  Json list = Json::array();
  for (const Json& view : found)
    list.push_back({{"members", view.at("members")}, {"begin", view.at("step")}});
  return list;
}

// Under a robust rule: for each node, the counts of all its neighbors.
Json aggregation(std::span<const NodeResult> nodes) {
  Json total, list = Json::array();
  for (const NodeResult& node : nodes) {
    if (!node.summary || !node.summary->contains("mixing")) continue;
    const Json& mixing = node.summary->at("mixing");
    if (!mixing.contains("aggregation")) continue;
    const Json& own = mixing.at("aggregation");
    total = {{"rule", own.at("rule")}, {"tolerated", own.at("tolerated")}};
    for (const Json& tally : own.at("neighbors")) {
      const auto id = tally.at("id").get<std::size_t>();
      while (list.size() <= id) list.push_back({{"id", list.size()}});
      for (const auto& [key, count] : tally.items())
        if (key != "id")
          list[id][key] = list[id].value(key, std::uint64_t{0}) + count.get<std::uint64_t>();
    }
  }
  if (!total.is_null()) total["nodes"] = std::move(list);
  return total;
}

// What the members say counts: an earlier version, or a checkpoint, may have chosen another
// algorithm than the configuration does now.
void add_words(Json& summary, std::span<const NodeResult> nodes, const Members& members) {
  for (const std::uint32_t i : members) {
    if (!nodes[i].summary) continue;
    for (const char* key : {"algorithm", "algorithm_reason", "warning", "reason"})
      if (!nodes[i].summary->value(key, "").empty()) summary[key] = nodes[i].summary->at(key);
    for (const char* key : {"check", "penalty", "test"})
      if (nodes[i].summary->contains(key)) summary[key] = nodes[i].summary->at(key);
    summary["confirmed"] =
        summary.at("status") == "converged" && nodes[i].summary->value("confirmed", false);
  }
}

constexpr double kGrowth = 1e6;  // of the objective, in a run that diverges

double objective_at_start(const Cluster& cluster, Evaluator& rows, const Members& members) {
  Values start;
  const double value = rows.at_start(owners_of_data(cluster, members), start);
  return value + penalty_at(cluster, rows, start);
}

// The nodes notice this themselves, but only after some agreement rounds.
void fail_if_apart(Json& summary, const Cluster& cluster, Evaluator& rows, const Members& members) {
  const Json &mean = summary.at("objective"), &worst = summary.at("objective_worst");
  if (summary.at("status") == "failed" || cluster.config.shared.attack.kind != "none" ||
      !mean.is_number() || !(worst > kGrowth * std::max(1.0, std::abs(mean.get<double>()))) ||
      !(worst > kGrowth * std::abs(objective_at_start(cluster, rows, members))))
    return;
  summary["status"] = "failed";
  summary["reason"] = why_nodes_fly_apart(cluster.config.shared);
}

// The nodes see neither the objective of the mean model, nor their last steps.
void fail_if_grown(Json& summary, const Cluster& cluster, Evaluator& rows, const Members& members) {
  constexpr double kFactor = monitoring::ObjectiveWatch::kGrowth;
  const Settings& settings = cluster.config.shared;
  const double known = cluster.parameters.constants.start_value;
  const Json& last = summary.at("objective");
  if (summary.at("status") == "converged" || summary.at("status") == "failed" ||
      !forbids_growth(settings) || !last.is_number() ||
      !(last > kFactor * (known > 0 ? known : 1)) ||
      !(last > kFactor * std::abs(objective_at_start(cluster, rows, members))))
    return;
  summary["status"] = "failed";
  summary["reason"] = why_objective_has_grown(settings);
}

// A run without a target ends with 0 after its steps, even if its finite models are useless.
std::string doubt_about(const Json& summary, const Cluster& cluster, Evaluator& rows,
                        const Members& members) {
  constexpr double kHardlyLess = 0.999, kDoubtful = monitoring::ObjectiveWatch::kDoubtfulGrowth;
  const Json &last = summary.at("objective"), &shrinks = summary.at("contraction").at("predicted");
  if (summary.at("status") == "converged" || summary.at("status") == "failed" || !last.is_number())
    return {};
  if (last > kGrowth) {
    const double first = objective_at_start(cluster, rows, members);
    char figures[64];
    std::snprintf(figures, sizeof figures, "from %.3g to %.3g", first, last.get<double>());
    if (last > kGrowth * std::abs(first))
      return named_warning("growth", std::string("the run diverges: its objective has grown ") +
                                         figures + "; try a smaller shared.algorithm.step_size");
  }
  if (const double start = cluster.parameters.constants.start_value;
      start > 0 && last > kDoubtful * start && forbids_growth(cluster.config.shared))
    return doubt_about_growth(cluster.config.shared);
  const auto steps = summary.at("steps").get<double>();
  if (cluster.parameters.matrix.note.rule == "file" && !cluster.parameters.schedule &&
      shrinks.is_number() && steps > 0 && std::pow(shrinks.get<double>(), steps) > kHardlyLess)
    return named_warning(
        "weak_mixes",
        "the nodes cannot agree in so few steps: together, they shrink a disagreement by less "
        "than 0.1 % under these weights; use more steps, or strengthen the weakest links");
  return {};
}

Json details(std::span<const NodeResult> nodes) {
  Json list = Json::array();
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    Json detail = nodes[i].summary ? *nodes[i].summary : Json{{"id", i}, {"status", "missing"}};
    detail["samples"] = nodes[i].samples ? Json(*nodes[i].samples) : Json(nullptr);
    list.push_back(std::move(detail));
  }
  return list;
}

// The files of sites have a rounded scaling, but the figures need x in the scaling of the run.
void undo_rounding_of_models(const Cluster& cluster, const fs::path& folder,
                             std::span<NodeResult> nodes) {
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].model) continue;
    Values x = *nodes[i].model;
    const fs::path file = folder / ("node-" + std::to_string(i)) / "model.safetensors";
    if (undo_rounding(file, cluster.config, cluster.experiment.data, x))
      nodes[i].model = std::make_shared<Values>(std::move(x));
  }
}

// The same without the rows: the members have done it.
void take_models_of_sums(const fs::path& folder, std::span<NodeResult> nodes) {
  for (const std::uint32_t i : last_members(nodes))
    if (Values x = read_values(folder / ("node-" + std::to_string(i)) / kShareSumsFile, "x");
        !x.empty())
      nodes[i].model = std::make_shared<Values>(std::move(x));
}

// The objective of the summary has the penalty that the run has chosen.
void take_chosen_penalty(Cluster& cluster, std::span<const NodeResult> nodes) {
  for (const std::uint32_t i : last_members(nodes)) {
    if (!nodes[i].summary || !nodes[i].summary->contains("penalty")) continue;
    const Json& chosen = nodes[i].summary->at("penalty");
    const double l1 = chosen.value("l1", 0.0), l2 = chosen.value("l2", 0.0);
    cluster.config = with_penalty(std::move(cluster.config), l1, l2);
    cluster.parameters.nonsmooth.l1 = l1;
    cluster.parameters.fit.l2 = l2;
    for (const auto& local : cluster.objectives) local->objective->set_l2(l2);
    return;
  }
}

Json summary_from(Cluster& cluster, Evaluator& rows, std::span<const NodeResult> nodes) {
  take_chosen_penalty(cluster, nodes);
  const Members members = last_members(nodes);
  const AlgorithmChoice& algorithm = cluster.parameters.algorithm;
  Json summary{
      {"name", cluster.config.shared.name},
      {"status", status(nodes, members)},
      {"ending", nullptr},
      {"outcome", nullptr},
      {"confirmed", false},
      {"algorithm", algorithm.kind},
      {"algorithm_reason", algorithm.reason.empty() ? Json(nullptr) : Json(algorithm.reason)},
      {"nodes", cluster.nodes()},
      {"members", members},
      {"steps", most<std::uint64_t>(nodes, "steps")},
      {"gossip_steps", most<std::uint64_t>(nodes, "gossip_steps")},
      {"monitor_gossip_steps", most<std::uint64_t>(nodes, "monitor_gossip_steps")}};
  add_words(summary, nodes, members);
  add_models(summary, cluster, rows, nodes, members);
  fail_if_apart(summary, cluster, rows, members);
  fail_if_grown(summary, cluster, rows, members);
  summary["bytes_sent"] = sum(nodes, "bytes_sent");
  summary["monitor_bytes_sent"] = sum(nodes, "monitor_bytes_sent");
  summary["control_bytes_sent"] = sum(nodes, "control_bytes_sent");
  summary["wall_seconds"] = most<double>(nodes, "wall_seconds");
  add_outcome(summary, cluster, owners_of_data(cluster, members));
  summary["ending"] = ending_of_run(summary, cluster.config.shared, nodes, members);
  summary["contraction"] = contraction(cluster, nodes, members);
  if (!summary.contains("warning"))
    if (const std::string doubt = doubt_about(summary, cluster, rows, members); !doubt.empty())
      summary["warning"] = doubt;
  const Json* used = mixing(nodes);
  summary["mixing_steps"] = used ? used->at("steps") : Json(cluster.parameters.mix.steps());
  summary["step_size"] = used ? used->at("step_size") : Json(cluster.parameters.step_size);
  summary["mixing"] = used ? *used : Json(nullptr);
  if (used) summary["mixing"].erase("aggregation");  // counts of one node; see nodes_detail
  if (Json robust = aggregation(nodes); !robust.is_null())
    summary["aggregation"] = std::move(robust);
  // If one node has only an estimate, so has the run.
  const double estimate = most<double>(nodes, "epsilon_estimate");
  if (const double epsilon = std::max(most<double>(nodes, "epsilon"), estimate); epsilon > 0)
    summary["privacy"] = {{estimate > 0 ? "epsilon_estimate" : "epsilon", epsilon},
                          {"delta", cluster.config.shared.privacy.delta}};
  if (const AttackSettings& attack = cluster.config.shared.attack; attack.kind != "none")
    summary["attack"] = {{"kind", attack.kind}, {"nodes", attack.nodes}};
  const WeightNote& note = cluster.parameters.matrix.note;
  summary["weights"] = {{"rule", note.rule}, {"why", note.why}};
  if (cluster.parameters.schedule) summary["schedule"] = schedule(*cluster.parameters.schedule);
  summary["switches"] = switches(nodes);
  summary["views"] = views(nodes);
  summary["nodes_detail"] = details(nodes);
  return summary;
}

}  // namespace

Json summarize(Cluster& cluster, std::span<const NodeResult> nodes) {
  return summary_from(cluster, *evaluator_of_rows(cluster), nodes);
}

std::unique_ptr<Cluster> exact_cluster(Config config) {
  const Precision ran_in = std::exchange(config.shared.precision, Precision::float64);
  AttackSettings attack = config.shared.attack;
  if (attack.kind == "label_flip") config.shared.attack = {};  // use the true labels
  auto cluster = make_cluster(config);
  cluster->config.shared.attack = std::move(attack);
  cluster->ran_in = ran_in;
  return cluster;
}

Json summarize_folder(const std::string& folder) {
  const std::string file = (std::filesystem::path(folder) / "config.toml").string();
  if (!std::filesystem::exists(file))
    throw RunError(folder + ": no config.toml; give the --out folder of a run");
  ConfigSources sources;
  sources.file = file;  // without the environment, which may have changed since the run
  const Config config = load_stored_config(sources);
  std::vector<NodeResult> nodes = read_results(folder, config.shared.topology.nodes);
  auto [cluster, rows] = cluster_of_sums(config, folder, nodes, last_members(nodes));
  if (cluster) {
    take_models_of_sums(folder, nodes);
  } else {
    cluster = exact_cluster(config);
    rows = evaluator_of_rows(*cluster);
    undo_rounding_of_models(*cluster, folder, nodes);
  }
  if (config.shared.synchrony.contacts()) rescale_partial_models(*cluster, folder, nodes);
  const Json summary = summary_from(*cluster, *rows, nodes);
  const TopologySettings& topology = cluster->config.shared.topology;
  if (!cluster->parameters.schedule && cluster->nodes() <= kMostDrawnNodes)
    write_result((fs::path(folder) / "graph.svg").string(),
                 draw(cluster->parameters.matrix, usual_layout(topology.kind),
                      cluster->config.shared.name, cluster->parameters.matrix.note.rule));
  if (const auto& rounds = cluster->parameters.schedule;
      rounds && cluster->nodes() <= kMostNodesInRounds)
    write_result((fs::path(folder) / "graph.svg").string(),
                 draw(*rounds, "circle", cluster->config.shared.name));
  const RunFolder run_folder(folder);
  write_topology(run_folder, cluster->experiment);
  run_folder.write_summary(summary.dump(2) + "\n");
  return summary;
}

}  // namespace starling::tools
