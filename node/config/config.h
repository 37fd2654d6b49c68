#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "consensus/program/settings.h"
#include "node/cli/cli.h"
#include "node/cli/error.h"
#include "node/config/book.h"
#include "node/config/identity.h"
#include "node/config/run_plan.h"

namespace starling::config {

// [local]: settings that may differ from node to node. The list of keys works like those of
// consensus/program/settings.h.
struct LocalSettings {
  std::string device = "cpu", tensor_cores = "none", cpus = "any";
  int threads = 1;
  std::string solver = "gradient";
  double grace = 1, silence_limit = 5, grace_max = 30;
  std::uint64_t link_window = 128 << 20;
  double start_limit = 60, hold_limit = 60, stall_limit = 3600, notice = 30;
  std::string data, labels, site;
  std::uint64_t min_rows = 0, min_level_rows = 0;  // 0: not given
  std::string data_store, test_data, test_labels, switch_file, secret_key_file, bind;
  std::string proxy, proxy_password_file, web, web_token_file;
  std::string listen, join, token_file;
  std::string on_jump = "auto";

  template <class Keys>
  void list_keys(Keys& key) {
    constexpr double kDay = 86400;
    key("device", device,
        "where gradients are computed: cpu, cuda, cuda:N, or cuda:auto for the GPUs in turn");
    key("tensor_cores", tensor_cores, "on a GPU: faster matrix products with less precision")
        .one_of("none tf32 bf16");
    key("cpus", cpus, "the CPUs that this process may use: any, a list such as 0-3,8, or numa:N");
    key("threads", threads,
        "threads that compute; auto: this node's share of the cores, but 1 for a solver of single "
        "rows, which is not reproducible with more")
        .from(1, 1024)
        .or_auto();
    key("solver", solver, "how local steps are computed")
        .one_of("gradient hogwild atomic striped locked");
    key("grace", grace,
        "seconds after which a neighbor is dead if its connection has closed, and else suspect; "
        "slow links get more")
        .above(0, kDay);
    key("silence_limit", silence_limit,
        "seconds after which a silent neighbor is dead, at least the grace; if you set only the "
        "grace, that counts here, too")
        .above(0, kDay);
    key("grace_max", grace_max, "most seconds to which a slow link may raise these two limits")
        .above(0, kDay);
    key("link_window", link_window,
        "most bytes in flight, per stream and link; beyond 1 MiB only as bandwidth and delay need")
        .from(64, 1e12);
    key("start_limit", start_limit,
        "seconds to wait for all nodes at the first start; then the run ends, or starts without "
        "them if min_nodes allows it")
        .above(0, 1e9);
    key("hold_limit", hold_limit,
        "seconds to wait while too few nodes are present, or for lost private rows; 0: give up at "
        "once")
        .from(0, 1e9);
    key("stall_limit", stall_limit,
        "seconds to wait for a neighbor that is alive but sends no vector; 0: no limit. A program "
        "has none by default, except 600 s while others wait at their end")
        .from(0, 1e9);
    key("notice", notice,
        "seconds from SIGTERM until the host is gone; a program that leaves hands over its steps "
        "until 15 s before that, or for the first half")
        .above(0, kDay);
    key("on_jump", on_jump,
        "a merge of parts that have drifted far apart, or in pairwise gossip a change that makes x "
        "100 times larger; drop: the call raises; auto: drop in an open job or with attach")
        .one_of("auto keep drop");
    key("data", data, "samples of this node only, instead of shared.objective.data; {id} is its id")
        .file();
    key("labels", labels, "labels of an IDX or NPY file in local.data; {id} is its id").file();
    key("site", site, "name of this node on the live page, and its level with site_effects")
        .literal();
    key("min_rows", min_rows,
        "fewest rows of local.data with which this node takes part; with missing = mean, also the "
        "fewest measured values in a column; default: 10 between sites that exchange keys")
        .from(1)
        .optional();
    key("min_level_rows", min_level_rows,
        "fewest rows of each class and level in local.data, and of any other small cell; default: "
        "3 between sites that exchange keys")
        .from(1)
        .optional();
    key("data_store", data_store, "folder that keeps the rows on its disk instead of in memory")
        .file();
    key("test_data", test_data,
        "held-out rows, on which the model is measured; {id} is the id of this node")
        .file();
    key("test_labels", test_labels, "labels of the test samples; label=COLUMN of a CSV file")
        .file();
    key("switch_file", switch_file, "new graph or weights for the running cluster").file();
    key("secret_key_file", secret_key_file, "secret key of this node; required with public keys")
        .file();
    key("listen", listen, "opens a job at HOST:PORT, or takes part in one at this address")
        .optional();
    key("join", join, "HOST:PORT of any member of an open job, or several with commas").optional();
    key("token_file", token_file, "secret of an open job, instead of STARLING_TOKEN").file();
    key("bind", bind, "where this node listens, if neighbors use another address (NAT)").optional();
    key("proxy", proxy, "HTTP proxy through which this node dials: http://[USER@]HOST:PORT")
        .optional();
    key("proxy_password_file", proxy_password_file, "password of that user").file();
    key("web", web, "where the live page and /metrics are served, as 127.0.0.1:8080").optional();
    key("web_token_file", web_token_file, "password of the live page; required beyond loopback")
        .file();
  }
};

// [[node]]: one entry of the address book.
struct NodeAddress {
  std::uint32_t id = 0;
  // tcp://host:port, ipc://path or hub://host:port/id. Of several, separated by spaces, neighbors
  // use the first that answers. Empty: the node only dials.
  std::string listen;
  std::vector<std::string> public_key;  // none, one, or two while a key is replaced
  std::string origin = {};              // "FILE:12"
  std::string name = {};                // for the live page
  bool removed = false;                 // for good; it has no address and no key
};

// One effective value and its source.
struct ConfigValue {
  std::string toml;         // in a TOML file
  std::string origin;       // "--set", "environment STARLING_...", "FILE:12", "default"
  std::string text;         // in canonical form (options.h)
  bool by_default = false;  // the user has not set the key, or only to its default "auto"
};

// The sources of values, strongest first: command line, environment, file, defaults.
struct ConfigSources {
  std::string file;                                // read when not empty and `text` is absent
  std::optional<std::string> text;                 // the content of the file
  std::vector<std::string> set;                    // "section.key=value"; the last one wins
  std::map<std::string, std::string> environment;  // STARLING_SHARED_ALGORITHM_KIND -> value
  std::optional<Identity::Value> size;  // shared.topology.nodes if no other source has it
  // The kind of objective of a program that runs this node, and its own defaults by full key.
  // Empty: the other sources name the objective.
  std::string program;
  std::map<std::string, std::string> program_defaults;
  std::shared_ptr<const Box> program_box;  // the bounds of its function; null: none
  // By full key: what defaults and "auto" gave when the run began (kept_settings.h).
  std::map<std::string, std::string> kept;
  bool quiet = false;      // no warnings on stderr
  std::string sites;       // a file that replaces the address book (site_lines.h); empty: none
  std::string graph_text;  // TopologySettings::file_text
};

struct Config {
  std::string file;  // empty: none
  Settings shared;
  LocalSettings local;
  RunPlan plan;
  std::vector<NodeAddress> nodes;  // ascending id; empty: no address book (a simulation)
  // By full key, such as "shared.algorithm.kind". Keys without a value are absent. Only this module
  // reads them.
  std::map<std::string, ConfigValue> values;
  ConfigSources sources;  // with the text of the file; they give this configuration again
  std::vector<std::string> warnings;  // such as those about graph files
};

// The environment variables of this process that name a key.
std::map<std::string, std::string> environment_of_process();

// Reads, checks and completes a configuration. Relative paths start at the folder of the file;
// those of the command line and the environment start at the current folder. Each warning goes
// to stderr once, unless the sources are quiet or the process belongs to another program.
//
// Errors  ConfigError, one line: place, key, value, what is expected, nearest name; also if the
//         program that started the nodes started another number of them.
Config load_config(const ConfigSources& sources);
// With the environment of the process.
Config load_config(const std::string& file, const std::vector<std::string>& set = {});

// The effective configuration as TOML, with the origin of each value as a comment. It reads back to
// the same values.
std::string print_config(const Config& config);

// The keys that the file and --set have given, as a file for another folder.
//
// changes  by full key; an empty text removes the key
std::string changed_config(const Config& config, const std::map<std::string, std::string>& changes,
                           const std::string& folder);

// Linear models have an intercept, unless the settings refuse it.
bool has_intercept(const ObjectiveSettings& settings);
// Whether the settings ask for the mean or deviation of a column.
bool needs_statistics(const ObjectiveSettings& settings);

// "KEY = VALUE: ", as the value is written in a file.
inline std::string shown(const Config& config, const std::string& key) {
  return key + " = " + config.values.at(key).toml + ": ";
}

// How a key has got its value.
inline const std::string& source_of(const Config& config, const std::string& key) {
  return config.values.at(key).origin;
}
inline bool is_auto(const Config& config, const std::string& key) {
  return config.values.at(key).text == "auto";
}
inline bool is_default(const Config& config, const std::string& key) {
  return config.values.at(key).by_default;
}
// Every key that has a value, with its canonical text.
std::map<std::string, std::string> texts_of(const Config& config);
// Records a text that no source has given.
void note_value(Config& config, const std::string& key, const std::string& text,
                const std::string& origin);

Book book_of(const Config& config);

// Whether links are encrypted: the address book has public keys.
bool encrypted(const Config& config);

// The entry of a node in the address book.
//
// Errors  ConfigError when it does not exist.
const NodeAddress& node_address(const Config& config, std::uint32_t id);

// What all nodes must agree on, as text by key, so that a message can name a difference. Reals have
// 17 digits, and keys without a value are absent. A file is compared by its content,
// "xxh3:<16 hex digits>:<bytes>", not by its path. Of [[node]], only ids, removals and keys count.
//
// without  the beginning of keys to leave out; empty: none
// Errors   ConfigError when a file cannot be read.
std::map<std::string, std::string> shared_values(const Config& config,
                                                 std::string_view without = {});
// The same as nodes compare them.
std::map<std::string, std::string> values_for_neighbors(const Config& config);
// The configuration of a run that has chosen this penalty.
Config with_penalty(Config config, double l1, double l2);

// The settings after a switch of the graph. The text is a configuration that has only
// [shared.topology] and [shared.mixing]. Missing keys get their defaults; a missing number of nodes
// stays as it is. An automatic algorithm that cannot run on the next graph gives way to another.
// The content of shared.topology.file may follow, from its line "# starling topology 1" on.
//
// Errors  ConfigError: not a configuration, another key, another number of nodes, or a robust rule
//         before or after the switch.
Settings switched_settings(const Settings& configured, const std::string& text);

// --config, --set, --print-config, --keys and --check, for programs that run an experiment.
std::vector<CliOption> config_options();
// The configuration that these options name, for this node.
Config load_config(const Arguments& arguments, const Identity& identity = {});
// Prints what --print-config or --keys asks for. Returns false when neither is given.
bool print_asked(const Arguments& arguments, const std::function<Config()>& config);
// Every configuration key.
//
// format  text      a page for the terminal, with default, expected values and meaning
//         markdown  the table in docs/reference/configuration.md
//         names     one key per line, for shell completion
// Errors  ConfigError for another format.
std::string keys_page(std::string_view format);

}  // namespace starling::config
