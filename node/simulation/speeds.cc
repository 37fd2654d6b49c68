#include "node/simulation/speeds.h"

#include <cmath>
#include <regex>

#include "node/cli/error.h"

namespace starling::simulation {

double Speeds::slowest_gradient_s() const {
  double most = 1;
  for (const auto& [node, factor] : slow) most = std::max(most, factor);
  return most * gradient_s;
}

Speeds::Kind Speeds::kind_of(const std::string& name) {
  static const std::map<std::string, Kind> kinds{{"constant", Kind::constant},
                                                 {"uniform", Kind::uniform},
                                                 {"exponential", Kind::exponential},
                                                 {"geometric", Kind::geometric},
                                                 {"heavy", Kind::heavy},
                                                 {"load", Kind::load}};
  const auto found = kinds.find(name);
  if (found == kinds.end()) throw ConfigError("--speeds = \"" + name + "\": allowed are " + kKinds);
  return found->second;
}

void read_slow(const std::string& text, NodeId nodes, Speeds& speeds, LinkModel& link) {
  static const std::regex form(R"((\d{1,9})(?:-(\d{1,9}))?:(\d{1,6}(?:\.\d{1,6})?))");
  std::smatch found;
  if (!std::regex_match(text, found, form))
    throw ConfigError("--slow = \"" + text +
                      "\": allowed are NODE:FACTOR and NODE-NODE:FACTOR, as in 3:10 and 0-1:50");
  const auto node = [&](const std::string& digits) {
    const auto id = static_cast<NodeId>(std::stoul(digits));
    if (id >= nodes)
      throw ConfigError("--slow = \"" + text + "\": no node " + digits + "; allowed are 0 to " +
                        std::to_string(nodes - 1));
    return id;
  };
  const NodeId first = node(found[1]);
  const double factor = std::stod(found[3]);
  if (found[2].matched)
    link.slow[std::minmax({first, node(found[2])})] = factor;
  else
    speeds.slow[first] = factor;
}

GradientTimes::GradientTimes(const Speeds& speeds, NodeId node, RandomStream stream)
    : kind_(speeds.kind),
      mean_s_(speeds.gradient_s * (speeds.slow.contains(node) ? speeds.slow.at(node) : 1)),
      period_(seconds_of(50 * speeds.gradient_s)),
      stream_(stream) {}

Instant GradientTimes::next(Instant now) {
  using Kind = Speeds::Kind;
  const double u = stream_.uniform();
  double factor = 1;
  switch (kind_) {
    case Kind::constant:
      break;
    case Kind::uniform:
      factor = 0.5 + u;
      break;
    case Kind::exponential:
      factor = -std::log1p(-u);
      break;
    case Kind::geometric:
      factor = 0.25 * (1 + std::floor(std::log1p(-u) / std::log(0.75)));
      break;
    case Kind::heavy:
      factor = std::pow(1 - u, -1 / 1.5) / 3;
      break;
    case Kind::load:
      if (now >= period_ends_) {
        busy_ = u < 0.125;
        period_ends_ = now + period_;
      }
      factor = busy_ ? 10 : 1;
      break;
  }
  return seconds_of(mean_s_ * factor);
}

}  // namespace starling::simulation
