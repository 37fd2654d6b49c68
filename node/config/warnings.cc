// Which keys a run ignores. Most keys that do not fit a run are refused (requirements.h,
// config_checks.cc). The keys here do no harm, so one file may serve several algorithms. But
// whoever sets one expects an effect, and must learn that there is none.
//
// tests/node/unread_keys_test.cc runs each algorithm with two values of each key, and compares the
// results with these rules.

#include "node/config/warnings.h"

#include <algorithm>
#include <cstdio>
#include <initializer_list>
#include <mutex>
#include <set>
#include <string_view>
#include <utility>

#include "consensus/execution/mixing_way.h"
#include "consensus/robust/aggregator.h"
#include "node/config/configured_graph.h"
#include "topology/text.h"

namespace starling::config {

namespace {

// The keys of one configuration that have no effect. The first reason for a key counts.
class UnreadKeys {
 public:
  explicit UnreadKeys(const Config& config)
      : config_(config),
        s_(config.shared),
        algorithm_(*find_algorithm(s_.algorithm.kind)),
        name_(s_.algorithm.by_size ? "newton or lbfgs" : s_.algorithm.kind) {}

  std::vector<std::string> lines() && {
    if (algorithm_.uses_sums()) of_exact_sums();
    of_algorithm();
    of_mixing();
    of_codec();
    of_local_work();
    of_synchrony();
    if (!s_.privacy.on()) add("privacy.clip privacy.delta", "there is no noise", "privacy.noise");
    if (s_.attack.kind == "none") add("attack.nodes", "there is no attack", "attack.kind");
    add("topology.from_step", "only a switch reads it", "topology.from_step in a switch file");
    return std::move(lines_);
  }

 private:
  // keys: without "shared.", separated by spaces.
  std::vector<std::string> given(std::string_view keys) const {
    std::vector<std::string> found;
    for (const auto& word : split_words(keys)) {
      const auto value = config_.values.find("shared." + std::string(word));
      if (value != config_.values.end() && !value->second.by_default &&
          !reported_.contains(value->first))
        found.push_back(value->first);
    }
    return found;
  }

  void add(std::string_view keys, const std::string& why, const std::string& setting) {
    for (const std::string& key : given(keys)) {
      std::string line = shown(config_, key);
      lines_.push_back(named_warning("no_effect", line.append("has no effect, because ")
                                                      .append(why)
                                                      .append("; to use it, set shared.")
                                                      .append(setting)));
      reported_.insert(key);
    }
  }

  // Only these values of another key read the keys. Messages suggest the first one.
  void needs(std::string_view keys, const std::string& other,
             std::initializer_list<std::string_view> readers) {
    const std::string& value = config_.values.at("shared." + other).text;
    if (std::ranges::count(readers, value) == 0)
      add(keys, "shared." + other + " is " + in_quotes(value),
          other + " = " + in_quotes(*readers.begin()));
  }

  // A large graph takes time to build, so only a warning asks for it.
  Mixing graph() const {
    ConfiguredTopology topology = topology_without_connections(s_.topology);
    Mixing mixing;
    mixing.matrix.graph = std::move(topology.graph);
    mixing.schedule = std::move(topology.schedule);
    return mixing;
  }

  void of_exact_sums() {
    std::string keys =
        "mixing.steps mixing.lambda_2 mixing.lambda_n mixing.on_mismatch stop.check_every";
    if (s_.mixing.acceleration != "relay") keys += " mixing.acceleration";
    if (given(keys + " topology.weights").empty()) return;
    const Mixing mixing = graph();
    // Weights are part of a schedule, and those of a file have a warning of their own.
    if (!mixing.schedule && s_.topology.weights != "file") keys += " topology.weights";
    const std::string why = name_ + " computes exact sums instead of gossip";
    if (mixing.schedule)
      add(std::string("mixing.lambda_2 mixing.lambda_n mixing.on_mismatch") +
              (s_.mixing.acceleration == "chebyshev" ? " mixing.acceleration" : ""),
          why, "algorithm.kind = \"gossip\", and take a static undirected graph");
    add(keys, why, "algorithm.kind = \"gossip\"");
  }

  void of_algorithm() {
    if (algorithm_.needs_inputs)
      add("algorithm.step_size algorithm.batch objective.start step_schedule.kind "
          "step_schedule.warm_up step_schedule.every step_schedule.factor step_schedule.total "
          "step_schedule.least step_schedule.reference_batch",
          name_ + " only averages the given vectors", "algorithm.kind = \"gradient_tracking\"");
    if (algorithm_.uses_sums()) return;
    if (algorithm_.ends_by_itself)
      add("stop.check_every", name_ + " sees its gradient in every step",
          "algorithm.kind = \"gradient_tracking\"");
    add("objective.errors objective.cluster", name_ + " computes no standard errors",
        "algorithm.kind = \"newton\"");
    if (algorithm_.gradients == 0 && s_.algorithm.batch > 0)
      add("algorithm.batch", name_ + " uses all rows", "algorithm.kind = \"gradient_tracking\"");
    // Context::gradient_of_batch() and full_gradient() are never late.
    if (s_.synchrony.mode == "ssp" && (algorithm_.gradients == 0 || algorithm_.name == "gt_saga"))
      add(config_.values.at("shared.synchrony.mode").text == "ssp"
              ? "synchrony.mode synchrony.patience synchrony.bound synchrony.correction"
              : "synchrony.patience synchrony.bound synchrony.correction",
          name_ + " waits for each gradient", "algorithm.kind = \"gradient_tracking\"");
  }

  void of_mixing() {
    constexpr std::string_view kOfSpectrum = "mixing.lambda_2 mixing.lambda_n mixing.on_mismatch";
    const WayEntry& way = way_of(s_);
    const AggregatorEntry* const rule = find_aggregator(s_.mixing.aggregator);
    if (!rule)
      add("mixing.max_byzantine_neighbors", "there is no robust rule", "mixing.aggregator");
    if (s_.topology.weights != "file" && way.way == MixingWay::relay)
      add("topology.weights", "a relay computes the exact mean",
          "mixing.acceleration = \"chebyshev\"");
    if (s_.topology.weights != "file" && rule && !rule->reads_weights)
      add("topology.weights", s_.mixing.aggregator + " treats all neighbors alike",
          "mixing.aggregator = \"centered_clipping\"");
    if (!way.contracts || way.way == MixingWay::relay) {
      // Some rules for the step size still read the interval.
      const bool has_rule = s_.algorithm.step_size == 0;
      const bool reads_both = has_rule && !algorithm_.tracks_gradient.empty();
      std::string keys = "mixing.on_mismatch";
      if (!reads_both) keys += " mixing.lambda_2";
      if (!reads_both && !(has_rule && algorithm_.name == "dgd_cta")) keys += " mixing.lambda_n";
      const GivenSetting cause = way.selected_by(s_).value_or(GivenSetting());
      const std::size_t begin = cause.text.find('.') + 1;
      add(keys, cause.text + " uses no interval of eigenvalues",
          cause.text.substr(begin, cause.text.find(' ') - begin) + " = " + cause.instead);
    }
    if (algorithm_.needs == GraphNeed::column_stochastic)
      add("mixing.on_mismatch", name_ + " does not measure its mixes",
          std::string("algorithm.kind = ") +
              (algorithm_.needs_inputs ? "\"average\"" : "\"gradient_tracking\""));
    if (!given(kOfSpectrum).empty() && graph().schedule)
      add(kOfSpectrum, "a changing or directed graph has no interval of eigenvalues",
          "topology.kind to a static undirected graph");
  }

  void of_codec() {
    if (s_.synchrony.pairwise())
      add("compression.bits compression.keep", "pairwise gossip has codecs of its own",
          "synchrony.mode = \"bsp\"");
    needs("compression.bits", "compression.codec", {"dither", "qsgd", "truncate", "sparse"});
    needs("compression.keep", "compression.codec",
          {"top_k", "random_k", "sparse", "projection", "low_rank"});
  }

  void of_local_work() {
    if (!s_.algorithm.has_local_steps())
      add("algorithm.pull", "it acts only from the second local step on",
          "algorithm.local_steps above 1");
    if (algorithm_.name == "gt_hsgd" && s_.algorithm.batch == 0)
      add("optimizer.momentum", "gt_hsgd corrects only the noise of mini-batches",
          "algorithm.batch");
    if (algorithm_.name != "gt_hsgd" && algorithm_.name != "quasi_global")
      needs("optimizer.momentum", "optimizer.kind", {"momentum", "nesterov"});
    if (!algorithm_.adaptive) {
      needs("optimizer.beta_1", "optimizer.kind", {"adam", "adamw", "amsgrad"});
      needs("optimizer.beta_2", "optimizer.kind", {"adam", "adamw", "amsgrad", "rmsprop"});
      needs("optimizer.epsilon", "optimizer.kind",
            {"adam", "adamw", "amsgrad", "rmsprop", "adagrad"});
    }
    needs("optimizer.history", "optimizer.kind", {"lbfgs"});
    if (s_.privacy.on() && s_.optimizer.kind == "lbfgs")
      add("optimizer.kind optimizer.history", "the noise hides the curvature", "privacy.noise = 0");
    needs("outer.momentum", "outer.kind", {"nesterov", "momentum", "adam"});
    if (s_.outer.kind == "none") needs("outer.step_size", "outer.kind", {"nesterov"});
    needs("step_schedule.every step_schedule.factor", "step_schedule.kind",
          {"step", "exponential"});
    needs("step_schedule.total step_schedule.least", "step_schedule.kind", {"cosine"});
  }

  void of_synchrony() {
    const SynchronySettings& synchrony = s_.synchrony;
    needs("synchrony.trigger", "synchrony.mode", {"async"});
    if (config_.values.at("shared.synchrony.mode").text == "auto" && synchrony.mode == "bsp")
      add("synchrony.patience synchrony.bound synchrony.correction",
          name_ + " waits for each gradient", "algorithm.kind = \"gradient_tracking\"");
    needs("synchrony.patience synchrony.correction", "synchrony.mode", {"ssp", "async", "auto"});
    needs("synchrony.bound", "synchrony.mode", {"ssp", "async", "auto", "pairwise"});
    if (synchrony.bound == 0)
      add(synchrony.parcels() ? "synchrony.correction" : "synchrony.patience synchrony.correction",
          "no gradient may be late", "synchrony.bound above 0");
  }

  const Config& config_;
  const Settings& s_;
  const AlgorithmEntry& algorithm_;
  const std::string name_;
  std::set<std::string> reported_;
  std::vector<std::string> lines_;
};

}  // namespace

void warn_once(const std::string& warning) {
  static std::mutex mutex;
  static std::set<std::string> printed;
  const std::lock_guard lock(mutex);
  if (printed.insert(warning).second) std::fprintf(stderr, "warning: %s\n", warning.c_str());
}

std::vector<std::string> unread_keys(const Config& config) {
  if (!config.sources.program.empty() || config.shared.objective.kind == "program" ||
      config.shared.synchrony.contacts())
    return {};
  return UnreadKeys(config).lines();
}

Config warn_of_unread_keys(Config config) {
  for (std::string& line : unread_keys(config)) {
    warn_once(line);
    config.warnings.push_back(std::move(line));
  }
  return config;
}

}  // namespace starling::config
