#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "consensus/mixing/codec.h"
#include "consensus/objectives/privacy.h"
#include "consensus/program/step_schedule.h"
#include "topology/graph.h"

namespace starling::program {

// The settings of [shared]: all nodes of a run must use the same values.
//
// Each section lists its configuration keys below its members. To add a key, add a member and a
// line to this list. The initializer of the member is the default. The module node/data/experiment
// derives the rest from the lists: the parser, the environment variables, --print-config, the
// comparison between nodes, `starling help keys` and the table in docs/reference/configuration.md.
//
//   key("steps", steps, "budget in steps")  the type of the member decides what is accepted;
//                                           numbers are at least 0
//     .from(1)  .from(1, 10)  .above(0)     other limits of a number
//     .one_of("none {algorithms}")          a list of names; {algorithms} is a registry
//     .file()                               a path; relative paths start at the file's folder
//     .literal()                            a text that may be written as a number, true or false
//     .list()                               such texts with commas between them, or a TOML list
//     .or_auto()                            "auto" is accepted and keeps the initializer
//     .auto_sets(flag)                      the same, but "auto" is not the default
//     .or_several(text)                     a list of numbers or "auto" goes to that member instead
//     .optional()                           no value unless given; keeps the initializer
//     .own()                                only some objectives have this key

// The settings cannot be run. The message gives key, value and reason.
class SettingsError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

enum class Precision { float32, float64 };

// Bounds for each x_k of a program's function. They may be infinite.
struct Box {
  std::vector<double> lower, upper;
};

struct ObjectiveSettings {
  std::string kind = "logistic";
  std::string library, options;
  std::string data, labels;
  std::string label, columns, classes, ignore, header = "auto", missing = "refuse";
  std::string names, missing_codes, categorical, reference, event, offset, exposure, weights;
  std::string time, entry, strata, trials, cluster, accept, errors = "auto";
  bool site_effects = false, validate = false;
  std::string scale = "none", weighting = "samples", partition = "iid";
  std::uint64_t features = 0;  // 0: as in the data
  double l2 = 0;
  bool intercept = true;
  double l1 = 0;
  // Lists or "auto", from which the run chooses. Until then, l1 and l2 only tell which is positive.
  std::string l1_path, l2_path;
  std::uint32_t folds = 5;
  bool penalizes_sum =
      false;  // no key: a fold has the penalty of all rows, on its own sum of losses
  std::string class_weights;
  std::optional<double> lower, upper;
  std::shared_ptr<const Box> box;  // no key; instead of lower and upper
  std::string start;
  std::string config;  // every key of [shared.objective] as a JSON object, for the objective itself

  // Whether the problem has terms without a gradient.
  bool nonsmooth() const { return l1 > 0 || lower || upper || box; }
  bool chooses_penalty() const { return !l1_path.empty() || !l2_path.empty(); }
  // Whether a program has asked for the minimum of its function.
  bool is_function() const { return kind.ends_with("function"); }
  bool sandwich() const { return errors == "robust" || !cluster.empty(); }

  template <class Keys>
  void list_keys(Keys& key) {
    key("kind", kind, "the function to minimize").one_of("{objectives} plugin");
    key("library", library, "shared library of a plugin objective").own().optional().file();
    key("options", options, "passed to the plugin verbatim").own().optional();
    key("data", data, "samples: a file, or a folder or pattern of parts").file();
    key("labels", labels, "labels of an IDX or NPY file; label=COLUMN of a CSV file").file();
    key("label", label, "label column of a CSV file: its name, or its number from 1; default: last")
        .literal();
    key("columns", columns, "columns to use, in this order: names separated by commas").list();
    key("ignore", ignore, "columns to leave out: names or numbers, separated by commas").list();
    key("classes", classes, "all classes, separated by commas; default: those in the data").list();
    key("event", event, "logistic, cox: the label that is the event, or a threshold such as > 0")
        .own()
        .literal();
    key("names", names, "names of all columns of a table without a header").list();
    key("categorical", categorical, "columns whose values are levels, even if they are numbers")
        .list();
    key("reference", reference,
        "reference levels, as COLUMN=LEVEL; default: the first in sorted order")
        .list();
    key("site_effects", site_effects, "with local.data: add the category site; see local.site")
        .optional();
    key("offset", offset, "column that is added to the score of each row").own().literal();
    key("exposure", exposure, "poisson: column whose logarithm is the offset").own().literal();
    key("weights", weights,
        "column with the weight of each row; without a table, the ending of a file with them")
        .own()
        .literal();
    key("class_weights", class_weights,
        "weights of the classes, as CLASS=WEIGHT; balanced: all classes count the same")
        .own()
        .optional()
        .list();
    key("trials", trials, "logistic: column with the trials, of which the label counts successes")
        .own()
        .optional()
        .literal();
    key("time", time, "cox: column with the time of the event, or of the end of observation")
        .own()
        .optional()
        .literal();
    key("entry", entry, "cox: column with the time after which a row is at risk")
        .own()
        .optional()
        .literal();
    key("strata", strata, "cox: columns whose values have their own baseline hazard, as sites do")
        .own()
        .optional()
        .list();
    key("errors", errors,
        "standard errors; auto: robust with a cluster, overdispersion or survey weights, else "
        "those of the model")
        .one_of("model robust quasi")
        .or_auto()
        .own()
        .optional();
    key("cluster", cluster, "column whose rows of equal value may depend on each other")
        .own()
        .optional()
        .literal();
    key("validate", validate, "fit again without each site, and measure the model on its rows")
        .own()
        .optional();
    key("features", features, "number of columns of a LIBSVM file; default: its largest index")
        .from(1)
        .optional();
    key("header", header, "whether the first line of a CSV file has names")
        .one_of("true false")
        .literal()
        .or_auto();
    key("missing", missing,
        "missing values: refuse the file, drop these rows, or use the mean of the column")
        .one_of("refuse drop mean");
    key("missing_codes", missing_codes, "more values that mean missing: CODE, or COLUMN=CODE")
        .list();
    key("accept", accept, "doubts about the data that do not apply, as a refusal names them")
        .list();
    key("scale", scale,
        "scaling of the whole data set, before it is divided; mlp has the default auto")
        .one_of("none standardize unit_rows max:V auto");
    key("weighting", weighting,
        "samples: every sample counts the same; nodes: every node counts the same")
        .one_of("samples nodes");
    key("partition", partition, "how the rows are divided among the nodes")
        .one_of("iid contiguous sorted dirichlet:A groups:FILE sizes:powerlaw");
    key("l2", l2, "L2 regularization: adds l2/2 times the squared norm of the coefficients")
        .or_several(l2_path)
        .own()
        .optional();
    key("intercept", intercept, "linear models: add a constant term, which is not regularized")
        .own();
    constexpr double kFarthest = 1e9;
    key("l1", l1, "adds this multiple of the sum of |x_k|, so that many x_k become 0")
        .or_several(l1_path);
    key("folds", folds,
        "of the cross-validation that chooses among several l1 or l2; 1: local.test_data chooses; "
        "default: 5")
        .from(1, 100)
        .optional();
    key("lower", lower, "least value of each x_k").from(-kFarthest, kFarthest);
    key("upper", upper, "largest value of each x_k").from(-kFarthest, kFarthest);
    key("start", start, "model file to start from (model.safetensors)").file();
  }
};

struct TopologySettings {
  std::string kind = "ring";  // empty when `file` is set
  std::string file;
  std::string file_text;    // its content, if that came with a switch; empty: read the file
  std::uint32_t nodes = 0;  // 0: not given; load_config() then takes the number from the graph
  std::uint64_t degree = 0, rows = 0, columns = 0;  // 0: not given
  double probability = -1, radius = -1;             // below 0: not given
  std::string graphs;
  std::uint64_t seed = 1;
  std::uint64_t from_step = 0;
  std::string weights = "auto", spectrum = "edges";
  // With weights = "file": the edges of the file, ascending, and their weights.
  std::vector<Edge> weighted_edges;
  std::vector<double> edge_weights;

  template <class Keys>
  void list_keys(Keys& key) {
    constexpr double kMost = 1e6;
    key("kind", kind, "graph, directed graph or schedule; `starling graph list` explains them")
        .one_of("{graphs} {directed_graphs} {schedules}");
    key("file", file, "graph file or schedule file, instead of kind").file();
    key("nodes", nodes, "number of nodes").from(1, kMost).optional();
    key("degree", degree, "parameter of some graph kinds").from(1, kMost).optional();
    key("rows", rows, "parameter of some graph kinds").from(1, kMost).optional();
    key("columns", columns, "parameter of some graph kinds").from(1, kMost).optional();
    key("probability", probability, "parameter of some graph kinds").from(0, 1).optional();
    key("radius", radius, "parameter of some graph kinds").above(0, 2).optional();
    key("graphs", graphs, "static graphs or files of a schedule, such as ring,torus");
    key("seed", seed, "seed of random graphs");
    key("from_step", from_step, "only in a switch file: earliest step of the switch");
    key("weights", weights, "rule for the mixing weights; file: third column of the graph file")
        .one_of("{weights} file {directed_weights}");
    key("spectrum", spectrum,
        "edges: computed from the whole graph; gossip: estimated by the nodes together")
        .one_of("edges gossip");
  }
};

struct MixingSettings {
  std::string acceleration = "auto";
  int steps = 0;                             // K; 0: auto
  std::optional<double> lambda_2, lambda_n;  // no value: auto
  std::string on_mismatch = "safe";
  std::string aggregator = "none";
  std::uint32_t max_byzantine_neighbors = 1;
  double radius = 0;  // 0: auto

  bool robust() const { return aggregator != "none"; }

  template <class Keys>
  void list_keys(Keys& key) {
    constexpr double kBelowOne = 1 - 1e-9;
    key("acceleration", acceleration,
        "none: plain gossip; relay: the exact mean along a spanning tree; auto: chebyshev where "
        "the graph allows it")
        .one_of("none chebyshev relay")
        .or_auto();
    key("steps", steps, "gossip steps K of one mix; auto: the fewest with a contraction <= 0.05")
        .from(1, 65535)
        .or_auto();
    key("lambda_2", lambda_2,
        "upper end of the interval for chebyshev; auto: from the spectrum of W")
        .from(-1, kBelowOne)
        .or_auto();
    key("lambda_n", lambda_n, "lower end of the same interval").from(-1, kBelowOne).or_auto();
    key("on_mismatch", on_mismatch,
        "when mixing is slower than predicted: safe continues with a safe interval, stop ends "
        "the run")
        .one_of("safe stop");
    key("aggregator", aggregator, "robust rule against Byzantine neighbors, instead of W")
        .one_of("none {aggregators}");
    key("max_byzantine_neighbors", max_byzantine_neighbors,
        "how many neighbors of each node may be Byzantine")
        .from(0, 1e6);
    key("radius", radius, "clipping radius of centered_clipping; auto: from the distances")
        .above(0)
        .or_auto();
  }
};

struct AlgorithmSettings {
  std::string kind = "auto";  // load_config() replaces it by an algorithm
  std::string why;            // no key: the reason for an automatic choice
  bool by_size = false;       // no key: auto has chosen lbfgs, or newton if the data favor it
  double step_size = 0;       // 0: auto
  int local_steps = 1;
  bool adapts_local_steps = false;  // that key is "auto"
  std::uint64_t batch = 0;
  double pull = 0, participation = 1;

  bool has_local_steps() const { return local_steps > 1 || adapts_local_steps; }

  template <class Keys>
  void list_keys(Keys& key) {
    key("kind", kind,
        "the algorithm; auto: chosen from objective, local work and graph; gossip: the same, but "
        "never exact sums")
        .one_of("{algorithms} gossip")
        .or_auto();
    key("step_size", step_size,
        "step size; auto: the rule of the algorithm, from the constants of objective and graph")
        .above(0)
        .or_auto();
    key("local_steps", local_steps,
        "gradient steps between two mixes; auto: as many as keep mixing cheap and the models close")
        .from(1, 1e6)
        .auto_sets(adapts_local_steps);
    key("batch", batch, "rows in a mini-batch of each node; 0: all rows").from(0, 1e12);
    key("pull", pull,
        "adds this multiple of the distance to the latest mix to each gradient, against drift "
        "(FedProx)");
    key("participation", participation, "for dgd_atc: probability that a node works in a step")
        .above(0, 1);
  }
};

// What a node makes of its gradients (consensus/optimizers).
struct OptimizerSettings {
  std::string kind = "sgd";
  double momentum = 0.9, beta_1 = 0.9, beta_2 = 0.999, epsilon = 1e-8;
  double weight_decay = 0, clip_norm = 0, clip_value = 0;
  int history = 10;

  bool clips() const { return clip_norm > 0 || clip_value > 0; }

  template <class Keys>
  void list_keys(Keys& key) {
    constexpr double kBelowOne = 1 - 1e-9;
    key("kind", kind, "how a gradient changes x").one_of("{optimizers}");
    key("momentum", momentum,
        "for momentum and nesterov, and for the algorithms quasi_global and gt_hsgd")
        .from(0, kBelowOne);
    key("beta_1", beta_1, "decay of the mean gradient, for adam, adamw and amsgrad")
        .from(0, kBelowOne);
    key("beta_2", beta_2, "decay of the mean squared gradient, for the same and rmsprop")
        .from(0, kBelowOne);
    key("epsilon", epsilon, "added to the square root in a denominator").above(0);
    key("weight_decay", weight_decay,
        "adds this multiple of x to the gradient; adamw shrinks x instead");
    key("clip_norm", clip_norm, "largest norm of a gradient; 0: no limit");
    key("clip_value", clip_value, "largest absolute entry of a gradient; 0: no limit");
    key("history", history, "for lbfgs: number of past changes that it keeps").from(1, 1000);
  }
};

// An optimizer around local steps and mix: their change of x is its negative gradient.
struct OuterSettings {
  std::string kind = "none";
  double step_size = 0, momentum = 0.9;  // 0: auto

  template <class Keys>
  void list_keys(Keys& key) {
    key("kind", kind, "for dgd_atc: optimizer of whole steps; nesterov is DiLoCo, adam is FedAdam")
        .one_of("none sgd momentum nesterov adam adagrad");
    key("step_size", step_size, "auto: 0.7, and 0.01 for adam and adagrad").above(0).or_auto();
    key("momentum", momentum, "for momentum, nesterov and adam").from(0, 0.9999);
  }
};

inline constexpr std::uint64_t kMostFitSteps = 50'000;

struct StopSettings {
  std::uint64_t steps = 1000;  // with gradient_norm > 0, load_config() makes "auto" 50000
  double gradient_norm = 0, relative_error = 0, seconds = 0;
  std::uint64_t check_every = 0;  // 0: auto

  bool to_optimum = false;         // no key: there is no budget, so a convex fit must get there
  bool uses_whole_budget = false;  // no key: gossip_lbfgs rests at the optimum until its end
  bool names_target() const { return gradient_norm > 0 || relative_error > 0; }
  bool has_target() const { return names_target() || to_optimum; }
  // Whether the nodes measure the gradient bound and the consensus error.
  bool monitors() const { return gradient_norm > 0 || check_every > 0; }

  template <class Keys>
  void list_keys(Keys& key) {
    key("steps", steps,
        "budget in steps; auto: a convex fit goes on to its optimum; else 1000, or 50000 with a "
        "target gradient_norm")
        .or_auto();
    key("gradient_norm", gradient_norm,
        "target: certified bound on the norm of the global gradient; 0: off");
    key("relative_error", relative_error, "target: relative distance to a known optimum; 0: off");
    key("seconds", seconds, "budget in seconds; 0: off");
    key("check_every", check_every,
        "steps between two measurements of gradient bound and consensus error; auto: few, and none "
        "without gradient_norm")
        .from(1)
        .or_auto();
  }
};

struct MembershipSettings {
  std::uint32_t min_nodes = 0;
  std::string on_death = "auto", resume = "warm";
  std::uint64_t checkpoint_every = 0;

  // load_config() replaces "auto" by "adopt" or "drop" where one of them is right. If it stays, a
  // result needs the rows of all nodes.
  bool needs_all_rows() const { return on_death == "auto"; }

  template <class Keys>
  void list_keys(Keys& key) {
    key("min_nodes", min_nodes,
        "fewest nodes that may start and run; 0: all to start, more than half to continue")
        .from(0, 1e6);
    key("on_death", on_death,
        "when a node is lost: drop its rows, adopt them, or wait for it; auto: adopt them if all "
        "nodes can read them, else train on, and wait before the end")
        .one_of("drop adopt wait")
        .or_auto();
    key("resume", resume,
        "when all nodes restart: exact requires a common checkpoint; warm also accepts the "
        "newest model of each node")
        .one_of("warm exact");
    key("checkpoint_every", checkpoint_every,
        "steps between two checkpoints; 0: every 30 s, but none for programs and open jobs");
  }
};

// For tests only: Byzantine nodes (consensus/robust/attack.h). These keys are shared, so no node
// can be configured to attack unnoticed.
struct AttackSettings {
  std::string kind = "none";
  std::vector<std::uint32_t> nodes;  // ascending

  bool by(std::uint32_t node) const {
    return kind != "none" && std::binary_search(nodes.begin(), nodes.end(), node);
  }

  template <class Keys>
  void list_keys(Keys& key) {
    key("kind", kind, "for tests only: what Byzantine nodes send").one_of("none {attacks}");
    key("nodes", nodes, "for tests only: ids of the Byzantine nodes");
  }
};

// Which results a node waits for. bsp waits for all of them.
struct SynchronySettings {
  std::string mode = "bsp";
  double patience = 1.2;
  std::uint64_t bound = 20;
  std::string correction = "auto";
  double trigger = 0;
  std::string balance = "none";

  bool late_gradients() const { return (mode == "ssp" || parcels()) && bound > 0; }
  bool parcels() const { return mode == "async"; }
  bool pairwise() const { return mode == "pairwise"; }
  bool contacts() const { return mode == "contacts"; }
  bool balances_rows() const { return balance == "speed"; }

  template <class Keys>
  void list_keys(Keys& key) {
    key("mode", mode,
        "bsp: wait for all gradients and neighbors; ssp: not for late gradients; async: nor for "
        "late neighbors; auto: ssp with patience 2 where the algorithm allows it, else bsp; "
        "pairwise: a program or dgd_atc averages with one neighbor at a time, and waits for "
        "nobody; "
        "contacts: for nodes that meet only now and then")
        .one_of("bsp ssp async pairwise contacts auto");
    key("patience", patience,
        "longest wait for a gradient, as a multiple of the time in which half of the nodes finish "
        "one")
        .from(1);
    key("bound", bound,
        "largest age of a gradient in steps, or most pairwise mixes without a transfer; then the "
        "node waits for a new one");
    key("correction", correction,
        "how a late gradient is corrected; auto: secant, and none for mini-batches")
        .one_of("secant none")
        .or_auto();
    key("trigger", trigger,
        "for async: send nothing to a neighbor within this multiple of the last step; 0: off");
    key("balance", balance,
        "speed: slow nodes give rows to fast ones; needs data that all nodes can read")
        .one_of("none speed");
  }
};

struct Settings {
  std::string name = "starling";
  std::uint64_t seed = 1;
  Precision precision = Precision::float64;
  std::uint64_t chunk = 256 * 1024;
  std::string checksum = "payload";  // with public keys, load_config() makes "auto" "header"
  std::string security = "auto";
  ObjectiveSettings objective;
  TopologySettings topology;
  MixingSettings mixing;
  CompressionSettings compression;
  AlgorithmSettings algorithm;
  OptimizerSettings optimizer;
  OuterSettings outer;
  PrivacySettings privacy;
  StepScheduleSettings step_schedule;
  StopSettings stop;
  SynchronySettings synchrony;
  MembershipSettings membership;
  AttackSettings attack;

  template <class Keys>
  void list_keys(Keys& key) {
    key("name", name, "name of the run and of its run folder");
    key("seed", seed, "seed of all random numbers except those of graphs");
    key("precision", precision, "number type of the parameters and of gossip")
        .one_of("float32 float64");
    key("chunk", chunk,
        "bytes in one piece of a long vector, a multiple of 64; vectors up to twice this size "
        "stay whole")
        .from(64, 1 << 26);
    key("checksum", checksum,
        "what the checksum of a frame covers; auto: header with public keys, else payload")
        .one_of("payload header")
        .or_auto();
    key("security", security,
        "auto: addresses outside this machine need public keys; none: no encryption")
        .one_of("none")
        .or_auto();
    key.section("objective", objective);
    key.section("topology", topology);
    key.section("mixing", mixing);
    key.section("compression", compression);
    key.section("algorithm", algorithm);
    key.section("optimizer", optimizer);
    key.section("outer", outer);
    key.section("privacy", privacy);
    key.section("step_schedule", step_schedule);
    key.section("stop", stop);
    key.section("synchrony", synchrony);
    key.section("membership", membership);
    key.section("attack", attack);
  }
};

}  // namespace starling::program
