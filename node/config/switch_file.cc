#include <cstdlib>

#include "consensus/execution/requirements.h"
#include "node/config/config.h"
#include "node/config/options.h"

namespace starling::config {

namespace {

// A switch keeps the weights of the nodes, which change with their rows.
void require_changeable_graph(const Settings& settings) {
  const std::string fixed = ": the graph cannot change during the run";
  if (const WayEntry& way = way_of(settings); !way.allows(Feature::switches))
    throw ConfigError(way.selected_by(settings)->text + fixed);
  if (settings.synchrony.balances_rows())
    throw ConfigError("shared.synchrony.balance = \"speed\"" + fixed);
}

}  // namespace

Settings switched_settings(const Settings& now, const std::string& text) {
  const std::string nodes = "shared.topology.nodes";
  ConfigSources sources;
  sources.text = text;
  sources.set = {"shared.objective.kind=reference_quadratic"};  // needs no data
  const auto given = parse_toml(text, "switch file", "").entries;
  // Before load_config() builds the graph: a member could ask for a huge one.
  const std::string count = std::to_string(now.topology.nodes);
  for (const RawEntry& entry : given)
    if (entry.key == nodes && std::atof(entry.value.text.c_str()) != now.topology.nodes)
      throw ConfigError(nodes + " = " + printable(entry.value.text) +
                        ": a switch cannot change the number of nodes, " + count);
  sources.set.push_back(nodes + "=" + count);
  const Config config = load_config(sources);
  for (const auto& [key, value] : config.values)
    if (value.origin != "default" && value.origin != "--set" &&
        !key.starts_with("shared.topology.") && !key.starts_with("shared.mixing."))
      throw ConfigError(value.origin + ": " + shown(config, key) +
                        "a switch changes only shared.topology and shared.mixing");
  require_changeable_graph(now);
  require_changeable_graph(config.shared);
  Settings then = now;
  then.topology = config.shared.topology;
  then.mixing = config.shared.mixing;
  return then;
}

}  // namespace starling::config
