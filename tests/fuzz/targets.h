#pragma once

#include <cstddef>
#include <span>
#include <string_view>

// Parsers under test. A target accepts any bytes. It aborts if a parser breaks its contract.
// A crash, an unexpected exception and a timeout are failures, too.
namespace starling::tests {

using Bytes = std::span<const std::byte>;

struct FuzzTarget {
  std::string_view name;
  void (*run)(Bytes input);
};

std::span<const FuzzTarget> frame_targets();
std::span<const FuzzTarget> graph_targets();
std::span<const FuzzTarget> file_targets();
std::span<const FuzzTarget> member_targets();
std::span<const FuzzTarget> sealed_targets();

inline std::string_view text_of(Bytes input) {
  return {reinterpret_cast<const char*>(input.data()), input.size()};
}

// Returns null if there is no target of this name.
inline const FuzzTarget* find_target(std::string_view name) {
  for (const auto& targets :
       {frame_targets(), graph_targets(), file_targets(), member_targets(), sealed_targets()})
    for (const FuzzTarget& target : targets)
      if (target.name == name) return &target;
  return nullptr;
}

}  // namespace starling::tests
