#include <gtest/gtest.h>

#include <Eigen/Dense>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "consensus/algorithms/registry.h"
#include "consensus/execution/events.h"
#include "node/cli/error.h"
#include "node/files/safetensors.h"
#include "tools/sim/seeds.h"
#include "tools/sim/simulate.h"

namespace starling::tests::simulation_test {
namespace {

namespace fs = std::filesystem;

// Gives each test its own folder and deletes it.
class RunFolders : public ::testing::Test {
 protected:
  RunFolders() {
    std::string name = (fs::temp_directory_path() / "starling-simulation-XXXXXX").string();
    path_ = mkdtemp(name.data());
  }
  ~RunFolders() override { fs::remove_all(path_); }
  std::string run(const Config& config, Json* summary = nullptr) {
    SimulateOptions options;
    options.out = (path_ / "run").string();
    const Json made = simulate(config, options);
    if (summary) *summary = made;
    return *options.out;
  }
  fs::path path_;
};

Config config_of(const std::string& toml, const std::vector<std::string>& set = {}) {
  ConfigSources sources;
  sources.text = toml;
  sources.set = set;
  return load_config(sources);
}

const char* kLogistic = R"(
[shared]
name = "test"
[shared.objective]
kind = "reference_logistic"
[shared.topology]
kind = "star"
nodes = 6
[shared.algorithm]
kind = "dgd_atc"
[shared.stop]
steps = 30
)";

Json read_json(const fs::path& path) {
  std::ifstream file(path);
  return Json::parse(file);
}

// Computes the figures again from the files, with the formulas in tools/sim/simulate.h.
TEST_F(RunFolders, SummaryContainsTheExactFiguresOfTheModels) {
  for (const char* precision : {"float64", "float32"}) {
    const Config config = config_of(kLogistic, {std::string("shared.precision=") + precision});
    const fs::path folder = run(config);
    const Json summary = read_json(folder / "summary.json");
    Config exact = config;
    exact.shared.precision = Precision::float64;
    const Experiment experiment = make_experiment(exact);
    std::vector<std::unique_ptr<LocalObjective>> objectives;
    std::vector<Eigen::VectorXd> x;
    for (std::uint32_t i = 0; i < 6; ++i) {
      objectives.push_back(make_objective(exact, experiment, i));
      const auto values =
          read_safetensors((folder / ("node-" + std::to_string(i)) / "model.safetensors").string())
              .tensor("x")
              .values();
      x.push_back(Eigen::Map<const Eigen::VectorXd>(values.data(),
                                                    static_cast<Eigen::Index>(values.size())));
    }
    const auto f = [&](const Eigen::VectorXd& at, Eigen::VectorXd* gradient) {
      double value = 0;
      Eigen::VectorXd part(at.size());
      if (gradient) gradient->setZero(at.size());
      for (auto& objective : objectives) {
        value += objective->objective->gradient<double>(at.data(), part.data()) / 6;
        if (gradient) *gradient += part / 6;
      }
      return value;
    };
    Eigen::VectorXd mean = Eigen::VectorXd::Zero(x[0].size()), gradient;
    for (const auto& xi : x) mean += xi / 6;
    double worst = 0, spread = 0;
    for (const auto& xi : x) {
      worst = std::max(worst, f(xi, nullptr));
      spread += (xi - mean).squaredNorm() / 6;
    }
    EXPECT_NEAR(summary["objective"], f(mean, &gradient), 1e-14);
    EXPECT_NEAR(summary["gradient_norm"], gradient.norm(), 1e-14);
    EXPECT_NEAR(summary["objective_worst"], worst, 1e-14);
    EXPECT_NEAR(summary["consensus_error"], std::sqrt(spread), 1e-14);
    EXPECT_GT(summary["consensus_error"], 1e-4);
    EXPECT_EQ(summary["status"], "stopped");
    EXPECT_EQ(summary["steps"], 30);
    EXPECT_EQ(summary["views"].size(), 1u);
    EXPECT_EQ(summary["views"][0]["members"].size(), 6u);
    EXPECT_EQ(summary["nodes_detail"].size(), 6u);
    EXPECT_GT(summary["contraction"]["measured"], 0);
    EXPECT_LE(summary["contraction"]["measured"].get<double>(),
              summary["contraction"]["predicted"].get<double>() *
                  (precision == std::string("float32") ? 1.01 : 1 + 1e-6));
  }
}

TEST_F(RunFolders, HaveTheSummaryThatTheRunReturned) {
  for (const char* precision : {"float64", "float32"}) {
    Json made;
    const std::string folder =
        run(config_of(kLogistic, {std::string("shared.precision=") + precision}), &made);
    EXPECT_EQ(made, read_json(fs::path(folder) / "summary.json"));
    EXPECT_EQ(summarize_folder(folder), made);
    EXPECT_TRUE(fs::exists(fs::path(folder) / "graph.svg"));
    EXPECT_EQ(made, read_json(fs::path(folder) / "summary.json"));
  }
}

TEST_F(RunFolders, ContainTheDocumentedFilesAndKeys) {
  const fs::path folder = run(config_of(kLogistic));
  for (const char* file : {"summary.json", "config.toml", "topology.edges"})
    EXPECT_TRUE(fs::exists(folder / file)) << file;
  for (int i = 0; i < 6; ++i)
    for (const char* file : {"metrics.jsonl", "model.safetensors", "samples", "summary.json"})
      EXPECT_TRUE(fs::exists(folder / ("node-" + std::to_string(i)) / file)) << i << file;
  const Json node = read_json(folder / "node-2" / "summary.json");
  for (const char* key :
       {"id", "status", "step", "steps", "gossip_steps", "bytes_sent", "control_bytes_sent",
        "wall_seconds", "objective", "gradient_bound", "views", "exit_code"})
    EXPECT_TRUE(node.contains(key)) << key;
}

// In lockstep, no node connects. Without a target, no node measures the consensus error.
TEST_F(RunFolders, HaveNullForFiguresThatWereNotMeasured) {
  Json summary;
  const fs::path folder = run(config_of(kLogistic), &summary);
  EXPECT_TRUE(summary.at("control_bytes_sent").is_null());
  std::ifstream metrics(folder / "node-0" / "metrics.jsonl");
  std::string line;
  ASSERT_TRUE(std::getline(metrics, line));
  EXPECT_TRUE(Json::parse(line).at("objective").is_null()) << line;
  while (std::getline(metrics, line))
    EXPECT_TRUE(Json::parse(line).at("consensus_error").is_null()) << line;
}

TEST_F(RunFolders, WithoutTheModelOfANodeCountAsFailed) {
  const fs::path folder = run(config_of(kLogistic));
  fs::remove_all(folder / "node-3");
  const Json summary = summarize_folder(folder.string());
  EXPECT_EQ(summary["status"], "failed");
  EXPECT_EQ(summary["nodes_detail"][3]["status"], "missing");
  EXPECT_TRUE(summary["objective"].is_number());
  EXPECT_TRUE(summary["contraction"]["measured"].is_null());
  for (int i = 0; i < 6; ++i) fs::remove_all(folder / ("node-" + std::to_string(i)));
  EXPECT_TRUE(summarize_folder(folder.string())["objective"].is_null());
}

TEST_F(RunFolders, WithDamagedFilesGiveAnErrorWithTheName) {
  const fs::path folder = run(config_of(kLogistic));
  const auto expect_named = [&](const std::string& name) {
    try {
      summarize_folder(folder.string());
      FAIL() << "accepted a damaged " << name;
    } catch (const RunError& error) {
      EXPECT_NE(std::string(error.what()).find(name), std::string::npos) << error.what();
    }
  };
  std::ofstream(folder / "node-1" / "summary.json") << "{";
  expect_named("node-1/summary.json");
  fs::remove(folder / "node-1" / "summary.json");
  fs::resize_file(folder / "node-2" / "model.safetensors", 40);
  expect_named("node-2/model.safetensors");
  EXPECT_THROW(summarize_folder((path_ / "nothing").string()), RunError);
}

// Every sample has the same weight, in the run and in the summary.
TEST_F(RunFolders, UnequalShardsAreWeightedBySamples) {
  std::ofstream data(path_ / "data.libsvm");
  for (int row = 0; row < 40; ++row)
    data << (row % 3 ? 1 : -1) << " 1:" << 0.1 * row << " 2:" << (row * 7) % 5 << "\n";
  data.close();
  const std::string toml =
      "[shared.objective]\nkind = \"logistic\"\nl2 = 0.1\ndata = \"" +
      (path_ / "data.libsvm").string() +
      "\"\npartition = \"sizes:powerlaw\"\n[shared.topology]\nkind = \"ring\"\nnodes = 5\n"
      "[shared.algorithm]\nkind = \"gradient_tracking\"\n[shared.stop]\nsteps = "
      "20000\ngradient_norm = 1e-10\n";
  Json summary;
  run(config_of(toml), &summary);
  EXPECT_EQ(summary["status"], "converged");
  EXPECT_LT(summary["gradient_norm"], 1e-10);
  EXPECT_TRUE(summary["accuracy"]["train"].is_number());
  EXPECT_TRUE(summary["accuracy"]["test"].is_null());
  std::uint64_t least = 40, total = 0;
  for (const Json& node : summary["nodes_detail"]) {
    least = std::min(least, node["samples"].get<std::uint64_t>());
    total += node["samples"].get<std::uint64_t>();
  }
  EXPECT_EQ(total, 40u);
  EXPECT_LT(least, 8u);
  // One node with all rows finds the same optimum.
  Json alone;
  run(config_of(toml, {"shared.topology.nodes=1", "shared.topology.kind=path"}), &alone);
  EXPECT_NEAR(alone["objective"].get<double>(), summary["objective"].get<double>(), 1e-12);
}

const char* kQuadratic = R"(
[shared.objective]
kind = "reference_quadratic"
kappa = 5
[shared.topology]
kind = "ring"
nodes = 6
[shared.algorithm]
kind = "gradient_tracking"
[shared.stop]
relative_error = 1e-6
)";

SeedsOptions one_seed(const Config& config, const std::vector<std::string>& slow) {
  SeedsOptions options;
  options.configure = [config](NodeId) { return config; };
  options.nodes = {config.shared.topology.nodes, config.shared.topology.nodes};
  options.recipe = find_fault_recipe("none");
  options.conditions.speeds = "constant";
  options.conditions.slow = slow;
  return options;
}

// The simulator finds the target from outside, so that the test takes no virtual time.
TEST_F(RunFolders, OfASimulatedNetworkAreThoseOfLockstep) {
  for (const char* precision : {"float64", "float32"}) {
    const Config config = config_of(
        kQuadratic, {std::string("shared.precision=") + precision,
                     precision == std::string("float32") ? "shared.stop.relative_error=1e-4"
                                                         : "shared.name=double"});
    Json expected;
    const fs::path lockstep = run(config, &expected);
    const fs::path network = path_ / (std::string("network-") + precision);
    const Json summary = run_seed(one_seed(config, {"3:10"}), network.string());
    EXPECT_FALSE(summary.contains("violations")) << summary["violations"];
    for (const auto& [key, value] : expected.items()) EXPECT_TRUE(summary.contains(key)) << key;
    for (const char* key : {"status", "steps", "gossip_steps", "objective", "consensus_error"})
      EXPECT_EQ(summary[key], expected[key]) << key;
    EXPECT_EQ(read_json(network / "summary.json"), summary);
    for (int i = 0; i < 6; ++i) {
      const fs::path node = "node-" + std::to_string(i);
      EXPECT_EQ(
          read_safetensors((network / node / "model.safetensors").string()).tensor("x").values(),
          read_safetensors((lockstep / node / "model.safetensors").string()).tensor("x").values());
      for (const char* file : {"metrics.jsonl", "samples", "summary.json"})
        EXPECT_TRUE(fs::exists(network / node / file)) << node << file;
    }
    fs::remove_all(lockstep);
  }
}

// Lockstep sends nothing, but it counts the frames of the same run on a network.
TEST(Lockstep, CountsTheBytesAndGradientsOfANetwork) {
  const std::vector<std::vector<std::string>> runs = {
      {"shared.stop.gradient_norm=1e-5"},
      {"shared.precision=float32", "shared.chunk=64", "shared.objective.dimension=100"},
      {"shared.topology.kind=star", "shared.mixing.acceleration=none", "shared.mixing.steps=3"},
      {"shared.topology.kind=base_graph", "shared.algorithm.kind=acc_gt"},
      {"shared.topology.kind=directed_exponential", "shared.algorithm.kind=push_diging"},
      {"shared.mixing.aggregator=coordinate_median", "shared.algorithm.kind=dgd_atc",
       "shared.topology.kind=complete"},
  };
  for (std::vector<std::string> set : runs) {
    set.insert(set.begin(), {"shared.stop.relative_error=0", "shared.stop.steps=60"});
    const Config config = config_of(kQuadratic, set);
    const Json counted = simulate(config, {}), sent = run_seed(one_seed(config, {}), std::nullopt);
    for (const char* key : {"bytes_sent", "monitor_bytes_sent"})
      EXPECT_EQ(counted[key], sent[key]) << set.back();
    EXPECT_GT(counted["bytes_sent"], 60 * 6 * 80) << set.back();
    for (int i = 0; i < 6; ++i)
      for (const char* key : {"bytes_sent", "gradients"})
        EXPECT_EQ(counted["nodes_detail"][i][key], sent["nodes_detail"][i][key]) << set.back() << i;
  }
}

// Every point is the result of a shorter run.
TEST(Lockstep, AddsACurveOfExactFigures) {
  SimulateOptions options;
  options.curve = true;
  for (const char* precision : {"float64", "float32"}) {
    const std::vector<std::string> set = {"shared.stop.relative_error=0", "shared.stop.steps=30",
                                          std::string("shared.precision=") + precision};
    const Json curve = simulate(config_of(kQuadratic, set), options)["curve"];
    EXPECT_EQ(curve["step"].front(), 0);
    EXPECT_EQ(curve["step"].back(), 30);
    EXPECT_EQ(curve["gradients"].back(), 31) << "one at the start";
    for (std::size_t at = 1; at < curve["step"].size(); at += 4) {
      auto shorter = set;
      shorter.push_back("shared.stop.steps=" + curve["step"][at].dump());
      const Json end = simulate(config_of(kQuadratic, shorter), {});
      EXPECT_NEAR(curve["objective"][at], end["objective"],
                  precision == std::string("float32") ? 1e-5 : 1e-13);
      EXPECT_EQ(curve["gossip_steps"][at], end["gossip_steps"]);
      EXPECT_EQ(curve["bytes"][at], end["bytes_sent"]);
    }
  }
  const Json done = simulate(config_of(kQuadratic), options);
  EXPECT_NEAR(done["curve"]["optimum"], done["objective"], 1e-9);
  EXPECT_LT(done["curve"]["optimum"], done["curve"]["objective"][0]);
}

// A step takes one gradient of the slowest node, 10 or 100 ms, and one message, 1 ms.
TEST(VirtualTime, FollowsTheSlowestNodeAndLink) {
  const Config config =
      config_of(kQuadratic, {"shared.mixing.acceleration=none", "shared.mixing.steps=1"});
  const auto seconds_per_step = [&](const std::vector<std::string>& slow) {
    const Json summary = run_seed(one_seed(config, slow), std::nullopt);
    EXPECT_GT(summary["nodes_detail"][3]["gradients"], summary["steps"]);
    return summary["virtual_seconds"].get<double>() / summary["steps"].get<double>();
  };
  EXPECT_NEAR(seconds_per_step({}), 0.011, 0.001);
  EXPECT_NEAR(seconds_per_step({"3:10"}), 0.101, 0.005);
  EXPECT_NEAR(seconds_per_step({"2-3:50"}), 0.060, 0.003);
}

TEST(VirtualTime, RefusesUnknownSpeedsNodesAndForms) {
  const Config config = config_of(kQuadratic);
  for (const char* slow : {"6:10", "0-6:2", "3", "3:", "a:2", "3:-1", "3=10"})
    EXPECT_THROW(run_seed(one_seed(config, {slow}), std::nullopt), ConfigError) << slow;
  SeedsOptions options = one_seed(config, {});
  options.conditions.speeds = "fast";
  EXPECT_THROW(run_seed(options, std::nullopt), ConfigError);
}

// With late gradients, the time decides what the nodes compute. Lockstep repeats their decisions.
TEST_F(RunFolders, OfRunsWithLateGradientsCanBeRepeated) {
  for (const char* target : {"relative_error=1e-6", "gradient_norm=1e-5"}) {
    const Config config =
        config_of(kQuadratic,
                  {"shared.synchrony.mode=ssp", "shared.stop.relative_error=0",
                   std::string("shared.stop.") + target, "shared.algorithm.kind=exact_diffusion"});
    const fs::path folder = path_ / target;
    const Json summary = run_seed(one_seed(config, {"3:10"}), folder.string());
    EXPECT_FALSE(summary.contains("violations")) << summary["violations"];
    EXPECT_GT(summary["nodes_detail"][3]["gradient_age"]["max"], 0);
    EXPECT_EQ(replay_folder(folder.string()), std::vector<std::uint32_t>{});
    fs::copy_file(folder / "node-1" / "events", folder / "node-3" / "events",
                  fs::copy_options::overwrite_existing);
    EXPECT_EQ(replay_folder(folder.string()).size(), 6u) << "as if node 3 had been fast";
  }
}

TEST_F(RunFolders, OfRunsWithParcelsCanBeRepeated) {
  for (const std::string algorithm : {"push_diging", "push_pull"})
    for (const std::string target : {"relative_error=1e-2", "gradient_norm=1e-2", "steps=200"}) {
      const Config config =
          config_of(kQuadratic, {"shared.synchrony.mode=async", "shared.stop.relative_error=0",
                                 "shared.stop.steps=9000", "shared.stop." + target,
                                 "shared.algorithm.kind=" + algorithm});
      const fs::path folder = path_ / (algorithm + target);
      const Json summary = run_seed(one_seed(config, {"3:10", "0-1:30"}), folder.string());
      EXPECT_FALSE(summary.contains("violations")) << summary["violations"];
      EXPECT_NE(summary["status"], "budget") << folder;
      EXPECT_EQ(replay_folder(folder.string()), std::vector<std::uint32_t>{}) << folder;
      fs::resize_file(folder / "node-3" / "events", 100);
      EXPECT_THROW(replay_folder(folder.string()), ReplayError);
    }
}

// On a complete graph, a mix is the mean. With local steps, the models drift apart between two.
TEST_F(RunFolders, ContainTheDriftBeforeAMix) {
  std::vector<double> drifts;
  for (const int local_steps : {1, 4}) {
    Json summary;
    const fs::path folder =
        run(config_of(kQuadratic, {"shared.topology.kind=complete", "shared.algorithm.kind=dgd_atc",
                                   "shared.algorithm.step_size=0.1", "shared.stop.relative_error=0",
                                   "shared.stop.steps=1000",
                                   "shared.algorithm.local_steps=" + std::to_string(local_steps)}),
            &summary);
    std::ifstream metrics(folder / "node-0" / "metrics.jsonl");
    Json last;
    for (std::string line; std::getline(metrics, line);) last = Json::parse(line);
    // At the end, x stands still. So each node repeats the same steps before each mix.
    const Config exact = config_of(kQuadratic);
    const Experiment experiment = make_experiment(exact);
    const Eigen::VectorXd x = [&] {
      const auto values =
          read_safetensors((folder / "node-0" / "model.safetensors").string()).tensor("x").values();
      return Eigen::VectorXd(Eigen::Map<const Eigen::VectorXd>(
          values.data(), static_cast<Eigen::Index>(values.size())));
    }();
    std::vector<Eigen::VectorXd> moved(6, x);
    Eigen::VectorXd mean = Eigen::VectorXd::Zero(x.size()), gradient(x.size());
    for (std::uint32_t i = 0; i < 6; ++i) {
      const auto local = make_objective(exact, experiment, i);
      for (int step = 0; step < local_steps; ++step) {
        local->objective->gradient<double>(moved[i].data(), gradient.data());
        moved[i] -= 0.1 * gradient;
      }
      mean += moved[i] / 6;
    }
    double expected = 0;
    for (const auto& z : moved) expected += (z - mean).squaredNorm() / 6;
    EXPECT_NEAR(last["drift"].get<double>(), expected, 1e-9 * expected);
    drifts.push_back(expected);
    fs::remove_all(folder);
  }
  EXPECT_GT(drifts[1], 2 * drifts[0]);
}

TEST(Simulate, EndsAfterTheTimeLimit) {
  const Json summary = simulate(
      config_of(kLogistic, {"shared.stop.steps=100000000", "shared.stop.seconds=0.05"}), {});
  EXPECT_EQ(summary["status"], "stopped");
  EXPECT_LT(summary["steps"].get<double>(), 1e8);
  EXPECT_EQ(
      simulate(config_of(kLogistic, {"shared.stop.steps=100000000", "shared.stop.seconds=0.05",
                                     "shared.stop.gradient_norm=1e-300"}),
               {})["status"],
      "budget");
}

TEST(Simulate, StopsAfterASignal) {
  const volatile std::sig_atomic_t caught = SIGINT;
  SimulateOptions options;
  options.signal = &caught;
  const Json summary = simulate(config_of(kLogistic, {"shared.stop.steps=100000000"}), options);
  EXPECT_EQ(summary["status"], "stopped");
  EXPECT_LT(summary["steps"].get<double>(), 100);
}

TEST(List, ContainsEveryRegisteredName) {
  const Json lists = Json::parse(list_registries("", true));
  EXPECT_EQ(lists["algorithms"].size(), all_algorithms().size());
  EXPECT_EQ(lists["mixers"].size(), all_mixers().size());
  EXPECT_EQ(lists["objectives"].size(), all_objectives().size());
  EXPECT_EQ(lists["codecs"].size(), all_codecs().size());
  for (const AlgorithmEntry& entry : all_algorithms())
    EXPECT_NE(list_registries("algorithms", false).find(entry.name), std::string::npos);
}

TEST(List, RefusesAnUnknownCategoryAndSuggestsTheNearest) {
  try {
    list_registries("mixer", false);
    FAIL() << "accepted";
  } catch (const ConfigError& error) {
    EXPECT_NE(std::string(error.what()).find("mixers"), std::string::npos) << error.what();
  }
}

}  // namespace
}  // namespace starling::tests::simulation_test
