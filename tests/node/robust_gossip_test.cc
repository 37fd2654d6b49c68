// Programs with a robust rule, in virtual time. Node 0 is Byzantine.

#include "tests/node/gossip_job.h"

namespace starling::tests::robust_gossip {

using Values = GossipJob::Values;
using Process = GossipJob::Process;

std::vector<std::string> keys_of(const std::string& rule) {
  return {"shared.topology.kind=complete", "shared.topology.nodes=5", "shared.chunk=128",
          "local.link_window=512", "shared.mixing.aggregator=" + rule};
}

double wave(const Process& p, std::size_t k) {
  return std::sin(static_cast<double>(p.id * p.id + 3 * p.calls + k));
}

// Honest programs stay between -1 and 1.
void replace_values(Process& p, double lie) {
  for (std::size_t k = 0; k < p.x.size(); ++k) p.x[k] = p.id == 0 ? lie : wave(p, k);
}

void expect_honest_values(const GossipJob& job) {
  for (const Process& process : job.processes) {
    if (process.id == 0 || process.program->end == "killed") continue;
    ASSERT_EQ(process.program->end, "stopped") << job.logs();
    ASSERT_EQ(process.last.size(), job.size);
    std::vector<Values> all = process.results;
    all.push_back(process.last);
    for (const Values& result : all)
      for (const double value : result) ASSERT_LE(std::abs(value), 1) << "node " << process.id;
  }
}

TEST(RobustGossip, EachMixIsTheMedianOfTheNeighborhood) {
  for_each_seed([](std::uint64_t seed, RandomStream& draw) {
    GossipJob job(keys_of("coordinate_median"), seed, uneven_links());
    job.change = [](Process& p) { replace_values(p, 1e6); };
    job.work_s = [&](const Process&) { return 0.1 * draw.uniform(); };
    cut_connections(job, draw, 10, 1.0);
    job.run();
    expect_honest_values(job);
    for (std::uint64_t mix = 0; mix < 10; ++mix)
      for (std::size_t k = 0; k < job.size; ++k) {
        Values all{1e6};
        for (NodeId i = 1; i < 5; ++i) all.push_back(wave({.id = i, .x = {}, .calls = mix}, k));
        std::ranges::sort(all);
        ASSERT_EQ(job.processes[1 + mix % 4].results.at(mix)[k], all[2]);
      }
  });
}

TEST(RobustGossip, ValuesThatAreNotFiniteReachNoModel) {
  GossipJob job(keys_of("trimmed_mean"), 1, uneven_links());
  job.change = [](Process& p) { replace_values(p, NAN); };
  job.run();
  expect_honest_values(job);
}

// Without a rule, such mixes are exact means, which would let node 0 through.
TEST(RobustGossip, ProgramsThatFinishEarlyKeepTheirNeighborsGoingByTheRule) {
  for_each_seed([](std::uint64_t seed, RandomStream& draw) {
    GossipJob job(keys_of("coordinate_median"), seed, uneven_links());
    job.fragments = 1 + draw.below(2);
    job.change = [](Process& p) { replace_values(p, 1e6); };
    job.work_s = [&](const Process&) { return 0.05 * draw.uniform(); };
    job.continues = [](const Process& p) { return p.calls < 12 - 2 * p.id; };
    job.run();
    expect_honest_values(job);
    for (const Process& process : job.processes) EXPECT_EQ(process.program->step, 12u);
  });
}

TEST(RobustGossip, AWeightOfAMemberCannotTurnAMixIntoAnExactMean) {
  GossipJob job(keys_of("coordinate_median"), 1, uneven_links());
  job.change = [](Process& p) { replace_values(p, 1e6); };
  job.weight = [](const Process& p) { return p.id == 0 && p.calls == 3 ? 5 : 1; };
  job.run();
  expect_honest_values(job);
  EXPECT_EQ(job.processes[1].refusals.size(), 1u);
}

TEST(RobustGossip, TheRunWaitsForAKilledNodeAndTheOthersKeepTheirModels) {
  for_each_seed([](std::uint64_t seed, RandomStream& draw) {
    GossipJob job(keys_of("coordinate_median"), seed, uneven_links());
    job.change = [](Process& p) { replace_values(p, 1e6); };
    job.work_s = [&](const Process&) { return 0.1 * draw.uniform(); };
    job.continues = [](const Process& p) { return p.program->step < 30; };
    job.world.after(0.4 + draw.uniform(), [&] {
      job.newest(3).program->kill();
      job.world.after(2, [&] { job.start(3); });
    });
    job.run();
    expect_honest_values(job);
  });
}

}  // namespace starling::tests::robust_gossip
