// The end of an open job, in virtual time.

#include "tests/node/open_job.h"

namespace starling::tests {
namespace {

using Process = OpenJob::Process;

const std::vector<std::string> kWaysOfMixing{"shared.synchrony.mode=pairwise",
                                             "shared.synchrony.mode=bsp"};

LinkModel line_of(double bytes_per_s) {
  LinkModel links = uneven_links();
  links.bandwidth = bytes_per_s;
  return links;
}

void gather(OpenJob& job, NodeId hosts) {
  job.start_hosts(hosts);
  const auto has_stepped = [](const Process& process) { return process.steps > 2; };
  ASSERT_TRUE(job.run_until(
      [&] { return job.is_whole() && std::ranges::all_of(job.processes, has_stepped); }, 300))
      << job.logs();
}

bool has_said(const Process& process, const std::string& text) {
  return process.program->log.find(text) != std::string::npos;
}

void run_to_end(OpenJob& job, double most_seconds = 120) {
  job.total = 0;
  ASSERT_TRUE(job.run_until([&] { return job.living().empty(); }, most_seconds)) << job.logs();
}

TEST(Ending, TheLastMeanContinuesAfterADeathAndKeepsTheShareInItsBeginning) {
  for (const std::string& way : kWaysOfMixing) {
    OpenJob job(1, {way}, line_of(5e4));
    job.size = 200'000;
    gather(job, 3);
    Process& victim = job.processes[2];
    job.asks_for_mean = [&](const Process& process) {
      if (&process == &victim) std::fill(victim.x.begin() + 3, victim.x.end(), 3.0);
      return false;
    };
    job.total = 0;
    const auto is_halfway = [&] { return has_said(job.processes[0], "the last mean is"); };
    ASSERT_TRUE(job.run_until(is_halfway, 300)) << job.logs();
    victim.program->kill();
    const OpenJob::Values model = job.finish();
    EXPECT_NEAR(model[10], 1, 1e-12) << way;
    EXPECT_LT(model.back(), 0.8) << way;  // gossip has spread at most half of it
    EXPECT_GT(std::ranges::count_if(model, [](double x) { return x > 0.9; }), job.size / 4) << way;
  }
}

// The host that completes first must not report a result that the others then make anew.
TEST(Ending, AHostThatIsCutOffAtAnyMomentHasTheModelOfTheOthersOrFails) {
  for (const std::string& way : kWaysOfMixing) {
    int failures = 0, successes = 0;
    for (int moment = 0; moment < 45; ++moment) {
      OpenJob job(static_cast<std::uint64_t>(moment), {way}, line_of(1e6));
      job.size = 4000;
      gather(job, 3);
      const auto lone = static_cast<NodeId>(moment % 3);
      job.total = 0;
      job.run(0.012 * moment);
      job.cut({lone}, {(lone + 1) % 3, (lone + 2) % 3}, 1000);
      run_to_end(job);
      const OpenJob::Values& model = job.processes[(lone + 1) % 3].last;
      ASSERT_FALSE(model.empty()) << job.logs();
      EXPECT_EQ(job.processes[(lone + 2) % 3].last, model);
      const Process& cut_off = job.processes[lone];
      ++(cut_off.last.empty() ? failures : successes);
      EXPECT_TRUE(cut_off.last.empty() ? cut_off.program->end.starts_with("this host is alone")
                                       : cut_off.last == model)
          << job.logs();
    }
    EXPECT_GT(failures, 0) << way;
    EXPECT_GT(successes, 0) << way;
  }
}

TEST(Ending, AHostThatEndsBetweenAnyTwoLooksAtItsRequestStopsNoOther) {
  for (const std::string& way : kWaysOfMixing)
    for (const EndRequest request : {EndRequest::abort, EndRequest::leave})
      for (int looks = 0; looks < 12; ++looks) {
        OpenJob job(1, {way});
        gather(job, 3);
        job.processes[2].program->ask(request, looks);
        job.run(5);
        EXPECT_EQ(job.living().size(), 2u)
            << way << ", request " << static_cast<int>(request) << ", look " << looks;
      }
}

TEST(Ending, TwoHostsOutlastACutAndEndWithOneModel) {
  for (const std::string& way : kWaysOfMixing) {
    OpenJob job(1, {way});
    gather(job, 2);
    job.cut({0}, {1}, 12);
    job.finish();
    EXPECT_TRUE(has_said(job.processes[0], "it waits up to 20 s")) << job.logs();
  }
}

// The slot of the other host is free long before such a cut ends.
TEST(Ending, TwoHostsOutlastResetsOfTheirConnectionAndOfCallsAndThenACut) {
  for (const std::string& way : kWaysOfMixing)
    for (const int resets : {1, 2, 5})
      for (const double cut_s : {2, 6, 12}) {
        OpenJob job(1, {way});
        gather(job, 2);
        job.cut({0}, {1}, cut_s);
        for (int k = 0; k < resets; ++k)
          job.world.after(0.08 * k, [&] { job.world.network.reset(0, 1); });
        job.finish();
        EXPECT_TRUE(has_said(job.processes[0], "waits up to 20 s")) << job.logs();
      }
}

// How long host 0 needs for its end after the only other host is killed.
double end_after_a_kill(bool refuses_calls, const std::vector<std::string>& settings = {}) {
  OpenJob job(1, settings);
  gather(job, 2);
  const double killed_s = job.world.seconds();
  job.processes[1].program->kill();
  if (!refuses_calls) job.world.network.block(0, 1, job.world.events.now() + seconds_of(1000));
  job.finish();
  return job.world.seconds() - killed_s;
}

TEST(Ending, ALoneHostWaitsOnlyIfNoRefusalsConfirmTheDeath) {
  EXPECT_LT(end_after_a_kill(true), 2);
  EXPECT_NEAR(end_after_a_kill(false), 20, 0.5);
  EXPECT_NEAR(end_after_a_kill(false, {"local.hold_limit=8"}), 8, 0.5);
}

TEST(Ending, BothSidesOfASplitWarnAndNameTheOther) {
  OpenJob job(1);
  gather(job, 4);
  job.cut({0, 1}, {2, 3}, 1000);
  job.run(30);
  run_to_end(job);
  for (const Process& process : job.processes) {
    EXPECT_TRUE(has_said(process, "may have gone on with another model")) << job.logs();
    const LastMeanHosts hosts = process.program->state.end.hosts.value();
    EXPECT_EQ(hosts.present.size(), 2u);
    ASSERT_EQ(hosts.missing.size(), 2u);
    EXPECT_NE(hosts.missing[0].why, "ended");
  }
}

TEST(Ending, TheLastSurvivorOfDeathsSucceedsUnlessItIsTooFew) {
  for (const std::string least : {"1", "2"}) {
    OpenJob job(1, {"shared.membership.min_nodes=" + least});
    gather(job, 9);
    for (Process& process : job.processes)
      if (process.host != 4) process.program->kill();
    run_to_end(job);
    const std::string& end = job.processes[4].program->end;
    EXPECT_TRUE(end.starts_with(least == "1" ? "stopped" : "the job has 1 of 2 hosts")) << end;
  }
}

TEST(Ending, AProgramThatHangsIsLeftOutAfterTenMinutesButASlowOneIsNot) {
  for (const std::string& way : kWaysOfMixing)
    for (const double pause_s : {590, 700}) {
      OpenJob job(1, {way});
      gather(job, 2);
      Process& slow = job.processes[1];
      job.asks_for_mean = [&](const Process& process) {
        job.step_s = &process == &slow ? pause_s : 0;
        job.total =
            &process == &slow && slow.asked == OpenJob::Kind::mix && job.world.seconds() < 500
                ? UINT64_MAX
                : 0;
        return false;
      };
      ASSERT_TRUE(job.run_until([&] { return job.living().empty(); }, 800)) << job.logs();
      EXPECT_EQ(job.processes[0].program->end, "stopped");
      EXPECT_TRUE(
          slow.program->end.starts_with(pause_s < 600 ? "stopped" : "this program has made"))
          << job.logs();
      EXPECT_EQ(has_said(job.processes[0], "the last mean lacks node 1"), pause_s > 600);
    }
}

TEST(Ending, AHostThatLeavesHandsOverItsLastStep) {
  OpenJob job(1, {}, line_of(1e5));
  job.size = 20'000;
  gather(job, 2);
  Process& leaver = job.processes[1];
  job.step_s = 1000;
  job.run(30);
  leaver.x.back() = 1;
  leaver.asked = OpenJob::Kind::mix;
  leaver.program->ask(OpenJob::Kind::mix, leaver.x);
  leaver.program->ask(EndRequest::leave);
  ASSERT_TRUE(job.run_until([&] { return !leaver.lives(); }, 10));
  const auto& kept = job.processes[0].program->state.model->values.bytes;
  EXPECT_EQ(SimProgram::values_in(kept).back(), 0.5);
}

TEST(Ending, TheLastMemberWaitsUntilItsReplacementHasTheModel) {
  for (const std::string& way : kWaysOfMixing) {
    OpenJob job(1, {way}, line_of(1e5));
    job.size = 40'000;
    gather(job, 1);
    const Process& heir = job.start({0});
    ASSERT_TRUE(job.run_until([&] { return !heir.program->entries.empty(); }, 10));
    job.processes[0].program->ask(EndRequest::leave);
    ASSERT_TRUE(job.run_until([&] { return !job.processes[0].lives(); }, 14)) << job.logs();
    EXPECT_GE(job.finish()[0], static_cast<double>(job.processes[0].steps)) << job.logs();
  }
}

TEST(Ending, ADeathAndAReplacementEachSecondDoNotHoldTheEnd) {
  for (const std::string& way : kWaysOfMixing)
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
      OpenJob job(seed, {way});
      gather(job, 8);
      RandomStream draws(seed, Purpose::simulation);
      job.total = 0;
      for (int second = 0; second < 10 && job.processes[0].last.empty(); ++second) {
        const std::vector<Process*> living = job.living();
        living[1 + draws.below(living.size() - 1)]->program->kill();
        job.start({0});
        job.run(1);
      }
      EXPECT_FALSE(job.processes[0].last.empty()) << job.logs();
    }
}

TEST(Ending, ASlowTransferEndsEarlyAndKeepsTheMean) {
  const auto time_of_finish = [](double last_step_s) {
    OpenJob job(1, {}, line_of(2e4));
    job.size = 100'000;  // 40 s on this link
    gather(job, 2);
    job.run(200);
    job.step_s = last_step_s;
    job.run(last_step_s / 2);
    job.total = 0;
    const auto finishes = [](const Process& one) { return one.asked == OpenJob::Kind::finish; };
    job.run_until([&] { return std::ranges::all_of(job.processes, finishes); }, 1000);
    const double began = job.world.seconds();
    const OpenJob::Values model = job.finish();
    EXPECT_NEAR(model[1], static_cast<double>(job.processes[1].steps) / 2, 1e-6);
    return job.world.seconds() - began;
  };
  EXPECT_LT(time_of_finish(0.05), time_of_finish(100) + 5);
}

}  // namespace
}  // namespace starling::tests
