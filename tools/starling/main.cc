// starling: one command for all programs, like git. Each subcommand is a program beside this one.

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "node/cli/cli.h"
#include "tools/starling/completion.h"
#include "topology/text.h"

namespace {

struct Subcommand {
  std::string_view name;
  std::string_view program;  // in this folder, or a path relative to it
  std::string_view first;    // the program's first argument, or none
  std::string_view help;
};
constexpr Subcommand kSubcommands[] = {
    {"demo", STARLING_SCRIPTS "demo", "", "watch eight nodes fit one model to real data"},
    {"init", STARLING_SCRIPTS "init", "",
     "write a first project: gossip, study, pytorch or experiment"},
    {"run", STARLING_SCRIPTS "cluster", "", "run a whole cluster on this machine"},
    {"launch", STARLING_SCRIPTS "launch", "", "run a cluster on several hosts, over ssh"},
    {"compare", STARLING_SCRIPTS "compare", "", "draw the curves of several algorithms and graphs"},
    {"collect", STARLING_SCRIPTS "collect", "", "merge the run folders of several hosts"},
    {"node", "starling-node", "", "run one node; start one on each host"},
    {"hub", "starling-node", "--hub", "connect sites that can only dial out"},
    {"status", "starling-control", "status", "show what the nodes of a run are doing"},
    {"stop", "starling-control", "stop", "stop a run, or let one node leave it"},
    {"switch", "starling-control", "switch", "change the graph of a running cluster"},
    {"check", "starling-node", "--check", "check a configuration and the connections to neighbors"},
    {"keygen", "starling-topology", "keys", "make a key pair for each node"},
    {"token", "starling-topology", "token", "make the secret of a job that hosts join by address"},
    {"graph", "starling-topology", "", "generate, inspect, convert and draw graphs; plan a run"},
    {"summary", "starling-model", "summary",
     "print the estimates of a model, with standard errors"},
    {"predict", "starling-model", "predict", "apply a trained model to the rows of a file"},
    {"evaluate", "starling-model", "evaluate", "compare the predictions of a model with labels"},
    {"list", "starling-sim", "list", "describe the algorithms, codecs, objectives and more"},
    {"sim", "starling-sim", "", "simulate a cluster in one process"},
};

constexpr const char* kHelpUsage =
    "usage: starling help [SUBCOMMAND | keys | manual]\n\n"
    "Lists the subcommands, or the options of one.\n\n"
    "  keys    list the configuration keys\n"
    "  manual  print where the manual, the examples and the headers are\n";
constexpr const char* kCompletionUsage =
    "usage: starling completion bash|zsh|fish\n\n"
    "Prints a script that completes subcommands, options and keys.\n\n"
    "example: source <(starling completion bash)\n";

void print_help(std::FILE* out) {
  std::fputs(
      "Trains models on many machines without a central server.\n\nusage: starling SUBCOMMAND "
      "[OPTION]...\n\n",
      out);
  for (const Subcommand& command : kSubcommands)
    std::fprintf(out, "  %-11s %s\n", command.name.data(), command.help.data());
  std::fputs(
      "  completion  print a script for bash, zsh or fish that completes subcommands and options\n"
      "  help        print this text; also help SUBCOMMAND, help keys and help manual\n\n"
      "example: starling demo\n",
      out);
}

std::filesystem::path own_folder() {
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  return error ? std::filesystem::path(".") : self.parent_path();
}

// Help texts and errors name files as in the source code, such as docs/hosts.md.
int print_places_of_the_manual() {
  const auto print = [](const char* name, const char* place, const char* otherwise) {
    std::error_code error;
    const auto path = std::filesystem::canonical(own_folder() / "../share" / place, error);
    std::printf("%-13s %s\n", name, error ? otherwise : path.c_str());
  };
  print("in a browser", "doc/starling/html/index.html", "not here; docs/ has the same pages");
  print("docs/", "doc/starling/docs", "not installed");
  print("examples/", "doc/starling/examples", "not installed");
  print("configs/", "starling/configs", "not installed");
  print("include/", "../include", "not installed");
  return 0;
}

// Replaces this process. Returns only when the program cannot be started.
int start(const Subcommand& command, std::vector<std::string> words) {
  if (!command.first.empty()) words.insert(words.begin(), std::string(command.first));
  const bool is_script = command.program.starts_with(STARLING_SCRIPTS);
  // The scripts start the programs beside this one, in whatever build folder they are.
  if (is_script) words.insert(words.begin(), {"--bin", own_folder()});
  words.insert(words.begin(), (own_folder() / command.program).lexically_normal());
  // After pip install, the python3 of the PATH may be another one than that of the environment.
  if (const char* python = std::getenv("STARLING_PYTHON"); is_script && python && *python)
    words.insert(words.begin(), python);
  const std::string program = words[0];
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  // What the program calls itself: `keygen` is `starling graph keys`.
  std::string_view name = command.name;
  for (const Subcommand& other : kSubcommands)
    if (other.program == command.program && other.first.empty()) name = other.name;
  ::setenv("STARLING_COMMAND", ("starling " + std::string(name)).c_str(), 1);
  ::execv(program.c_str(), arguments.data());
  std::fprintf(stderr, "starling: cannot start %s: %s; build or install it\n", program.c_str(),
               std::strerror(errno));
  return 1;
}

const Subcommand* find(std::string_view name) {
  return starling::topology::find_named(kSubcommands, name);
}

std::vector<std::string_view> names() {
  std::vector<std::string_view> names = {"completion", "help"};
  for (const Subcommand& command : kSubcommands) names.push_back(command.name);
  return names;
}

int refuse(std::string_view name) {
  std::fprintf(stderr, "starling: no subcommand '%s'%s; starling help lists them\n",
               std::string(name).c_str(), starling::topology::did_you_mean(name, names()).c_str());
  return 2;
}

bool asks_for_help(const std::vector<std::string>& words) {
  return std::ranges::any_of(words,
                             [](const auto& word) { return word == "--help" || word == "-h"; });
}

int print_text(const char* text) {
  std::fputs(text, stdout);
  return 0;
}

int help(const std::vector<std::string>& words) {
  if (words.empty()) {
    print_help(stdout);
    return 0;
  }
  if (words[0] == "help" || asks_for_help({words[0]})) return print_text(kHelpUsage);
  if (words[0] == "completion") return print_text(kCompletionUsage);
  if (words[0] == "keys") return start(*find("node"), {"--keys", "text"});
  if (words[0] == "manual") return print_places_of_the_manual();
  const Subcommand* command = find(words[0]);
  return command ? start(*command, {"--help"}) : refuse(words[0]);
}

int print_completion_script(const std::vector<std::string>& words) {
  if (asks_for_help(words)) return print_text(kCompletionUsage);
  const auto script = starling::tools::completion_script(words.size() == 1 ? words[0] : "");
  if (script.empty()) std::fputs("usage: starling completion bash|zsh|fish\n", stderr);
  std::fputs(script.data(), stdout);
  return script.empty() ? 2 : 0;
}

}  // namespace

int main(int argc, char** argv) try {
  using starling::cli::Arguments;
  const auto arguments =
      Arguments::parse({}, {argv + std::min(argc, 1), argv + argc}, Arguments::Until::subcommand);
  if (arguments.has("version")) return start(*find("node"), {"--version"});
  std::vector<std::string> words = arguments.words();
  if (arguments.has("help")) words.insert(words.begin(), "help");
  if (words.empty()) {
    print_help(stderr);
    return 2;
  }
  const std::string name = words[0];
  words.erase(words.begin());
  if (name == "help") return help(words);
  if (name == "completion") return print_completion_script(words);
  if (name == "complete") {  // for the scripts that `completion` prints
    for (const auto& word : starling::tools::completions(own_folder() / "starling", words, names()))
      std::puts(word.c_str());
    return 0;
  }
  const Subcommand* command = find(name);
  return command ? start(*command, words) : refuse(name);
} catch (const starling::cli::UnknownOption& error) {
  return refuse(error.option);
} catch (const starling::cli::ConfigError& error) {
  std::fprintf(stderr, "starling: %s\n", error.what());
  return 2;
}
