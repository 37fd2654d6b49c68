// Neighbor calls in virtual time. STARLING_SEEDS sets the number of seeds of the tests with faults.

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/node/gossip_job.h"

namespace starling::tests::neighbor_calls {

using Values = SimProgram::Values;
using Kind = embedding::Collective::Kind;
using Call = embedding::NeighborCall;
using simulation::seconds_of;

std::shared_ptr<Call> call_with(const Values& x, const std::string& name = "") {
  auto call = std::make_shared<Call>();
  call->name = name;
  call->for_all = {.values = embedding::copy_of(std::as_bytes(std::span(x)))};
  return call;
}

Values values_in(const embedding::Message& message) {
  Values x(message.count());
  std::memcpy(x.data(), message.values.bytes.data(), message.values.bytes.size());
  return x;
}

// Each program makes calls whose values tell their sender and their number. Every result is checked
// against that, so a value that serves another call fails the test.
class Job {
 public:
  struct Process {
    std::unique_ptr<SimProgram> program;
    std::shared_ptr<Call> open;
    std::map<std::uint64_t, std::set<NodeId>> heard;  // by the number of the call
    std::vector<double> times;                        // of the answers
    std::vector<std::uint64_t> control_bytes;         // ... and the count at each
    std::uint64_t number = 0, refusals = 0;
    bool has_mixed = false;
  };

  Job(const std::vector<std::string>& settings, std::uint64_t seed, const LinkModel& links)
      : world(settings, seed, links) {}

  Process& start(NodeId id) {
    Process& process = processes.emplace_back();
    process.program = std::make_unique<SimProgram>(
        world, id, Values(1), [this, &process](SimProgram&, const Values&) { react(process); });
    return process;
  }
  void run(double seconds = 300) {
    for (NodeId i = processes.empty() ? 0 : world.experiment.nodes(); i < world.experiment.nodes();
         ++i)
      start(i);
    const auto ended = [](const Process& process) { return process.program->ended(); };
    while (!std::ranges::all_of(processes, ended) && world.seconds() < seconds) world.events.step();
  }

  SimProgram::World world;
  std::deque<Process> processes;
  std::uint64_t calls = 30, mix_every = 0;
  std::size_t length = 2;
  // The seconds before a call, which the test may still change.
  std::function<double(Process&)> prepare = [](Process&) { return 0.0; };

 private:
  Values values_of(NodeId node, std::uint64_t number) const {
    Values x(length, static_cast<double>(number));
    x.back() = node;
    return x;
  }

  void react(Process& process) {
    SimProgram& program = *process.program;
    if (const auto call = std::exchange(process.open, nullptr); call && program.refusal.empty()) {
      process.times.push_back(world.seconds());
      process.control_bytes.push_back(program.control_bytes_sent);
      std::set<NodeId>& heard = process.heard[process.number];
      for (const auto& [sender, from] : call->received) {
        EXPECT_EQ(values_in(from.message), values_of(sender, process.number));
        heard.insert(sender);
      }
    }
    process.refusals += program.refusal.empty() ? 0 : 1;
    process.number = program.state.neighbor_calls.position().calls;
    if (process.number >= calls) return program.close();
    process.has_mixed = mix_every > 0 && process.number % mix_every == 0 && !process.has_mixed;
    if (process.has_mixed) return program.ask(Kind::mix, Values(1));
    process.open = call_with(values_of(program.id(), process.number));
    process.open->is_round = true;
    world.after(prepare(process),
                [&program, call = process.open] { program.state.slot.submit({.call = call}); });
  }
};

std::vector<std::string> graph_of(const std::string& kind, NodeId nodes) {
  return {"shared.topology.kind=" + kind, "shared.topology.nodes=" + std::to_string(nodes)};
}

constexpr double kHop = 0.025;  // seconds
LinkModel distant_links() {
  LinkModel links;
  links.delay_s = kHop;
  return links;
}

// Every second node begins `lag` seconds after the others.
double control_bytes_per_call(NodeId nodes, double lag) {
  Job job(graph_of("ring", nodes), 1, distant_links());
  job.calls = 120;
  job.prepare = [&](Job::Process& process) {
    return process.number > 0 ? 0 : 10 - job.world.seconds() + lag * (process.program->id() % 2);
  };
  job.run();
  double bytes = 0;
  for (const Job::Process& process : job.processes) {
    EXPECT_EQ(process.times.size(), job.calls) << process.program->log;
    EXPECT_LT((process.times.at(119) - process.times.at(39)) / 80, 1.02 * kHop);
    bytes += static_cast<double>(process.control_bytes.at(119) - process.control_bytes.at(39));
  }
  return bytes / (80.0 * nodes);
}

// Neighbors that are out of phase send letters in pairs, and a pair may cost an acknowledgment.
TEST(NeighborCalls, ACallTakesOneHopAndItsControlBytesDoNotGrowWithTheNodes) {
  for (const double lag : {0.0, 2 * kHop}) {
    const double few = control_bytes_per_call(16, lag), many = control_bytes_per_call(64, lag);
    EXPECT_LT(many, 1.02 * few);
    std::printf("control bytes per call and node: %.1f of 16 nodes, %.1f of 64\n", few, many);
  }
}

// Node 0 sleeps before its first call. Returns the calls that each node has completed meanwhile.
std::vector<std::size_t> calls_beside_a_sleeper(NodeId nodes, bool one_way) {
  Job job(graph_of("ring", nodes), 1, distant_links());
  job.prepare = [=](Job::Process& process) {
    const NodeId i = process.program->id();
    if (one_way) {
      process.open->give.by_id = {{(i + 1) % nodes, 1}};
      process.open->take.by_id = {{(i + nodes - 1) % nodes, 1}};
    }
    return i == 0 && process.number == 0 ? 100.0 : 0.0;
  };
  job.run(50);
  std::vector<std::size_t> calls;
  for (const Job::Process& process : job.processes) calls.push_back(process.times.size());
  job.run();
  for (const Job::Process& process : job.processes) EXPECT_EQ(process.times.size(), job.calls);
  return calls;
}

TEST(NeighborCalls, ANodeRunsOneCallAheadForEachFurtherHopFromASleeper) {
  EXPECT_EQ(calls_beside_a_sleeper(8, false), (std::vector<std::size_t>{0, 0, 1, 2, 3, 2, 1, 0}));
  EXPECT_EQ(calls_beside_a_sleeper(8, true), (std::vector<std::size_t>{0, 0, 1, 2, 3, 4, 5, 6}));
}

TEST(NeighborCalls, ASenderWithoutSourcesWaitsOnceItsTargetHoldsEnough) {
  std::vector<std::string> settings = graph_of("path", 2);
  settings.emplace_back("local.link_window=4194304");
  Job job(settings, 1, distant_links());
  job.length = 1 << 18;  // 2 MiB
  job.prepare = [](Job::Process& process) {
    const bool listens = process.program->id() == 1;
    (listens ? process.open->give : process.open->take).by_id.emplace();
    return listens && process.number == 0 ? 100.0 : 0.0;
  };
  job.run(50);
  EXPECT_GE(job.processes[0].times.size(), 8u);
  EXPECT_LE(job.processes[0].times.size(), 12u);
  job.run();
  for (std::uint64_t call = 0; call < job.calls; ++call)
    EXPECT_EQ(job.processes[1].heard[call], std::set<NodeId>{0})
        << "the sender has closed long ago";
}

// A small cluster whose connections break, with a victim for further faults.
struct TroubledJob : Job {
  TroubledJob(const std::vector<std::string>& settings, std::uint64_t seed)
      : TroubledJob(settings, seed, RandomStream(seed, Purpose::simulation, 0, UINT32_MAX)) {}

  NodeId any_node() { return static_cast<NodeId>(draw.below(nodes)); }
  std::string logs() const {
    std::string all;
    for (const Process& process : processes)
      all += "node " + std::to_string(process.program->id()) + ": " + process.program->end + "\n" +
             process.program->log;
    return all;
  }
  // Of two survivors, each has heard the other in the same calls, and in all if they have an edge.
  void check_survivors() {
    for (NodeId i = 0; i < nodes; ++i) {
      if (i == victim) continue;
      ASSERT_EQ(processes[i].program->end, "stopped");
      ASSERT_EQ(processes[i].heard.size(), calls);
      ASSERT_EQ(processes[i].refusals, 0u);
    }
    for (NodeId i = 0; i < nodes; ++i)
      for (NodeId j = 0; j < i; ++j)
        for (std::uint64_t call = 0; call < calls && i != victim && j != victim; ++call) {
          const bool heard = processes[i].heard[call].contains(j);
          EXPECT_EQ(heard, processes[j].heard[call].contains(i)) << i << " " << j << " " << call;
          EXPECT_TRUE(heard || !world.experiment.graph.adjacent(i, j));
        }
  }

  RandomStream draw;
  const NodeId nodes = world.experiment.nodes(), victim = any_node();

 private:
  static std::vector<std::string> settings_of(const std::vector<std::string>& given,
                                              RandomStream& random) {
    const char* const kinds[] = {"ring", "complete", "exponential"};
    const char* const kind = kinds[random.below(3)];
    std::vector<std::string> all = graph_of(kind, static_cast<NodeId>(4 + random.below(5)));
    all.insert(all.end(), given.begin(), given.end());
    all.insert(all.end(), {"shared.chunk=128", "local.link_window=512"});
    return all;
  }
  TroubledJob(const std::vector<std::string>& settings, std::uint64_t seed, RandomStream random)
      : Job(settings_of(settings, random), seed, uneven_links()), draw(random) {
    length = 150;
    for (int cut = 0; cut < 20; ++cut)
      world.after(2 * draw.uniform(),
                  [this, a = any_node(), b = any_node()] { world.network.reset(a, b); });
  }
};

void in_each_way(const std::function<void(TroubledJob&)>& test,
                 const std::string& on_death = "drop") {
  // Each takes long, but even and odd seeds have different faults.
  const std::uint64_t seeds = std::max<std::uint64_t>(2, (program_seeds() + 5) / 6);
  for (const char* way : {"shared.synchrony.mode=bsp", "shared.mixing.steps=1",
                          "shared.synchrony.mode=auto", "shared.synchrony.mode=pairwise"})
    for (std::uint64_t seed = 1; seed <= seeds && !testing::Test::HasFailure(); ++seed) {
      SCOPED_TRACE(std::string(way) + ", seed " + std::to_string(seed));
      TroubledJob job({way, "shared.membership.on_death=" + on_death}, seed);
      test(job);
      EXPECT_FALSE(testing::Test::HasFailure()) << job.logs();
    }
}

TEST(NeighborCalls, TheyPairUpBetweenMixesThroughADeathAndCutConnections) {
  in_each_way([](TroubledJob& job) {
    job.mix_every = 3;
    job.prepare = [&job](Job::Process& process) {
      SimProgram& program = *process.program;
      if (program.id() == job.victim && process.number == 5 + job.world.seed % 6)
        job.world.after(0.1 * job.draw.uniform(),
                        [&program, silent = job.world.seed % 2 == 0] { program.kill(silent); });
      return 0.01 * job.draw.uniform();
    };
    job.run();
    job.check_survivors();
  });
}

TEST(NeighborCalls, ANodeThatReturnsTakesPartInAllCallsFromTheAnnouncedOne) {
  in_each_way([](TroubledJob& job) {
    job.calls = 120;
    const bool restarts = job.world.seed % 2 == 0;
    job.prepare = [&job, restarts](Job::Process& process) {
      SimProgram& program = *process.program;
      if (&process == &job.processes[job.victim] && process.number == 5 + job.world.seed % 6)
        job.world.after(0.1 * job.draw.uniform(), [&job, &program, restarts] {
          if (!restarts) return program.freeze(7 + job.draw.uniform());
          program.kill(job.world.seed % 4 == 0);
          job.world.after(3 * job.draw.uniform(), [&job] { job.start(job.victim); });
        });
      return 0.2 * job.draw.uniform();
    };
    job.run();
    job.check_survivors();
    Job::Process& back = restarts ? job.processes.back() : job.processes[job.victim];
    ASSERT_EQ(back.program->end, "stopped");
    const auto position = back.program->state.neighbor_calls.position();
    EXPECT_EQ(position.round, job.calls);
    ASSERT_GT(position.changed_at, 0u);
    ASSERT_LT(position.changed_at, job.calls);
    for (const NodeId j : job.world.experiment.graph.neighbors(job.victim)) {
      Job::Process& other = job.processes[j];
      EXPECT_EQ(other.program->state.neighbor_calls.position().changed_at, position.changed_at);
      for (std::uint64_t call = position.changed_at; call < job.calls; ++call)
        EXPECT_TRUE(back.heard[call].contains(j) && other.heard[call].contains(job.victim)) << call;
    }
  });
}

TEST(NeighborCalls, NoCallLacksANodeForWhichTheOthersWait) {
  for (const double absence : {0.1, 5.0}) {
    std::vector<std::string> settings = graph_of("ring", 6);
    settings.emplace_back("shared.membership.on_death=wait");
    Job job(settings, 1, distant_links());
    job.prepare = [&](Job::Process& process) {
      const NodeId i = process.program->id();
      process.open->give.by_id = {{(i + 1) % 6, 1}};  // so node 1 runs four calls ahead
      process.open->take.by_id = {{(i + 5) % 6, 1}};
      if (&process != &job.processes[2] || process.number != 7) return 0.0;
      job.world.after(1, [&process] { process.program->kill(); });
      job.world.after(1 + absence, [&job] { job.start(2); });
      return 2.0;
    };
    job.run();
    job.processes.back().heard.merge(job.processes[2].heard);
    job.processes[2].heard = job.processes.back().heard;
    for (NodeId i = 0; i < 6; ++i)
      for (std::uint64_t call = 0; call < job.calls; ++call)
        EXPECT_EQ(job.processes[i].heard[call], std::set<NodeId>{(i + 5) % 6}) << i << " " << call;
  }
}

// The victim is a member as soon as one of its edges is back, and another one comes seconds later.
TEST(NeighborCalls, NoCallLacksALateEdgeIfTheMembersWait) {
  const auto test = [](TroubledJob& job) {
    const Graph& graph = job.world.experiment.graph;
    const NodeId victim = job.victim,
                 far = graph.neighbors(victim)[job.draw.below(graph.neighbors(victim).size())];
    const auto fail = [&job, victim, far] {
      job.processes[victim].program->kill(job.draw.below(2) == 0);
      job.world.after(std::pow(10, 2 * job.draw.uniform() - 1), [&job, victim, far] {
        const Instant until = job.world.events.now() + seconds_of(1 + 2 * job.draw.uniform());
        job.world.network.block(victim, far, until);
        job.world.network.block(far, victim, until);
        job.start(victim);
      });
    };
    job.prepare = [&](Job::Process& process) {
      if (&process != &job.processes[victim] || process.number != 7) return 0.0;
      job.world.after(4, fail);  // its last letters have arrived
      return 5.0;
    };
    job.run();
    job.check_survivors();
    job.processes[victim].heard.merge(job.processes.back().heard);
    for (const NodeId j : graph.neighbors(victim))
      for (std::uint64_t call = 0; call < job.calls; ++call)
        ASSERT_TRUE(job.processes[victim].heard[call].contains(j) &&
                    job.processes[j].heard[call].contains(victim))
            << "edge " << victim << "-" << j << ", call " << call;
  };
  in_each_way(test, "wait");
}

TEST(NeighborCalls, MembersThatWaitGiveUpAnEdgeThatStaysDown) {
  std::vector<std::string> settings = graph_of("ring", 4);
  settings.insert(settings.end(), {"shared.membership.on_death=wait", "local.hold_limit=0"});
  Job job(settings, 1, distant_links());
  job.prepare = [&job](Job::Process& process) {
    if (process.program->id() == 0 && process.number == 7)
      for (const NodeId end : {0u, 1u}) job.world.network.block(end, 1 - end, seconds_of(1000));
    return 0.0;
  };
  job.run();
  for (const Job::Process& process : job.processes)
    EXPECT_EQ(process.program->end, "stopped") << process.program->log;
  EXPECT_EQ(job.processes[0].heard[job.calls - 1], std::set<NodeId>{3});
}

TEST(NeighborCalls, AProgramThatClosesEndsTheWaitForAnEdge) {
  for (const double closes_after : {0.0, 1.0, 2.0, 3.0, 4.0, 6.0, 9.0}) {
    SCOPED_TRACE(closes_after);
    std::vector<std::string> settings = graph_of("ring", 4);
    settings.emplace_back("shared.membership.on_death=wait");
    Job job(settings, 1, distant_links());
    double closed_at = 0;
    job.prepare = [&](Job::Process& process) {
      if (process.program->id() != 2 || process.number != 7) return 0.0;
      for (const NodeId end : {0u, 1u}) job.world.network.block(end, 1 - end, seconds_of(1000));
      job.world.network.reset(0, 1);
      closed_at = job.world.seconds() + closes_after;
      job.world.after(closes_after, [&process] { process.program->close(); });
      return 1000.0;
    };
    job.run();
    for (const Job::Process& process : job.processes)
      EXPECT_EQ(process.program->end, "stopped") << process.program->log;
    EXPECT_LT(job.world.seconds() - closed_at, 3);
  }
}

// The others hear of the stop while all nodes are still present, so it is old news later.
TEST(NeighborCalls, NobodyWaitsForANodeThatHasStoppedTheRun) {
  for (const double dies_after : {0.0, 0.05, 0.1}) {
    SCOPED_TRACE(dies_after);
    std::vector<std::string> settings = graph_of("ring", 4);
    settings.emplace_back("shared.membership.on_death=wait");
    Job job(settings, 1, distant_links());
    job.prepare = [&](Job::Process& process) {
      if (process.program->id() != 2 || process.number != 7) return 0.0;
      for (const NodeId end : {0u, 1u}) job.world.network.block(end, 1 - end, seconds_of(1000));
      job.world.network.reset(0, 1);
      job.world.after(5, [&process] { process.program->close(); });
      job.world.after(5 + dies_after, [&job] { job.processes[1].program->kill(); });
      return 1000.0;
    };
    job.run();
    EXPECT_LT(job.world.seconds(), 20) << job.processes[0].program->log;
  }
}

TEST(NeighborCalls, AMismatchEndsTheRunWithOneTextOnAllNodes) {
  in_each_way([](TroubledJob& job) {
    job.prepare = [&job](Job::Process& process) {
      if (process.program->id() == job.victim && process.number == 9) process.open->name = "other";
      return 0.1 * job.draw.uniform();
    };
    job.run();
    const std::string& text = job.processes[0].program->end;
    EXPECT_NE(text.find("node " + std::to_string(job.victim) + ": other with 150 values"),
              std::string::npos);
    for (const Job::Process& process : job.processes) EXPECT_EQ(process.program->end, text);
  });
}

// 8 kB every 10 ms are eight times what the link carries.
TEST(NeighborCalls, ASlowLinkDropsOldValuesOfCallsThatDoNotWait) {
  LinkModel links = distant_links();
  links.bandwidth = 1e5;
  Job job(graph_of("path", 2), 1, links);
  job.prepare = [](Job::Process&) { return 1000.0; };
  job.run(2);
  double oldest = 0;
  std::set<double> arrived;
  for (int tick = 0; tick < 1000; ++tick)
    job.world.after(0.01 * tick, [&] {
      for (NodeId i = 0; i < 2; ++i) {
        embedding::ProgramState& state = job.processes[i].program->state;
        const auto call = call_with(Values(1000, job.world.seconds()));
        ASSERT_TRUE(state.newest_values.swap(*call, state.slot.neighbors()));
        state.slot.wake_node();
        if (!call->received.contains(1 - i)) continue;
        const double made_at = values_in(call->received[1 - i].message)[0];
        arrived.insert(made_at);
        oldest = std::max(oldest, job.world.seconds() - made_at);
      }
    });
  job.run(13);
  EXPECT_LT(oldest, 0.4) << "a message takes 0.1 s";
  EXPECT_GT(arrived.size(), 40u);
}

TEST(NeighborCalls, TheHeadOfALetterIsReadBackOrRefused) {
  embedding::Letter letter{
      7, 3, 2, 1, 5, 99, -0.5, false, true, true, *call_with(Values(6))->for_all};
  letter.message.shape = {2, 3};
  const std::vector<std::uint64_t> words = embedding::encode_head(letter);
  const auto read = [](const std::vector<std::uint64_t>& head, std::uint64_t most = 6) {
    return embedding::decode_head(std::as_bytes(std::span(head)), most);
  };
  EXPECT_FALSE(read(words, 5));
  for (std::size_t size = 0; size < words.size(); ++size)
    EXPECT_EQ(read({words.begin(), words.begin() + static_cast<long>(size)}).has_value(),
              size == words.size() - 2);
  // Whatever is accepted is written in the same way again, apart from the age.
  for (std::size_t bit = 0; bit <= 64 * words.size(); ++bit) {
    std::vector<std::uint64_t> changed = words;
    if (bit < 64 * words.size()) changed[bit / 64] ^= std::uint64_t{1} << bit % 64;
    auto head = read(changed);
    ASSERT_TRUE(head || changed != words);
    if (!head || head->letter.message.made_at) continue;
    embedding::Message& message = head->letter.message;
    message.values = embedding::allocate(head->count * size_of(message.type));
    EXPECT_EQ(embedding::encode_head(head->letter), changed);
  }
}

}  // namespace starling::tests::neighbor_calls
