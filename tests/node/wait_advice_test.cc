// What a program that waits much is told, in virtual time.

#include "tests/node/gossip_job.h"

namespace starling::tests::wait_advice {

using Process = GossipJob::Process;
using Keys = std::vector<std::string>;

const Keys kExact = {"shared.topology.nodes=8", "shared.topology.kind=ring"};
const Keys kInStep = {"shared.topology.nodes=8", "shared.topology.kind=ring",
                      "shared.mixing.steps=1"};

// The lines of a log that name the setting.
std::vector<std::string> advice_of(const Process& process) {
  std::vector<std::string> found;
  std::istringstream log(process.program->log);
  for (std::string line; std::getline(log, line);)
    if (line.find("shared.synchrony.mode = \"pairwise\"") != line.npos) found.push_back(line);
  return found;
}

void run_for_a_minute(GossipJob& job) {
  job.continues = [](const Process& p) { return p.calls < 200; };
  job.run();
  job.expect_one_model();
}

TEST(WaitAdvice, NamesTheSlowHostOnceAlsoFarFromIt) {
  for (const Keys& keys : {kExact, kInStep}) {
    GossipJob job(keys, 1, links_of(1e-4));
    job.work_s = [](const Process& p) { return p.id == 5 ? 0.4 : 0.1; };
    run_for_a_minute(job);
    for (const Process& process : job.processes) {
      const auto advice = advice_of(process);
      ASSERT_EQ(advice.size(), process.id == 5 ? 0u : 1u) << job.logs();
      if (advice.empty()) continue;
      const std::size_t at = advice[0].find(" % of its time for node 5,");
      ASSERT_NE(at, std::string::npos) << advice[0];
      EXPECT_NEAR(std::stoi(advice[0].substr(at - 2)), 75, 12) << advice[0];
    }
  }
}

TEST(WaitAdvice, NamesTheSlowLink) {
  for (const Keys& keys : {kExact, kInStep}) {
    LinkModel links = links_of(1e-3);
    links.slow[{1, 2}] = 150;
    GossipJob job(keys, 1, links);
    job.work_s = [](const Process&) { return 0.02; };
    run_for_a_minute(job);
    const auto advice = advice_of(job.processes[1]);
    ASSERT_EQ(advice.size(), 1u) << job.logs();
    EXPECT_NE(advice[0].find("between nodes 1 and 2, takes 1"), std::string::npos) << advice[0];
  }
}

TEST(WaitAdvice, StaysQuietForHostsThatAreAlikeForOnePauseAndForPairwiseGossip) {
  const auto expect_quiet = [](const Keys& keys, std::function<double(const Process&)> work_s) {
    GossipJob job(keys, 1, links_of(2e-3));
    job.work_s = std::move(work_s);
    run_for_a_minute(job);
    for (const Process& process : job.processes) EXPECT_EQ(advice_of(process), Keys{});
  };
  RandomStream draw(1, Purpose::test);
  for (const Keys& keys : {kExact, kInStep}) {
    expect_quiet(keys, [&](const Process&) { return 0.2 + 0.1 * draw.uniform(); });
    expect_quiet(keys, [](const Process& p) { return p.id == 0 && p.calls == 60 ? 20 : 0.2; });
  }
  expect_quiet({"shared.topology.nodes=8", "shared.synchrony.mode=pairwise"},
               [](const Process& p) { return p.id == 5 ? 0.4 : 0.1; });
}

}  // namespace starling::tests::wait_advice
