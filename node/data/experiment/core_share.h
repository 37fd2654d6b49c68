#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

#include "node/config/config.h"

namespace starling::experiment {

// The cores that the cgroups of this process allow, rounded up. Nothing: they set no limit.
//
// root      of the file system that has proc/ and sys/
std::optional<unsigned> cores_of_cgroups(const std::filesystem::path& root = "/");

// By its CPU mask and its cgroups.
unsigned usable_cores();

// Other nodes that run on this host, by whether they have their own CPUs or their own cgroup.
struct Neighbors {
  unsigned own_cpus = 0, own_cgroup = 0, all = 0;
};
// The processes with the name of this one.
Neighbors neighbors_of_process(const std::filesystem::path& root = "/");

// The share of one of so many nodes. It divides its CPUs and its quota only with the nodes that may
// use them, too. A node that has not started yet counts as one of these.
unsigned share_of_cores(unsigned cpus, std::optional<unsigned> quota, unsigned nodes,
                        const Neighbors& neighbors);

// local.threads, also for "auto": that share, unless local.cpus or Slurm have given each node cores
// of its own.
//
// node      nothing: this process simulates all nodes
unsigned threads_of(const Config& config, std::optional<std::uint32_t> node);

}  // namespace starling::experiment
