// starling-bench: benchmarks of Starling, partly beside other software.

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <sstream>
#include <string>
#include <vector>

#include "node/cli/cli.h"
#include "tools/bench/bench.h"

namespace {

constexpr const char* kUsage =
    R"(usage: starling-bench SUBCOMMAND [OPTION]...

  headline    the headline figures, in about 15 minutes; needs root
  kernel      the mixing kernel beside the memory bandwidth; takes options of Google Benchmark
  exchange    a gossip step beside raw TCP, OpenMPI and Gloo
  mean        the mean of a program's vector beside the all-reduce of Gloo and OpenMPI
  neighbors   hops and processor time of a neighbor call; needs root
  codec       the codec of slow_links=True: time per million values
  links       vectors over slow and distant links, beside raw TCP; needs root
  planned     a fit as `graph plan` says, beside standard graphs, on four networks; needs root
  thin        a wide sparse fit on four hosts with thin uplinks, beside one host; needs root
  contacts    six hosts that meet only in changing pairs, on lines with loss; needs root
  design      a graph for measured links beside the standard graphs; needs root
  rounds      newton over slow links, beside mudag and Newton's method around a server
  fit         a fit on two processes beside scikit-learn       [--sparse FILE]
  large       large fits from the file to the model, beside the fastest peer on equal cores
  penalties   ten penalties and five folds, beside scikit-learn and glum  --python FILE
  choice      the automatic choice beside newton and lbfgs, on drawn shapes
  cores       gradients on one core and on all, beside NumPy and SciPy
  survival    a Cox model on two processes beside R's coxph    [--rscript FILE]
  study       fits in one starling.Site beside runs of starling node; needs root
  schedules   changing graphs of 10^6 nodes: time and memory  [--nodes N] [--kind KIND]
  spectra     spectra of 10^6 nodes: time and memory          [--nodes N] [--kind KIND]
  hogwild     steps of several threads beside LIBLINEAR       --data FILE
  gradient    gradients beside scikit-learn and torch         --data FOLDER
  training    PyTorch in 8 processes beside Gloo: accuracy, time or faults  --data FOLDER
  language    a transformer with slow_links=True beside DDP: loss and bytes  --text FILE
  size        a model of 82 million values beside DDP: time, mixing and memory; needs root
  passes      the loss of a model in slices beside one host and DDP          --data PATH
  merge       the loss of a mean of two models that were trained apart       --data PATH
  troubles    training on slow, distant and freezing hosts: Gloo, exact mean, gossip; needs root
  slow-node   a cluster whose slowest node takes ten times as long, with bsp and ssp
  slow-link   a cluster with one slow link, with bsp and async
  waiting     virtual time that clusters lose to slow nodes and links
  bounds      old gradients and local steps: bounds of the literature beside measured values

Most subcommands have more options: starling-bench exchange --help
example: starling-bench kernel --benchmark_filter=float/1e6
)";

// The Python of the system has the NumPy and scikit-learn of tools/install-deps.
const char* python_of(const std::string& command) {
  for (const char* name : {"rounds", "fit", "large", "cores", "neighbors", "headline", "study",
                           "survival", "planned", "contacts", "choice", "thin", "penalties"})
    if (command == name) return "/usr/bin/python3";
  return "python3";
}

// The first column of the usage.
std::vector<std::string> subcommands() {
  std::vector<std::string> names;
  std::istringstream lines(kUsage);
  for (std::string line; std::getline(lines, line);)
    if (line.starts_with("  ")) names.push_back(line.substr(2, line.find(' ', 2) - 2));
  return names;
}

// Replaces this process by main.py, which starts programs in the folder of this one.
int script(const std::string& command, int argc, char** argv) {
  const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe");
  std::vector<std::string> words = {python_of(command), STARLING_BENCH_SCRIPTS "/main.py", command,
                                    "--bin", self.parent_path().string()};
  words.insert(words.end(), argv, argv + argc);
  std::vector<char*> pointers;
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  ::execvp(pointers[0], pointers.data());
  std::fprintf(stderr, "starling-bench: cannot run python3: %s\n", std::strerror(errno));
  return 1;
}

int refuse(const std::string& command) {
  std::string allowed;
  for (const std::string& name : subcommands()) allowed += " " + name;
  std::fprintf(stderr, "starling-bench: unknown subcommand '%s'; allowed:%s\n", command.c_str(),
               allowed.c_str());
  return 2;
}

}  // namespace

int main(int argc, char** argv) try {
  using starling::cli::Arguments;
  const auto arguments =
      Arguments::parse({}, {argv + std::min(argc, 1), argv + argc}, Arguments::Until::subcommand);
  if (arguments.has("help")) return std::fputs(kUsage, stdout) < 0;
  if (arguments.has("version")) return std::puts("starling " STARLING_VERSION) < 0;
  if (arguments.words().empty()) {
    std::fputs(kUsage, stderr);
    return 2;
  }
  const std::string& command = arguments.words()[0];
  const int count = static_cast<int>(arguments.words().size());
  char** const words = argv + argc - count;
  if (command == "kernel") return starling::tools::bench_kernel(count, words);
  if (command == "codec") return starling::tools::bench_codec(count, words);
  if (command == "schedules") return starling::tools::bench_schedules(count, words);
  if (command == "spectra") return starling::tools::bench_spectra(count, words);
  if (std::ranges::count(subcommands(), command) == 0) return refuse(command);
  return script(command, count - 1, words + 1);
} catch (const starling::cli::UnknownOption& error) {
  return refuse(error.option);
} catch (const starling::cli::ConfigError& error) {
  std::fprintf(stderr, "starling-bench: %s\n", error.what());
  return 2;
}
