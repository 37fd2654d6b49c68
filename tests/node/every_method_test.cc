// Every entry of the registry on real data.
#include <gtest/gtest.h>

#include <cstdio>
#include <filesystem>

#include "consensus/execution/lockstep.h"
#include "tests/folders.h"
#include "tests/node/temporary_folder.h"
#include "tools/sim/predictions.h"
#include "tools/sim/seeds.h"

namespace starling::tests::every_method_test {
namespace {

Config logistic(const std::string& data, const std::vector<std::string>& set) {
  ConfigSources sources;
  sources.set = {"shared.objective.data=" + data, "shared.objective.l2=1e-3",
                 "shared.objective.intercept=false", "shared.topology.nodes=8"};
  sources.set.insert(sources.set.end(), set.begin(), set.end());
  return load_config(sources);
}

// The simulator repeats the last view in lockstep, and reports other bytes as a violation.
Json on_a_network(const std::vector<std::string>& set, SeedsOptions options) {
  options.configure = [&](NodeId) {
    return logistic(in_source_folder("data/heart_scale.libsvm"), set);
  };
  options.nodes = {8, 8};
  options.recipe = find_fault_recipe("none");
  options.conditions.speeds = "constant";
  const Json summary = run_seed(options, std::nullopt);
  EXPECT_FALSE(summary.contains("violations")) << summary["violations"];
  EXPECT_GT(summary["accuracy"]["train"], 0.78);
  return summary;
}

TEST(EveryMethod, ContinuesAfterADeathAndAReturn) {
  TemporaryFolder folder;
  folder.write("faults", "at 0.3 node 2 kill restart 1.5");
  SeedsOptions options;
  options.faults = folder.file("faults");
  for (const AlgorithmEntry& entry : all_algorithms()) {
    if (entry.needs_inputs || entry.ends_by_itself) continue;  // these end before the return
    SCOPED_TRACE(entry.name);
    const Json summary = on_a_network({"shared.algorithm.kind=" + std::string(entry.name),
                                       "shared.stop.steps=200", "shared.objective.l2=0.1"},
                                      options);
    EXPECT_GE(summary["views"].size(), 3u);
    EXPECT_EQ(summary["members"].size(), 8u);
  }
}

TEST(LateGradients, AlsoHelpWithACodecWithNoiseAndWithARobustRule) {
  SeedsOptions options;
  options.conditions.slow = {"3:10"};
  for (std::vector<std::string> set : std::initializer_list<std::vector<std::string>>{
           {"shared.compression.codec=dither", "shared.algorithm.kind=exact_diffusion"},
           {"shared.privacy.noise=1", "shared.algorithm.batch=8", "shared.algorithm.step_size=0.1",
            "shared.objective.classes=-1,1", "shared.objective.features=13"},
           {"shared.mixing.aggregator=coordinate_median", "shared.topology.kind=complete"}}) {
    SCOPED_TRACE(set[0]);
    set.push_back("shared.stop.steps=300");
    const double waiting = on_a_network(set, options)["virtual_seconds"];
    set.push_back("shared.synchrony.mode=ssp");
    EXPECT_LT(on_a_network(set, options)["virtual_seconds"], waiting / 4);
  }
}

// Prints the gradients and bytes of each method; docs/internals/benchmarks.md has the command.
TEST(Spambase, AcceleratedMethodsNeedAsFewGradientsAsTheirTheorySays) {
  const std::string data = in_data_folder("spambase.train.libsvm.gz");
  if (!std::filesystem::exists(data)) GTEST_SKIP() << "there is no " << data;
  const std::string scale = "shared.objective.scale=standardize";
  const auto pooled = make_cluster(
      logistic(data, {scale, "shared.topology.nodes=1", "shared.topology.kind=complete"}));
  Objective& f = pooled->objective(0);
  const auto reached = [&](const Eigen::VectorXd& x) {
    return f.gradient<double>(x.data(), nullptr) - 0.23431123873823534 <= 1e-9;  // Newton's method
  };
  const auto nesterov = [&](double smoothness) {
    const double root = std::sqrt(1e-3 / smoothness);
    Eigen::VectorXd x = Eigen::VectorXd::Zero(57), y = x, g = x;
    int steps = 0;
    for (; !reached(x) && steps < 9999; ++steps) {
      f.gradient(y.data(), g.data());
      const Eigen::VectorXd next = y - g / smoothness;
      y = next + (1 - root) / (1 + root) * (next - x);
      x = next;
    }
    std::printf("| Nesterov on one node, L = %.3f | %d | |\n", smoothness, steps);
    return steps;
  };
  nesterov(f.smoothness());
  for (const AlgorithmEntry& entry : all_algorithms()) {
    const bool tested = entry.name == "mudag" || entry.name == "opapc";
    if (!entry.exact || entry.needs_inputs || !(tested || std::getenv("STARLING_ALL_METHODS")))
      continue;
    const auto cluster =
        make_cluster(logistic(data, {scale, "shared.algorithm.kind=" + std::string(entry.name),
                                     "shared.stop.steps=1000000"}));
    const RunParameters& p = cluster->parameters;
    std::vector<Objective*> objectives;
    for (NodeId i = 0; i < 8; ++i) objectives.push_back(&cluster->objective(i));
    Lockstep<double> run(cluster->config.shared, p, objectives);
    Eigen::VectorXd mean = Eigen::VectorXd::Zero(57);
    double gradients = 0, bytes = 0;
    bool done = false;
    run.on_every_step([&](NodeId i, std::uint64_t) {
      if (done) return;
      if (i == 0) {
        mean.setZero();
        gradients = bytes = 0;
      }
      mean += p.matrix.stationary[i] * run.model(i);
      gradients += static_cast<double>(run.costs(i).gradients.computed) / 8;
      bytes += static_cast<double>(sent_bytes(run.costs(i)).algorithm);
      done = i == 7 && reached(mean);
      if (done || gradients > 200'000) run.runner(0).request(Piggyback::kStop);
    });
    run.run();
    std::printf("| `%s` | %s%.0f | %.1f |\n", entry.name.data(), done ? "" : "not within ",
                gradients, bytes / 1e6);
    if (entry.name == "mudag") {
      EXPECT_NEAR(gradients / nesterov(p.constants.global_smoothness), 1, 0.03);
    }
    if (entry.name != "opapc") continue;
    // [KovalevSalimRichtarik2020]: the error shrinks by 1 + 1 / (4 sqrt(kappa chi)) in each step.
    const double chi = (1 - p.mix.low) / (1 - p.mix.high);
    const double bound = 4 * std::sqrt(p.constants.smoothness / 1e-3 * chi) * std::log(1e9);
    std::printf("| bound for `opapc` | %.0f | |\n", bound);
    EXPECT_LT(gradients, bound);
  }
}

}  // namespace
}  // namespace starling::tests::every_method_test
