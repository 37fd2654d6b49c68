#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "modules.h"

namespace starling::config {

// The id of this node and the number of nodes, as the program that started it tells them.
struct Identity {
  struct Value {
    std::uint32_t number = 0;
    std::string source;  // "SLURM_PROCID", for messages
  };
  std::optional<Value> id, size;
};

// Looks for torchrun, mpirun, srun, Kubernetes and others, in this order: the first two may run in
// a job of Slurm, whose variables then count hosts and not nodes. Without any of them, the number
// behind the last dash of the host name is the id ("starling-3").
//
// variable  the value of an environment variable, or null
// Errors    ConfigError if a variable is no whole number.
Identity find_identity(const std::function<const char*(const char*)>& variable,
                       std::string_view host_name);
// Of this process.
Identity find_identity();

// The id of this node: the given one, or that of the identity.
//
// Errors  ConfigError if neither is there, or if the id is not below `nodes`.
Identity::Value require_id(std::optional<std::uint64_t> given, const Identity& identity,
                           std::uint32_t nodes);

}  // namespace starling::config
