#include "consensus/objectives/network/plan.h"

#include <charconv>
#include <string>

#include "consensus/objectives/objective.h"

namespace starling::objectives {
namespace {

constexpr std::uint64_t kMostParameters = std::uint64_t{1} << 32;
constexpr std::uint64_t kMostUnits = 1'000'000, kMostLayers = 64;

const Activation kActivations[] = {{"relu", 2}, {"gelu", 2}, {"tanh", 1}};

[[noreturn]] void refuse_hidden(const std::string& hidden) {
  throw ObjectiveError("objective.hidden = " + hidden + ": must list up to " +
                       std::to_string(kMostLayers) + " numbers from 1 to " +
                       std::to_string(kMostUnits) + ", such as \"256,128\"");
}

}  // namespace

const Activation& find_activation(std::string_view name) {
  for (const Activation& entry : kActivations)
    if (entry.name == name) return entry;
  throw ObjectiveError("objective.activation = " + std::string(name) +
                       ": must be relu, gelu or tanh");
}

std::vector<std::uint64_t> parse_units(const std::string& hidden) {
  std::vector<std::uint64_t> units;
  for (const char *at = hidden.data(), *end = at + hidden.size(); at < end; ++at) {
    std::uint64_t count = 0;
    const auto [after, error] = std::from_chars(at, end, count);
    if (error != std::errc() || count < 1 || count > kMostUnits || units.size() == kMostLayers ||
        (after != end && (*after != ',' || after + 1 == end)))
      refuse_hidden(hidden);
    units.push_back(count);
    at = after;
  }
  return units;
}

Shape StagePlan::output() const {
  switch (kind) {
    case Kind::dense:
      return {1, 1, units};
    case Kind::convolution:
      return {input.height, input.width, units};
    case Kind::max:
    case Kind::average:
      return {input.height / side, input.width / side, input.channels};
    case Kind::normalization:
    case Kind::activation:
      break;
  }
  return input;
}

std::uint64_t StagePlan::inputs() const {
  return kind == Kind::convolution ? side * side * input.channels : input.values();
}

Extent StagePlan::extent() const {
  if (kind == Kind::dense || kind == Kind::convolution) return {inputs() * units + units, 0};
  if (kind == Kind::normalization) return {2 * input.channels, gossip ? 2 * input.channels : 0};
  return {};
}

std::vector<Extent> positions(const Plan& plan) {
  std::vector<Extent> begins{{}};
  for (const StagePlan& stage : plan) {
    const Extent own = stage.extent(), at = begins.back();
    begins.push_back({at.parameters + own.parameters, at.statistics + own.statistics});
    if (begins.back().parameters > kMostParameters)
      throw ObjectiveError("objective.hidden, objective.layers: the network has more than " +
                           std::to_string(kMostParameters) + " parameters");
  }
  const std::uint64_t parameters = begins.back().parameters;
  for (Extent& begin : begins) begin.statistics += parameters;
  return begins;
}

}  // namespace starling::objectives
