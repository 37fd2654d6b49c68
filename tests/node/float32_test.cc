// Exact algorithms stay at the optimum in float32.
#include <gtest/gtest.h>

#include <cmath>
#include <cstdio>
#include <cstring>
#include <map>

#include "consensus/execution/lockstep.h"
#include "tests/folders.h"
#include "tests/node/temporary_folder.h"
#include "tests/sweeps.h"
#include "tools/sim/seeds.h"

namespace starling::tests::float32_test {
namespace {

using Keys = std::vector<std::string>;

constexpr std::uint64_t kWindow = 200;  // steps over which an error is smoothed
constexpr double kMostGrowth = 10;

Config config_of(const Keys& keys, const Keys& more = {}) {
  ConfigSources sources;
  sources.set = {"shared.topology.nodes=8", "shared.precision=float32"};
  for (const Keys& part : {keys, more})
    for (const std::string& key : part) sources.set.push_back("shared." + key);
  return load_config(sources);
}

// The nodes have one class each, and so gradients that are far from 0 at the optimum.
Keys logistic(std::string_view algorithm) {
  return {"objective.data=" + in_source_folder("data/heart_scale.libsvm"), "objective.l2=0.03",
          "objective.partition=sorted", "algorithm.kind=" + std::string(algorithm)};
}

template <class Real>
struct Nodes {
  explicit Nodes(const Config& config) : cluster(make_cluster(config)) {
    for (NodeId i = 0; i < cluster->nodes(); ++i) objectives.push_back(&cluster->objective(i));
    run = std::make_unique<Lockstep<Real>>(cluster->config.shared, cluster->parameters, objectives);
  }
  Eigen::VectorXd model(NodeId i) { return run->model(i).template cast<double>(); }

  std::unique_ptr<Cluster> cluster;
  std::vector<Objective*> objectives;
  std::unique_ptr<Lockstep<Real>> run;
};

Eigen::VectorXd optimum_of(const Keys& problem, const Keys& variant = {}) {
  Keys keys = {"precision=float64", "algorithm.kind=newton"};
  for (const std::string& key : variant)
    if (key.starts_with("objective.") || key.starts_with("topology.nodes")) keys.push_back(key);
  Nodes<double> exact(config_of(problem, keys));
  EXPECT_EQ(exact.run->run(), RunStatus::converged);
  return exact.model(0);
}

// The root mean square of the distance to the optimum, for each window of steps and at the end.
std::vector<double> smoothed_errors(const Config& config, const Eigen::VectorXd& optimum) {
  Nodes<float> nodes(config);
  const auto n = static_cast<double>(nodes.cluster->nodes());
  std::vector<double> errors;
  nodes.run->on_every_step([&](NodeId i, std::uint64_t step) {
    errors.resize(step / kWindow + 1);
    errors.back() += (nodes.model(i) - optimum).squaredNorm() / n / kWindow;
  });
  EXPECT_NE(nodes.run->run(), RunStatus::failed);
  if (!errors.empty()) errors.pop_back();  // it may be incomplete
  errors.push_back(0);
  for (NodeId i = 0; i < nodes.cluster->nodes(); ++i)
    errors.back() += (nodes.model(i) - optimum).squaredNorm() / n;
  for (double& error : errors) error = std::sqrt(error) / optimum.norm();
  return errors;
}

const Keys kVariants[] = {
    {"topology.weights=fdla"},
    {"mixing.acceleration=none", "topology.kind=star"},
    {"mixing.acceleration=relay"},
    {"mixing.steps=1", "mixing.acceleration=none"},
    {"topology.kind=path", "topology.nodes=16"},
    {"objective.partition=sizes:powerlaw", "topology.kind=barbell"},
    {"objective.l2=1e-4", "objective.partition=iid", "topology.kind=ring", "topology.nodes=12"},
    {"algorithm.local_steps=4"},
    {"algorithm.local_steps=3", "optimizer.kind=momentum"},
    {"compression.codec=dither"},
    {"compression.codec=bfloat16"},
    {"compression.codec=top_k", "compression.keep=0.3"},
    {"topology.kind=base_graph", "topology.nodes=7"},
    {"topology.kind=random_matching"},
    {"topology.kind=directed_ring"},
};

class EveryExactAlgorithmInFloat32 : public testing::TestWithParam<std::string_view> {};
std::vector<std::string_view> exact_algorithms() {
  std::vector<std::string_view> names;
  for (const AlgorithmEntry& entry : all_algorithms())
    if (entry.exact) names.push_back(entry.name);
  return names;
}
INSTANTIATE_TEST_SUITE_P(Registry, EveryExactAlgorithmInFloat32,
                         testing::ValuesIn(exact_algorithms()),
                         [](const auto& name) { return std::string(name.param); });

TEST_P(EveryExactAlgorithmInFloat32, NeverLetsItsErrorGrowTenfold) {
  const AlgorithmEntry& entry = *find_algorithm(GetParam());
  Keys problem = logistic(entry.name);
  const TemporaryFolder folder;
  for (std::size_t v = 0; v < (full_sweeps() ? std::size(kVariants) : 1); ++v) {
    Keys variant = kVariants[v];
    SCOPED_TRACE(variant[0]);
    if (entry.name == "gt_saga" && v % 2 == 0) variant.emplace_back("algorithm.batch=8");
    if (entry.name == "mudag" && variant[0] == "mixing.steps=1") continue;  // too weak a mix
    if (entry.needs_inputs && variant[0].starts_with("objective.")) continue;
    variant.emplace_back(full_sweeps() && v == 0 ? "stop.steps=200000" : "stop.steps=20000");
    Eigen::VectorXd optimum;
    std::vector<double> errors;
    try {
      if (entry.needs_inputs) {
        problem = {"objective.kind=vectors", "objective.header=false",
                   "objective.data=" + folder.file("vectors.csv"),
                   "algorithm.kind=" + std::string(entry.name)};
        const NodeId nodes = config_of(problem, variant).shared.topology.nodes;
        const Eigen::MatrixXd rows = Eigen::MatrixXd::NullaryExpr(nodes, 20, [](auto i, auto k) {
          return std::round(1e3 * std::sin(static_cast<double>(1 + i * i + 7 * k * (i + 1))));
        });
        std::ostringstream text;
        text << rows.format(Eigen::IOFormat(Eigen::FullPrecision, Eigen::DontAlignCols, ","));
        folder.write("vectors.csv", text.str() + "\n");
        optimum = rows.colwise().mean().head(static_cast<Eigen::Index>(
            make_cluster(config_of(problem, variant))->objective(0).dimension()));
      } else {
        optimum = optimum_of(problem, variant);
      }
      errors = smoothed_errors(config_of(problem, variant), optimum);
    } catch (const SettingsError& refusal) {
      ASSERT_GT(v, 0u) << refusal.what();
      continue;
    }
    double least = errors[0], growth = 1;
    for (const double error : errors) {
      least = std::min(least, error);
      growth = std::max(growth, error / least);
    }
    std::printf("%-18s %-36s least %.1e  last %.1e  growth %.1f\n", entry.name.data(),
                variant[0].c_str(), least, errors.back(), growth);
    EXPECT_LE(growth, kMostGrowth);
    EXPECT_LT(least, 1e-4);
  }
}

// The mean of the objective over the last tenth of the steps, at the model of node 0.
template <class Real>
double late_objective(const Config& config, Cluster& judge) {
  constexpr std::uint64_t kSamples = 50;
  Nodes<Real> nodes(config);
  const std::uint64_t steps = config.shared.stop.steps;
  double sum = 0;
  nodes.run->on_step([&](std::uint64_t step) {
    if (10 * step < 9 * steps || step % (steps / 10 / kSamples) != 0) return;
    Eigen::VectorXd x = nodes.model(0), unused = x;
    for (NodeId i = 0; i < judge.nodes(); ++i)
      sum += judge.parameters.matrix.stationary[i] *
             judge.objective(i).gradient(x.data(), unused.data());
  });
  return nodes.run->run() == RunStatus::failed ? NAN : sum / kSamples;
}

// Each key is drawn until the configuration can run. Both precisions draw the same rows.
TEST(LongRuns, EndInFloat32WhereTheyEndInFloat64) {
  std::vector<std::string> kinds, codecs{"none", "none"};
  for (const AlgorithmEntry& entry : all_algorithms())
    if (!entry.needs_inputs && !entry.ends_by_itself) kinds.emplace_back(entry.name);
  for (const CodecEntry& entry : all_codecs()) codecs.emplace_back(entry.name);
  for (std::uint64_t seed = 0; seed < (full_sweeps() ? 200 : 4); ++seed) {
    RandomStream draw(seed, Purpose::test);
    const auto one_of = [&](const char* key, const Keys& values) {
      return key + ("=" + values[draw.below(values.size())]);
    };
    for (bool has_run = false; !has_run;) try {
        Keys keys = logistic("auto");
        keys.insert(keys.end(),
                    {one_of("algorithm.kind", kinds), one_of("compression.codec", codecs),
                     one_of("algorithm.batch", {"0", "4", "16", "16", "1000"}),
                     one_of("algorithm.local_steps", {"1", "1", "3"}),
                     one_of("topology.kind", {"ring", "star", "complete", "hypercube", "path",
                                              "base_graph", "random_matching", "directed_ring"}),
                     "stop.steps=60000"});
        const Config wide = config_of(keys, {"precision=float64"});
        const auto judge = make_cluster(wide);
        has_run = true;
        const double expected = late_objective<double>(wide, *judge);
        const double found = late_objective<float>(config_of(keys), *judge);
        std::string text;
        for (std::size_t k = 4; k < 9; ++k) text += keys[k] + " ";
        std::printf("%s %.6f %.6f\n", text.c_str(), expected, found);
        // Random codecs round other values, so the noise is only alike.
        EXPECT_NEAR(found, expected,
                    (keys[6].ends_with("=0") || keys[6].ends_with("000") ? 1e-4 : 1e-2) * expected)
            << text;
      } catch (const std::runtime_error& refusal) {
        ASSERT_FALSE(has_run) << refusal.what();
      }
  }
}

// Older releases kept the same states in float32 as in float64, and no others.
TEST_P(EveryExactAlgorithmInFloat32, ContinuesFromACheckpointOfAnOlderRelease) {
  const AlgorithmEntry& entry = *find_algorithm(GetParam());
  if (entry.needs_inputs || entry.ends_by_itself) return;
  const Keys problem = logistic(entry.name);
  Nodes<double> whole(config_of(problem, {"precision=float64", "stop.steps=14"}));
  std::map<NodeId, Snapshot> kept;
  for (NodeId i = 0; i < 8; ++i)
    whole.run->runner(i).keep_snapshots(10, [&, i](const Snapshot& s) { kept.emplace(i, s); });
  whole.run->run();
  ASSERT_EQ(kept.size(), 8u);
  Nodes<float> resumed(config_of(problem, {"stop.steps=14"}));
  for (auto& [i, snapshot] : kept) {
    ASSERT_LT(snapshot.step, 14u);
    std::erase_if(snapshot.states, [](const auto& state) { return state.name == "watches.1"; });
    for (Snapshot::State& state : snapshot.states) {
      Eigen::VectorXd wide(state.values.size() / sizeof(double));
      std::memcpy(wide.data(), state.values.data(), state.values.size());
      const Eigen::VectorXf narrow = wide.cast<float>();
      state.values.resize(state.values.size() / 2);
      std::memcpy(state.values.data(), narrow.data(), state.values.size());
    }
    resumed.run->runner(i).resume(std::move(snapshot));
  }
  resumed.run->run();
  const double tolerance = entry.name == "network_giant" ? 1e-3 : 1e-5;  // it solves to 1 %
  for (NodeId i = 0; i < 8; ++i) EXPECT_LT((resumed.model(i) - whole.model(i)).norm(), tolerance);
}

TEST(ACorrectionInFloat32, LosesAnErrorOfItsMean) {
  const Keys problem = logistic("exact_diffusion");
  Nodes<float> nodes(config_of(problem, {"stop.steps=4000"}));
  nodes.run->on_step([&](std::uint64_t step) {
    if (step == 1000) nodes.run->context(0).state("y").array() += 0.01F;
  });
  nodes.run->run();
  EXPECT_LT((nodes.model(0) - optimum_of(problem)).norm(), 1e-4);
}

// The simulator repeats the last view in lockstep, and reports other bytes as a violation.
TEST(ACorrectionInFloat32, HasTheBitsOfLockstepOnANetwork) {
  for (const Keys& keys : std::initializer_list<Keys>{
           {"algorithm.kind=mudag"},
           {"algorithm.kind=extra", "mixing.acceleration=relay"},
           {"algorithm.kind=scaffnew", "compression.codec=dither", "topology.kind=hypercube"}}) {
    SCOPED_TRACE(keys[0]);
    Keys problem = logistic("auto");
    problem.emplace_back("stop.steps=250");
    SeedsOptions options;
    options.configure = [&](NodeId) { return config_of(problem, keys); };
    options.nodes = {8, 8};
    options.recipe = find_fault_recipe("none");
    const Json summary = run_seed(options, std::nullopt);
    EXPECT_FALSE(summary.contains("violations")) << summary["violations"];
    EXPECT_GT(summary["monitor_gossip_steps"], 0) << "the run has taken an anchor";
  }
}

}  // namespace
}  // namespace starling::tests::float32_test
