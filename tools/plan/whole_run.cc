// A fit takes so many steps, and a step takes its gradient and its messages. Exact sums need the
// same steps on any graph and route, and gossip about the same with any mix that leaves 5 %. So the
// ratio of two steps is that of the whole runs, although nobody knows the number of steps. A
// mix of a fixed length may leave more. Then no candidate may mix worse than the given run.
//
// Each candidate is the text of a configuration, and is prepared as a node prepares its start. So
// the route that is timed is the one that would run.
#include "tools/plan/whole_run.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "consensus/descent/exact_sum.h"
#include "consensus/descent/problem.h"
#include "consensus/execution/derive_parameters.h"
#include "consensus/execution/sum_method.h"
#include "node/config/configured_graph.h"
#include "tools/plan/design_tree.h"
#include "tools/plan/wording.h"
#include "topology/weights/rules.h"

namespace starling::tools {
namespace {

constexpr const char* kAlgorithmKey = "shared.algorithm.kind";
constexpr const char* kRouteKey = "shared.mixing.acceleration";
constexpr const char* kLeastNodesKey = "shared.membership.min_nodes";
constexpr double kLeastGain = 1.1;      // less is within the error of a prediction
constexpr double kCostOfChange = 0.02;  // of the time, for each key: among equals, fewer win
constexpr double kDoubtOfCounts = 3;    // by which the sums of newton and lbfgs may be off
constexpr double kMostNewtonBytes = 1 << 30;

// What the nodes of the table would mix on. Any links stand for the repair edges between parts.
Mixing mixing_among(const PlanQuestion& question, const Config& config, Settings& settings) {
  const std::vector<NodeId> listed = book_of(config).listed();
  ConfiguredTopology all = configured_topology(settings.topology, listed);
  if (listed == question.ids) return make_mixing(settings, all.graph, all.schedule, {});
  std::vector<NodeId> ranks;
  for (const NodeId id : question.ids)
    ranks.push_back(static_cast<NodeId>(std::ranges::lower_bound(listed, id) - listed.begin()));
  std::vector<Edge> edges;
  for (NodeId i = 0; i < question.nodes; ++i)
    for (NodeId j = i + 1; j < question.nodes; ++j)
      if (all.graph.adjacent(ranks[i], ranks[j])) edges.push_back({i, j});
  const std::vector<NodeId> part = components(Graph::from_edges(question.nodes, edges));
  for (NodeId i = 1, joined = 0; i < question.nodes; ++i)
    if (part[i] > joined) edges.push_back({i - 1, i}), ++joined;
  const Graph graph = Graph::from_edges(question.nodes, std::move(edges));
  std::shared_ptr<const Schedule> rounds;
  if (all.schedule && !uses_sums(settings))
    rounds = restricted_schedule(all.schedule, ranks, graph);
  if (settings.topology.weights == "file") settings.topology.weights = "metropolis";
  return make_mixing(settings, graph, rounds, {});
}

class RunPlanner {
 public:
  RunPlanner(const PlanQuestion& question, const Config& config,
             const std::optional<ProblemSize>& size)
      : question_(question), config_(config), has_data_(size.has_value()) {
    const std::uint64_t d = question.parameters, most = ProblemSize::kNoHessian;
    const bool has_hessian = find_objective(config.shared.objective.kind)->has_hessian;
    size_ =
        size.value_or(ProblemSize{d, d, has_hessian && d <= kMostNewtonParameters ? d * d : most});
  }

  RunChoice choose(const GraphChoice& graphs) {
    RunChoice choice{{}, {}, has_data_ || question_.compute_s > 0};
    try {
      predict(choice.given, config_);
    } catch (const SettingsError&) {  // its settings may need another graph
      choice.given = {{}, {}, config_.shared.algorithm.kind, "-", HUGE_VAL, HUGE_VAL};
    }
    const std::string own = choice.given.algorithm;
    std::vector<PlannedRun> runs = runs_of(own, graphs);
    std::erase_if(runs,
                  [&](const auto& run) { return run.contraction > choice.given.contraction; });
    if (runs.empty()) predict(choice.given, config_), runs = {choice.given};
    if (const std::string other = own == "newton" ? "lbfgs" : "newton"; may_take(other)) {
      const double least_s = std::ranges::min(runs, {}, &PlannedRun::seconds).seconds;
      for (PlannedRun& run : runs_of(other, graphs))
        if (kDoubtOfCounts * run.seconds < least_s) runs.push_back(std::move(run));
    }
    std::ranges::stable_sort(runs, {}, [](const PlannedRun& run) {
      const auto changes =
          run.keys.count(kRouteKey) + run.keys.count(kAlgorithmKey) + (run.graph ? 1 : 0);
      return run.seconds * (1 + kCostOfChange * static_cast<double>(changes));
    });
    if (!(kLeastGain * runs[0].seconds < choice.given.seconds))
      runs.insert(runs.begin(), choice.given);
    std::set<std::pair<std::string, std::string>> seen;  // one row for each graph
    for (PlannedRun& run : runs)
      if (seen.emplace(run.algorithm, run.graph ? run.graph->graph.name : "").second)
        choice.best_first.push_back(std::move(run));
    const MembershipSettings& membership = config_.shared.membership;
    const std::size_t listed = book_of(config_).listed().size();
    choice.can_start = question_.nodes == listed ||
                       (membership.on_death != "wait" && membership.min_nodes <= question_.nodes);
    if (question_.nodes < listed && membership.min_nodes == 0 && choice.can_start)
      choice.best_first[0].keys[kLeastNodesKey] =
          std::to_string(std::min<std::size_t>(question_.nodes, listed / 2 + 1));
    return choice;
  }

 private:
  // Both end at the same optimum, but only Newton's method gives standard errors and validates.
  bool may_take(const std::string& method) const {
    const ObjectiveSettings& keys = config_.shared.objective;
    if (!config_.shared.algorithm.by_size) return false;
    if (method == "lbfgs") return keys.l2 > 0 && !keys.validate;
    const auto d = static_cast<double>(size_.dimension);
    return has_data_ && size_.hessian_work < ProblemSize::kNoHessian &&
           kNewtonMatrices * sizeof(double) * d * d < kMostNewtonBytes;
  }

  std::vector<PlannedRun> runs_of(const std::string& algorithm, const GraphChoice& graphs) {
    std::vector<std::optional<Agreement>> all{std::nullopt};
    all.insert(all.end(), graphs.best_first.begin(), graphs.best_first.end());
    const StepLoad load = load_of(*find_algorithm(algorithm), config_.shared, SumRoute{});
    const Graph tree =
        design_tree(question_.links, load, question_.survives_a_death, question_.seed);
    all.emplace_back(
        Agreement{named_graph("designed_tree", tree), make_mixing_matrix("metropolis", tree)});
    std::vector<PlannedRun> runs;
    for (const std::optional<Agreement>& graph : all)
      for (const std::string route : {"", "relay", "chebyshev"}) {
        PlannedRun run{graph, {}};
        if (route == config_.shared.mixing.acceleration) continue;
        if (!route.empty()) run.keys[kRouteKey] = route;
        if (graph && (route == "relay" || find_algorithm(algorithm)->uses_sums()))
          run.graph->needs_its_weights = false;
        try {
          predict(run, configured(run));
          if (run.algorithm != algorithm) {
            run.keys[kAlgorithmKey] = algorithm;
            predict(run, configured(run));
          }
          runs.push_back(std::move(run));
        } catch (const std::runtime_error&) {  // the other settings refuse this graph or route
        }
      }
    return runs;
  }

  Config configured(PlannedRun& run) const {
    ConfigSources sources = config_.sources;
    if (run.graph) {
      for (const char* name : kKeysOfKinds) run.keys["shared.topology." + std::string(name)] = "";
      run.keys["shared.topology.file"] = kRunGraphFile;
      const bool is_schedule = run.graph->graph.schedule != nullptr;
      if (run.graph->needs_its_weights || is_schedule || config_.shared.topology.weights == "file")
        run.keys["shared.topology.weights"] = run.graph->needs_its_weights ? "file" : "";
      sources.graph_text = graph_file_of(question_, *run.graph);
    }
    sources.text = changed_config(config_, run.keys, ".");
    sources.file = "run.toml";
    sources.set.clear();
    sources.quiet = true;
    return load_config(sources);
  }

  StepLoad load_of(const AlgorithmEntry& algorithm, const Settings& settings,
                   const SumRoute& route) const {
    const SumWork work = sum_work(algorithm, size_);
    const double gradient_s = question_.compute_s > 0 ? question_.compute_s
                              : has_data_             ? work.gradient_s
                                                      : 0;
    if (!algorithm.uses_sums()) {
      // A Hessian is as long as (d + 1) / 2 vectors.
      const auto further = algorithm.tracks_hessian ? (size_.dimension + 1) / 2 : 0;
      const GossipLoad load =
          gossip_load(question_, algorithm.mixes_in_flight + static_cast<int>(further));
      return {gradient_s * settings.algorithm.local_steps + question_.step_s, load.bytes,
              load.pieces};
    }
    const std::size_t bytes = route.bytes(work.words);
    return {gradient_s + work.step_s + question_.step_s, static_cast<double>(bytes),
            static_cast<double>(Chunks::of(bytes, settings.chunk, 1).count())};
  }

  // L-BFGS sends 16 bits of each value of a wide linear model. A changing graph gets all of x.
  void shorten(StepLoad& load, const RunParameters& parameters, const Settings& settings) const {
    const MixPlan& mix = parameters.mix;
    if (!parameters.fit.linear || std::cmp_less(size_.dimension, Problem::kLeastShortValues) ||
        (!mix.sum && (mix.relay || parameters.nonsmooth.any())))
      return;
    const double of_gossip = 2.0 / static_cast<double>(question_.value_bytes());
    load.bytes *= mix.sum               ? 1.0 / short_values_per_word(question_.nodes)
                  : parameters.schedule ? (1 + of_gossip) / 2
                                        : of_gossip;
    load.pieces = static_cast<double>(
        Chunks::of(static_cast<std::size_t>(load.bytes), settings.chunk, 1).count());
  }

  void predict(PlannedRun& run, const Config& config) const {
    constexpr double kConvexity = 1e-3;  // only the step size depends on it
    Settings settings = config.shared;
    Mixing mixing = mixing_among(question_, config, settings);
    require_runnable(settings, mixing);
    const NodeRecord record = propose(settings, mixing, {1, kConvexity, 1, kConvexity, size_});
    RunParameters parameters =
        agree(settings, std::move(mixing), std::vector(question_.nodes, record));
    const AlgorithmEntry& algorithm = *find_algorithm(run.algorithm = parameters.algorithm.kind);
    const MixPlan& mix = parameters.mix;
    StepLoad load = load_of(algorithm, settings, mix.sum ? *mix.sum : SumRoute{});
    if (const Codec& codec = parameters.codec; codec)
      load.bytes *= static_cast<double>(codec.entry->bytes(codec, question_.parameters)) /
                    static_cast<double>(question_.parameters * question_.value_bytes());
    if (algorithm.ends_by_itself && !algorithm.needs_hessian()) shorten(load, parameters, settings);
    run.route = mix.sum ? mix.sum->name() : mixer_of(settings, nature_of(parameters)).name;
    run.step_s = step_seconds(question_.links, parameters, mix, load);
    run.seconds = run.step_s * (algorithm.uses_sums() ? sum_work(algorithm, size_).sums : 1);
    run.contraction = algorithm.uses_sums() ? 0 : std::max(mix.contraction, kAutoContraction);
  }

  static constexpr double kNewtonMatrices = 5;  // of d x d, with the buffers of its sums

  const PlanQuestion& question_;
  const Config& config_;
  const bool has_data_;
  ProblemSize size_;
};

std::string topology_of(const PlannedRun& run) {
  return run.graph ? run.graph->graph.name : "yours";
}

}  // namespace

RunChoice choose_run(const PlanQuestion& question, const Config& config,
                     const std::optional<ProblemSize>& size, const GraphChoice& graphs) {
  return RunPlanner(question, config, size).choose(graphs);
}

std::string run_text(const PlanQuestion& question, const RunChoice& choice) {
  constexpr std::size_t kMostRows = 5;
  const PlannedRun &best = choice.best_first[0], &given = choice.given;
  std::vector<std::vector<std::string>> rows{
      {"", "algorithm", "route", "topology", "a step", "time"}};
  const auto add = [&](const std::string& name, const PlannedRun& run) {
    const bool runs = std::isfinite(run.seconds);
    rows.push_back({name, run.algorithm, run.route, topology_of(run),
                    runs ? duration(run.step_s) : "-",
                    runs ? times(run.seconds / best.seconds) : "-"});
  };
  for (const PlannedRun& run : choice.best_first)
    if (rows.size() <= kMostRows && std::isfinite(run.seconds))
      add(std::to_string(rows.size()), run);
  add("now", given);
  std::string text = table_text(rows, {0, 1, 2, 3}) + "\n" + network_text(question);
  if (!choice.can_start)
    text += "Your shared.membership waits for the missing nodes; change it, or remove them.\n";
  if (best.keys.contains(kLeastNodesKey))
    text += "The run starts without the missing nodes, after local.start_limit.\n";
  if (best.keys.size() == best.keys.count(kLeastNodesKey))
    return text + "The choice is your configuration: no other graph or route is clearly faster.\n";
  text += "The choice is " + best.algorithm + " by the route " + best.route + " on " +
          (best.graph ? topology_of(best) : "your graph") + ". " +
          (std::isfinite(given.seconds)
               ? "Its run is " + times(given.seconds / best.seconds) + " times as fast as yours.\n"
               : "Your graph needs a link that cannot connect, or your settings refuse it.\n");
  if (best.graph) text += cuts_text(question, best.graph->graph.graph) + "\n";
  if (best.algorithm != given.algorithm)
    text += "This gain is rough: it takes the typical numbers of steps of both algorithms.\n";
  if (!choice.knows_compute)
    text += "It leaves out the gradients, because the data are not here.\n";
  return text;
}

nlohmann::ordered_json run_json(const RunChoice& choice) {
  const auto json_of = [&](const PlannedRun& run) {
    return nlohmann::ordered_json{{"algorithm", run.algorithm},
                                  {"route", run.route},
                                  {"topology", topology_of(run)},
                                  {"step_seconds", run.step_s},
                                  {"gain", choice.given.seconds / run.seconds}};
  };
  nlohmann::ordered_json json = json_of(choice.best_first[0]);
  json["given"] = json_of(choice.given);
  for (const PlannedRun& run : choice.best_first) json["ranking"].push_back(json_of(run));
  return json;
}

}  // namespace starling::tools
