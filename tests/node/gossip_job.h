#pragma once

// A job of simulated programs for the tests of gossip. Each program works, adds a change to its
// vector and mixes, a number of times. It then finishes and closes.

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <functional>

#include "tests/node/sim_programs.h"
#include "tests/sweeps.h"

namespace starling::tests {

// STARLING_SEEDS sets the number of seeds of each test.
inline std::uint64_t program_seeds() {
  const char* const given = std::getenv("STARLING_SEEDS");
  return given ? std::strtoull(given, nullptr, 10) : full_sweeps() ? 50 : 5;
}

inline LinkModel links_of(double delay_s, double bandwidth = 1e9) {
  LinkModel model;
  model.delay_s = delay_s;
  model.bandwidth = bandwidth;
  return model;
}

class GossipJob {
 public:
  using Values = SimProgram::Values;
  using Kind = embedding::Collective::Kind;
  struct Process {
    NodeId id = 0;
    Values x;
    std::unique_ptr<SimProgram> program = {};
    std::optional<Kind> asked = {};
    std::uint64_t calls = 0;
    std::size_t begin = 0;  // of the part in the latest call
    double asked_at = 0, longest_wait = 0;
    std::vector<Values> results = {};  // x after each mix
    std::vector<double> times = {};    // of these results
    std::vector<std::string> refusals = {};
    Values last = {};  // of finish
  };

  GossipJob(const std::vector<std::string>& settings, std::uint64_t seed, const LinkModel& links)
      : world(settings, seed, links) {}

  NodeId nodes() const { return world.experiment.nodes(); }
  Process& newest(NodeId id) {
    return *std::ranges::find(processes.rbegin(), processes.rend(), id, &Process::id);
  }
  void start(NodeId id) {
    Process& process = processes.emplace_back(Process{id, Values(size)});
    process.program = std::make_unique<SimProgram>(
        world, id, process.x,
        [this, &process](SimProgram&, const Values& answer) { react(process, answer); });
  }
  void run(double most_seconds = 300) {
    for (NodeId i = 0; i < nodes(); ++i) start(i);
    const auto ended = [](const Process& process) { return process.program->ended(); };
    while (!std::ranges::all_of(processes, ended) && world.seconds() < most_seconds)
      world.events.step();
  }
  std::string logs() const {
    std::string all;
    for (const Process& process : processes)
      all += "node " + std::to_string(process.id) + " at step " +
             std::to_string(process.program->step) + ": " + process.program->end + "\n" +
             process.program->log;
    return all;
  }
  // All programs that were not killed have finished with one model.
  Values expect_one_model() const {
    Values model;
    for (const Process& process : processes) {
      if (process.program->end == "killed") continue;
      EXPECT_EQ(process.program->end, "stopped") << logs();
      EXPECT_EQ(process.last.size(), size) << logs();
      if (model.empty()) model = process.last;
      EXPECT_EQ(process.last, model) << "node " << process.id;
    }
    model.resize(size);
    return model;
  }

  // By default, only the first mix has a change: the unit vector of the node.
  std::size_t size = 40, fragments = 1;
  bool finishes = true;
  std::function<bool(const Process&)> continues = [](const Process& p) { return p.calls < 10; };
  std::function<double(const Process&)> work_s = [](const Process&) { return 0.01; };
  std::function<double(const Process&)> weight = [](const Process&) { return 1; };
  std::function<void(Process&)> change = [](Process& p) { p.x[p.id] += p.calls == 0 ? 1 : 0; };
  std::function<std::size_t(const Process&)> fragment = [this](const Process& p) {
    return p.program->step % fragments;
  };

  SimProgram::World world;
  std::deque<Process> processes;

 private:
  void react(Process& process, const Values& answer) {
    SimProgram& program = *process.program;
    if (process.asked == Kind::finish) {
      process.last = answer;
      return program.close();
    }
    std::ranges::copy(answer, process.x.begin() + static_cast<std::ptrdiff_t>(process.begin));
    if (!program.refusal.empty()) process.refusals.push_back(program.refusal);
    if (process.asked) {
      process.results.push_back(process.x);
      process.times.push_back(world.seconds());
      process.longest_wait = std::max(process.longest_wait, world.seconds() - process.asked_at);
    }
    const bool mixes = continues(process);
    if (!mixes && !finishes) return program.close();
    process.asked = mixes ? Kind::mix : Kind::finish;
    world.after(mixes ? work_s(process) : 0, [this, &process, mixes] {
      process.asked_at = world.seconds();
      if (!mixes) return process.program->ask(Kind::finish, process.x, weight(process));
      change(process);
      const std::size_t part = fragment(process);
      process.begin = size * part / fragments;
      const auto at = [&](std::size_t k) {
        return process.x.begin() + static_cast<std::ptrdiff_t>(k);
      };
      process.program->ask(Kind::mix, {at(process.begin), at(size * (part + 1) / fragments)},
                           weight(process), process.begin);
      ++process.calls;
    });
  }
};

// Runs a test for each seed, until one fails.
inline void for_each_seed(const std::function<void(std::uint64_t, RandomStream&)>& test) {
  for (std::uint64_t seed = 1; seed <= program_seeds() && !testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    RandomStream draw(seed, Purpose::test);
    test(seed, draw);
  }
}

// Resets connections at random times.
inline void cut_connections(GossipJob& job, RandomStream& draw, int cuts, double until_s) {
  for (int cut = 0; cut < cuts; ++cut) {
    const auto a = static_cast<NodeId>(draw.below(job.nodes()));
    const auto b = static_cast<NodeId>(draw.below(job.nodes()));
    job.world.after(until_s * draw.uniform(), [&job, a, b] { job.world.network.reset(a, b); });
  }
}

}  // namespace starling::tests
