#include "node/data/experiment/core_share.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <thread>
#include <utility>

#include "node/config/device_name.h"
#include "topology/text.h"

namespace starling::experiment {

namespace {

// Version 2 writes "QUOTA PERIOD" or "max PERIOD"; version 1 has two files, and -1 for no limit.
std::optional<unsigned> cores_of_cgroup(const std::filesystem::path& folder) {
  std::int64_t quota = 0, period = 0;
  if (std::ifstream both(folder / "cpu.max"); both) {
    both >> quota >> period;
  } else {
    std::ifstream(folder / "cpu.cfs_quota_us") >> quota;
    std::ifstream(folder / "cpu.cfs_period_us") >> period;
  }
  if (quota <= 0 || period <= 0) return std::nullopt;
  return static_cast<unsigned>(std::min<std::int64_t>((quota - 1) / period + 1, CPU_SETSIZE));
}

unsigned allowed_cpus() {
  cpu_set_t allowed;
  return sched_getaffinity(0, sizeof allowed, &allowed) == 0
             ? static_cast<unsigned>(CPU_COUNT(&allowed))
             : std::thread::hardware_concurrency();
}

std::optional<unsigned> quota_of_process() {
  static const std::optional<unsigned> kQuota = cores_of_cgroups();  // a simulation asks often
  return kQuota;
}

std::string content_of(const std::filesystem::path& file) {
  std::ostringstream text;
  text << std::ifstream(file).rdbuf();
  return text.str();
}

// The hexadecimal digits of its mask. All processes of a host have equally many.
std::string mask_of(const std::filesystem::path& process) {
  std::ifstream status(process / "status");
  std::string word;
  while (status >> word && word != "Cpus_allowed:") continue;
  return status >> word ? word : "";
}

bool are_disjoint(const std::string& a, const std::string& b) {
  const auto bits = [](char digit) {
    return std::isxdigit(digit) ? std::stoi(std::string(1, digit), nullptr, 16) : 0;
  };
  return !a.empty() && a.size() == b.size() &&
         std::ranges::equal(a, b, [&](char x, char y) { return (bits(x) & bits(y)) == 0; });
}

}  // namespace

unsigned usable_cores() { return share_of_cores(allowed_cpus(), quota_of_process(), 1, {}); }

Neighbors neighbors_of_process(const std::filesystem::path& root) {
  std::error_code error;
  const auto self = std::filesystem::canonical(root / "proc/self", error);
  const std::string name = content_of(self / "comm"), mask = mask_of(self),
                    cgroup = content_of(self / "cgroup");
  Neighbors found;
  for (const auto& entry : std::filesystem::directory_iterator(self.parent_path(), error)) {
    const std::filesystem::path& process = entry.path();
    if (process == self || !number_in<unsigned>(process.filename().string()) ||
        content_of(process / "comm") != name)
      continue;
    ++found.all;
    found.own_cpus += are_disjoint(mask, mask_of(process));
    found.own_cgroup += content_of(process / "cgroup") != cgroup;
  }
  return found;
}

// Some of the neighbors may belong to another run. So those that surely share count in any case.
unsigned share_of_cores(unsigned cpus, std::optional<unsigned> quota, unsigned nodes,
                        const Neighbors& neighbors) {
  const auto sharers = [&](unsigned apart) {
    return std::min(std::max(nodes - std::min(apart, nodes), 1 + neighbors.all - apart), nodes);
  };
  const unsigned share = cpus / sharers(neighbors.own_cpus);
  return std::max(quota ? std::min(share, *quota / sharers(neighbors.own_cgroup)) : share, 1U);
}

// A line is "NUMBER:CONTROLLERS:PATH". Each cgroup above that path limits the process, too. A
// container may see its own cgroup as the top one.
std::optional<unsigned> cores_of_cgroups(const std::filesystem::path& root) {
  std::optional<unsigned> least;
  std::ifstream lines(root / "proc/self/cgroup");
  for (std::string number, controllers, path; std::getline(lines, number, ':') &&
                                              std::getline(lines, controllers, ':') &&
                                              std::getline(lines, path);) {
    if (!controllers.empty() && ("," + controllers + ",").find(",cpu,") == std::string::npos)
      continue;
    const std::filesystem::path top = root / "sys/fs/cgroup" / (controllers.empty() ? "" : "cpu");
    for (auto below = std::filesystem::path(path).relative_path();; below = below.parent_path()) {
      if (const auto cores = cores_of_cgroup(top / below))
        least = std::min(*cores, least.value_or(*cores));
      if (below.empty()) break;
    }
  }
  return least;
}

unsigned threads_of(const Config& config, std::optional<std::uint32_t> node) {
  if (!is_auto(config, "local.threads")) return static_cast<unsigned>(config.local.threads);
  unsigned cpus = allowed_cpus();
  const char* const of_task = std::getenv("SLURM_CPUS_PER_TASK");
  if (const auto granted = of_task ? number_in<unsigned>(of_task) : std::nullopt) {
    // A launcher inside the task, or `starling run`, shares the cores of that task.
    cpus = std::min(cpus, *granted);
    const char* const tasks = std::getenv("SLURM_STEP_NUM_TASKS");
    if (tasks && number_in<std::uint32_t>(tasks) == config.shared.topology.nodes) node.reset();
  }
  const unsigned nodes = node && config.local.cpus == "any" ? nodes_on_host(config, *node) : 1;
  const std::optional<unsigned> quota = quota_of_process();
  const bool may_have_own =
      nodes > 1 && (quota || std::cmp_less(cpus, sysconf(_SC_NPROCESSORS_ONLN)));
  return share_of_cores(cpus, quota, nodes, may_have_own ? neighbors_of_process() : Neighbors());
}

}  // namespace starling::experiment
