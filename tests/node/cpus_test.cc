#include "node/data/experiment/cpu_affinity.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <map>
#include <string>
#include <thread>

#include "node/cli/error.h"
#include "node/data/experiment/core_share.h"

namespace starling::tests::cpus_test {
namespace {

cpu_set_t allowed() {
  cpu_set_t set;
  CPU_ZERO(&set);
  sched_getaffinity(0, sizeof set, &set);
  return set;
}

int highest(const cpu_set_t& set) {
  int cpu = CPU_SETSIZE - 1;
  while (cpu > 0 && !CPU_ISSET(cpu, &set)) --cpu;
  return cpu;
}

// Runs in a new thread, because a thread may not be able to undo the restriction.
template <class Body>
void aside(Body body) {
  std::thread(body).join();
}

std::string complaint(const std::string& cpus) {
  std::string said = "nothing";
  aside([&] {
    try {
      pin_to_cpus(cpus);
    } catch (const ConfigError& error) {
      said = error.what();
    }
  });
  return said;
}

TEST(Cpus, RestrictsAThreadAndTheThreadsThatItStarts) {
  const int cpu = highest(allowed());
  aside([&] {
    pin_to_cpus(std::to_string(cpu));
    aside([&] {
      const cpu_set_t now = allowed();
      EXPECT_EQ(CPU_COUNT(&now), 1);
      EXPECT_TRUE(CPU_ISSET(cpu, &now));
    });
  });
}

TEST(Cpus, AnyKeepsAllCpus) {
  const cpu_set_t before = allowed();
  aside([&] {
    pin_to_cpus("any");
    const cpu_set_t now = allowed();
    EXPECT_TRUE(CPU_EQUAL(&before, &now));
  });
}

TEST(Cpus, NumaSelectsTheCpusOfANode) {
  std::ifstream file("/sys/devices/system/node/node0/cpulist");
  std::string list;
  if (!std::getline(file, list) || list.empty()) GTEST_SKIP() << "this host reports no NUMA node 0";
  if (complaint(list) != "nothing") GTEST_SKIP() << "this process may not use all of NUMA node 0";
  cpu_set_t by_list, by_name;
  aside([&] {
    pin_to_cpus(list);
    by_list = allowed();
  });
  aside([&] {
    pin_to_cpus("numa:0");
    by_name = allowed();
  });
  EXPECT_TRUE(CPU_EQUAL(&by_list, &by_name));
}

TEST(Cpus, RefusesMalformedListsAndMissingCpus) {
  for (const std::string cpus : {"", "two", "3-1", "0,", "0-", "-1", "99999", "0 1"})
    EXPECT_EQ(complaint(cpus),
              "local.cpus = \"" + cpus + "\": expected any, a list such as 0-3,8, or numa:N");
  const int beyond = highest(allowed()) + 1;
  EXPECT_TRUE(complaint(std::to_string(beyond))
                  .starts_with("local.cpus = \"" + std::to_string(beyond) +
                               "\": this process may only use CPUs "));
  for (const std::string cpus : {"numa:", "numa:9999", "numa:0/../node0"})
    EXPECT_NE(complaint(cpus).find("this host"), std::string::npos) << complaint(cpus);
}

using Texts = std::map<std::string, std::string>;

std::optional<unsigned> cores_with(const std::string& membership, const Texts& files) {
  const std::filesystem::path root = ::testing::TempDir() + "cgroups-" + std::to_string(getpid());
  const auto write = [&](const std::filesystem::path& file, const std::string& text) {
    std::filesystem::create_directories((root / file).parent_path());
    std::ofstream(root / file) << text;
  };
  write("proc/self/cgroup", membership);
  for (const auto& [file, text] : files) write("sys/fs/cgroup/" + file, text);
  const auto cores = cores_of_cgroups(root);
  std::filesystem::remove_all(root);
  return cores;
}

TEST(Cores, AreThoseOfTheStrictestCgroup) {
  EXPECT_EQ(cores_with("0::/\n", {{"cpu.max", "max 100000\n"}}), std::nullopt);
  EXPECT_EQ(cores_with("0::/unseen\n", {{"cpu.max", "50000 100000\n"}}), 1U);
  EXPECT_EQ(cores_with("0::/a/b\n",
                       {{"a/cpu.max", "250000 100000\n"}, {"a/b/cpu.max", "800000 100000\n"}}),
            3U);
  Texts first = {{"cpu/a/cpu.cfs_quota_us", "400000\n"}, {"cpu/a/cpu.cfs_period_us", "100000\n"}};
  EXPECT_EQ(cores_with("5:cpuset:/b\n4:cpu,cpuacct:/a\n0::/\n", first), 4U);
  EXPECT_EQ(cores_with("5:cpuset:/a\n", first), std::nullopt);
  first.begin()->second = "none";
  EXPECT_EQ(cores_with("4:cpu:/a\n", first), std::nullopt);
}

// Of node 0.
unsigned threads_with(const std::vector<std::string>& hosts, std::vector<std::string> set = {},
                      const Texts& variables = {}) {
  ConfigSources sources;
  sources.file = "test.toml";
  sources.text =
      "[shared.objective]\nkind = \"reference_quadratic\"\n[shared.topology]\nnodes = 3\n";
  sources.set = std::move(set);
  Config config = load_config(sources);
  for (const std::string& host : hosts) {
    NodeAddress& node = config.nodes.emplace_back();
    node.id = static_cast<NodeId>(config.nodes.size() - 1);
    node.listen = "tcp://" + host + ":" + std::to_string(7000 + node.id);
  }
  for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
  const unsigned threads = threads_of(config, 0);
  for (const auto& [name, value] : variables) unsetenv(name.c_str());
  return threads;
}

TEST(Cores, AreDividedOnlyAmongNodesThatMayUseThem) {
  EXPECT_EQ(share_of_cores(4, {}, 4, {.own_cpus = 3, .all = 3}), 4U);
  EXPECT_EQ(share_of_cores(8, {}, 4, {.own_cpus = 2, .all = 3}), 4U) << "two on each socket";
  EXPECT_EQ(share_of_cores(8, {}, 4, {.all = 3}), 2U) << "all inherit one mask";
  EXPECT_EQ(share_of_cores(8, {}, 4, {}), 2U) << "the others have not started";
  EXPECT_EQ(share_of_cores(8, {}, 2, {.own_cpus = 5, .all = 6}), 4U) << "beside another run";
  EXPECT_EQ(share_of_cores(64, 4, 4, {.own_cgroup = 3, .all = 3}), 4U);
  EXPECT_EQ(share_of_cores(64, 4, 4, {.all = 3}), 1U);
}

TEST(Cores, OfOtherNodesAreInTheirStatus) {
  const std::filesystem::path root = ::testing::TempDir() + "proc-" + std::to_string(getpid());
  const auto add = [&](const char* id, const char* name, const char* mask, const char* cgroup) {
    std::filesystem::create_directories(root / "proc" / id);
    std::ofstream(root / "proc" / id / "comm") << name << '\n';
    std::ofstream(root / "proc" / id / "status") << "Pid:\t1\nCpus_allowed:\t" << mask << '\n';
    std::ofstream(root / "proc" / id / "cgroup") << cgroup << '\n';
  };
  add("10", "starling-node", "00,0000000f", "0::/a");
  add("11", "starling-node", "0f,000000f0", "0::/a");
  add("12", "starling-node", "00,00000018", "0::/b");
  add("13", "bash", "f0,00000000", "0::/c");
  std::filesystem::create_directory_symlink("10", root / "proc/self");
  const Neighbors found = neighbors_of_process(root);
  std::filesystem::remove_all(root);
  EXPECT_EQ(std::tuple(found.all, found.own_cpus, found.own_cgroup), std::tuple(2U, 1U, 1U));
}

TEST(Cores, AreDividedAmongTheNodesOfAHost) {
  const cpu_set_t cpus = allowed();
  const unsigned all =
      std::min(static_cast<unsigned>(CPU_COUNT(&cpus)), cores_of_cgroups().value_or(CPU_SETSIZE));
  const unsigned half = std::max(all / 2, 1U);
  EXPECT_EQ(threads_with({"a", "b", "b"}), all);
  EXPECT_EQ(threads_with({"a", "b", "a"}), half);
  EXPECT_EQ(threads_with({"a", "b", "a"}, {"local.cpus=numa:0"}), all);
  EXPECT_EQ(threads_with({"a", "b", "a"}, {"local.threads=7"}), 7U);
  EXPECT_EQ(threads_with({"a", "b", "c"}, {"local.threads=1"}), 1U);
  EXPECT_EQ(threads_with({}, {}, {{"SLURM_STEP_TASKS_PER_NODE", "2(x1),1"}}), half);
  EXPECT_EQ(threads_with({"a", "b", "c"}, {}, {{"SLURM_CPUS_PER_TASK", "1"}}), 1U);
  EXPECT_EQ(threads_with({"a", "a", "a"}, {},
                         {{"SLURM_CPUS_PER_TASK", "2"}, {"SLURM_STEP_NUM_TASKS", "3"}}),
            std::min(all, 2U));
  aside([&] {
    pin_to_cpus(std::to_string(highest(cpus)));
    EXPECT_EQ(threads_with({"a", "b", "c"}), 1U);
  });
}

}  // namespace
}  // namespace starling::tests::cpus_test
