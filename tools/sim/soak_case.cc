#include "tools/sim/soak_case.h"

#include "consensus/optimizers/optimizer.h"
#include "consensus/robust/aggregator.h"
#include "node/runtime/process/node_options.h"

namespace starling::tools {
namespace {

Config config_of(const SoakCase& c, NodeId nodes) {
  ConfigSources sources;
  if (c.programs) sources.program = "program";
  sources.set = c.problem;
  sources.set.insert(sources.set.end(), c.settings.begin(), c.settings.end());
  sources.set.push_back("shared.topology.nodes=" + std::to_string(nodes));
  return load_config(sources);
}

std::string joined_faults(const SoakCase& c) {
  std::string list;
  for (const std::string& fault : c.faults) list += (list.empty() ? "" : "; ") + fault;
  return list;
}

class CaseDraw {
 public:
  explicit CaseDraw(std::uint64_t seed) : stream_(seed, Purpose::simulation, 0, UINT32_MAX) {
    case_.seed = seed;
  }

  SoakCase draw(const SoakData& data) {
    case_.preset =
        one_of({"cuts", "crashes", "crashes", "outages", "switches", "mixed", "mixed", "lies",
                "swizzles", "broken", "firewalls", "distant", "growth", "disks", "books"});
    if (case_.seed % kSeedsPerCalmRun == 1) case_.preset = "delays";
    if (case_.seed % kSeedsPerLongRun == 0)
      case_.preset = kLongPresets[case_.seed / kSeedsPerLongRun % std::size(kLongPresets)];
    if (case_.seed % kSeedsPerRewiring == 0) case_.preset = "rewires";
    case_.nodes = static_cast<NodeId>(3 + stream_.below(SoakData::kSites - 2));
    // A member that lies can falsify any mean, and a real program grows with its whole state.
    case_.programs = case_.seed % kSeedsPerProgram == 0 && case_.preset != "lies" && !is_slow() &&
                     !case_.changes_book();
    if (case_.programs) {
      draw_way_of_programs();
    } else if (is_wide()) {
      draw_wide_fit(data);
    } else {
      draw_problem(data);
      draw_method();
      draw_objective();
      draw_steps();
      draw_mixing();
    }
    if (!case_.programs) add_held_out_rows(data);
    draw_membership();
    draw_links();
    return case_;
  }

 private:
  using Values = std::vector<std::string>;
  static constexpr std::uint64_t kSeedsPerProgram = 4, kSeedsPerLongRun = 7, kSeedsPerCalmRun = 50;
  static constexpr std::uint64_t kSeedsPerRewiring = 13, kSlowSteps = 6;
  static constexpr std::uint64_t kSeedsPerWideFit = 29, kSeedsPerStride = 17;
  static constexpr std::uint64_t kSeedsPerChoice = 3, kSeedsPerTest = 5;
  // These take minutes of virtual time, and take turns.
  static constexpr const char* kLongPresets[] = {"slow",  "latecomers", "backups",
                                                 "flaps", "hangs",      "fetches"};

  template <class Entries>
  static Values names(const Entries& entries) {
    Values all;
    all.reserve(entries.size());
    for (const auto& entry : entries) all.emplace_back(entry.name);
    return all;
  }

  bool is_slow() const { return case_.preset == "slow"; }
  bool is_wide() const { return case_.seed % kSeedsPerWideFit == 0 && !is_slow(); }
  bool has_test_rows() const { return case_.seed % kSeedsPerTest == 0 && !is_slow(); }
  bool has_story() const { return find_fault_recipe(case_.preset)->story != Story::none; }

  std::string one_of(const Values& values) { return values[stream_.below(values.size())]; }

  // Returns whether it has added the key.
  bool maybe(double probability, const std::string& key, const Values& values) {
    return stream_.uniform() < probability && add({key + "=" + one_of(values)});
  }

  // Adds all of them or none.
  bool add(const Values& settings) {
    case_.settings.insert(case_.settings.end(), settings.begin(), settings.end());
    if (case_.valid()) return true;
    case_.settings.resize(case_.settings.size() - settings.size());
    return false;
  }

  void draw_privacy() {
    Values needed{"shared.privacy.noise=0.5", "shared.algorithm.batch=8",
                  "shared.algorithm.step_size=0.05"};
    if (!add(needed)) {
      needed.emplace_back("shared.objective.classes=-1,1");
      add(needed);
    }
    maybe(0.5, "shared.privacy.clip", {"2"});
  }

  void draw_problem(const SoakData& data) {
    const double choice = stream_.uniform();
    if (choice < 0.35)
      case_.problem = {"shared.objective.kind=reference_quadratic", "shared.objective.kappa=3",
                       "shared.objective.dimension=20"};
    else
      case_.problem = {
          choice < 0.6    ? "shared.objective.data=" + data.table()
          : choice < 0.75 ? "shared.objective.data=" + data.large_table()
          : choice < 0.8  ? "shared.objective.data=" + data.parts()
                          : "local.data=" + data.sites(),
          "shared.objective.kind=" + one_of({"logistic", "logistic", "least_squares", "softmax"}),
          "shared.objective.features=13", "shared.objective.l2=0.5",
          "shared.objective.intercept=" + one_of({"false", "false", "true"})};
    const std::uint64_t steps = 20 + stream_.below(60);
    case_.problem.push_back("shared.stop.steps=" + std::to_string(is_slow()     ? kSlowSteps
                                                                  : has_story() ? 2 * steps
                                                                                : steps));
  }

  void draw_wide_fit(const SoakData& data) {
    case_.problem = {"shared.objective.data=" + data.wide_table(),
                     "shared.objective.kind=" + one_of({"logistic", "least_squares", "softmax"}),
                     "shared.objective.features=" + std::to_string(SoakData::kWideColumns),
                     "shared.objective.l2=0.05", "shared.stop.steps=40"};
    draw_graph();
    maybe(0.6, "shared.algorithm.kind", {"gossip"});
    maybe(0.3, "shared.objective.intercept", {"false"});
    draw_objective();
  }

  void draw_graph() {
    maybe(0.9, "shared.topology.kind",
          {"path", "star", "complete", "exponential", "tree", "grid", "barbell", "base_graph",
           "one_peer_exponential", "directed_exponential"});
  }

  void draw_way_of_programs() {
    draw_graph();
    maybe(0.5, "shared.synchrony.mode", {"pairwise", "pairwise", "pairwise", "auto", "async"});
    maybe(0.2, "shared.synchrony.bound", {"2"});
    maybe(0.5, "shared.mixing.steps", {"1", "1", "3"});
    maybe(0.2, "shared.mixing.acceleration", {"relay", "none"});
  }

  // These settings exclude many others, so they come first.
  void draw_method() {
    draw_graph();
    if (case_.seed % kSeedsPerStride == 0) add({"shared.algorithm.local_steps=auto"});
    if (stream_.uniform() < 0.15) draw_privacy();
    if (maybe(0.3, "shared.synchrony.mode",
              {"ssp", "ssp", "ssp", "async", "async", "auto", "pairwise"})) {
      maybe(0.2, "shared.synchrony.patience", {"1", "3"});
      maybe(0.2, "shared.synchrony.bound", {"2"});
      maybe(0.2, "shared.synchrony.correction", {"none", "secant"});
      maybe(0.2, "shared.synchrony.trigger", {"0.5"});
    }
    if (maybe(0.1, "shared.mixing.aggregator", names(all_aggregators())))
      maybe(0.3, "shared.mixing.radius", {"1"});
    if (maybe(0.15, "shared.compression.codec", names(all_codecs()))) {
      maybe(0.3, "shared.compression.bits", {"4"});
      maybe(0.3, "shared.compression.keep", {"0.5"});
    }
    maybe(0.9, "shared.algorithm.kind", names(all_algorithms()));
    maybe(0.1, "shared.algorithm.kind", {"newton", "lbfgs"});
    maybe(0.1, "shared.algorithm.kind", {"gossip"});
  }

  void draw_objective() {
    maybe(0.2, "shared.seed", {"2", "3"});
    maybe(0.3, "shared.precision", {"float32"});
    maybe(0.15, "shared.objective.scale", {"standardize", "unit_rows"});
    maybe(0.15, "shared.objective.partition", {"contiguous", "sorted", "sizes:powerlaw"});
    maybe(0.1, "shared.objective.weighting", {"nodes"});
    maybe(0.1, "shared.objective.l1", {"0.01"});
    maybe(0.1, "shared.objective.lower", {"-0.05"});
    maybe(0.1, "shared.objective.upper", {"0.05"});
  }

  void add_held_out_rows(const SoakData& data) {
    if (case_.seed % kSeedsPerChoice == 0 && !is_slow())
      add({"shared.objective.l2=0.5,2", "shared.objective.folds=2"});
    if (has_test_rows()) add({"local.test_data=" + data.sites()});
  }

  void draw_steps() {
    maybe(0.3, "shared.algorithm.batch", {"8"});
    maybe(0.3, "shared.algorithm.local_steps", {"3"});
    maybe(0.1, "shared.algorithm.pull", {"0.1"});
    maybe(0.2, "shared.algorithm.participation", {"0.7"});
    maybe(0.2, "shared.optimizer.kind", names(all_optimizers()));
    maybe(0.1, "shared.optimizer.clip_norm", {"1"});
    maybe(0.3, "shared.outer.kind", {"nesterov", "adam"});
    maybe(0.1, "shared.step_schedule.kind", names(step_schedules()));
    maybe(0.1, "shared.step_schedule.warm_up", {"5"});
    if (!maybe(0.6, "shared.stop.gradient_norm", {"1e-2", "1e-3"}))
      maybe(0.2, "shared.stop.relative_error", {"1e-3"});
    maybe(0.2, "shared.stop.check_every", {"1", "7"});
  }

  void draw_mixing() {
    maybe(0.25, "shared.mixing.acceleration", {"relay", "relay", "none"});
    maybe(0.6, "shared.mixing.steps", {"1", "2", "3"});
    maybe(0.15, "shared.topology.weights", {"lazy_metropolis", "data_weighted", "fmmc"});
    maybe(0.1, "shared.topology.spectrum", {"gossip"});
    maybe(0.2, "shared.synchrony.balance", {"speed"});
  }

  void draw_membership() {
    maybe(0.5, "shared.membership.on_death", {"adopt", "drop", "wait"});
    maybe(0.15, "shared.membership.min_nodes", {"1", "2", std::to_string(case_.nodes - 1)});
    maybe(has_story() ? 1 : 0.5, "shared.membership.checkpoint_every", {"3", "10"});
    maybe(0.1, "shared.membership.resume", {"exact"});
    maybe(0.5, "local.hold_limit", {has_story() ? "90" : "30"});  // longer than any absence
    maybe(is_slow() ? 0 : 0.1, "local.stall_limit", {"0", "60"});
  }

  void draw_links() {
    maybe(0.3, "shared.chunk", {is_wide() || has_test_rows() ? "16384" : "64"});
    maybe(0.5, "local.link_window", {"64", "256"});
    maybe(0.3, "local.grace", {"1.5", "2"});
    maybe(0.1, "local.grace_max", {"10"});
    // Without the encryption of a real link, only the checksum notices a wrong bit in the payload.
    if (find_fault_recipe(case_.preset)->most[static_cast<std::size_t>(Fault::Kind::flip)] == 0)
      maybe(0.2, "shared.checksum", {"header"});
  }

  RandomStream stream_;
  SoakCase case_;
};

}  // namespace

bool SoakCase::valid() const try {
  const NodeId fewest = changes_book() ? nodes - most_newcomers(nodes) : nodes;
  for (NodeId size = fewest; size <= nodes; ++size) {
    const Config config = config_of(*this, size);
    const auto cluster = programs ? cluster_of_programs(config) : make_cluster(config);
    participant_options(cluster->config, cluster->experiment, 0);
    // The known optimum has the rows of a removed node.
    if (removes_node() && config.shared.stop.relative_error > 0) return false;
  }
  return true;
} catch (const std::runtime_error&) {
  return false;
}

JudgedSeed SoakCase::run(const volatile std::sig_atomic_t* signal) const try {
  SeedsOptions options;
  options.configure = [this](NodeId size) { return config_of(*this, size); };
  options.nodes = {nodes, nodes};
  options.recipe = find_fault_recipe(preset);
  if (!faults.empty()) options.faults = joined_faults(*this);
  options.first = options.last = seed;
  options.varies_timings = varies_timings();
  options.signal = signal;
  return judge_seed(options);
} catch (const std::exception& error) {
  return {{}, {{}, {std::string("error: ") + error.what()}}};
}

std::string SoakCase::command() const {
  std::string text = "starling-sim --executor network --seeds " + std::to_string(seed) +
                     " --nodes " + std::to_string(nodes) + " --faults '" +
                     (faults.empty() ? preset : joined_faults(*this)) + "'";
  if (varies_timings()) text += " --vary-timings";
  if (programs) text += " --programs";
  for (const auto* list : {&problem, &settings})
    for (const std::string& setting : *list) {
      const bool plain = setting.find_first_of(" {") == std::string::npos;
      text += " --set " + (plain ? setting : "'" + setting + "'");
    }
  return text;
}

SoakCase draw_case(std::uint64_t seed, const SoakData& data) { return CaseDraw(seed).draw(data); }

}  // namespace starling::tools
