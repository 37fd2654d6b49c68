#pragma once

#include <csignal>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "node/cli/error.h"

namespace starling::cli {

// One option of a program: "--name ARGUMENT  help". Without an argument it is a switch.
struct CliOption {
  std::string name;
  std::string argument;
  std::string help;
  bool repeated = false;
  bool hidden = false;  // for tests: accepted, but not in --help
};

// What --help and --version print.
struct CliProgram {
  std::string name;
  std::string usage;               // the lines after "usage: "
  std::string summary;             // one sentence
  std::vector<CliOption> options;  // --help and --version are added
  std::string footer;              // the last lines of --help: an example, where to read more
  std::vector<std::pair<std::string, std::string>> versions;  // of libraries, by name
};

// An option that the program does not have.
struct UnknownOption : ConfigError {
  UnknownOption(const std::string& message, std::string given)
      : ConfigError(message), option(std::move(given)) {}
  std::string option;  // with its dashes, without a value
};

// A command line, parsed by Boost.Program_options.
class Arguments {
 public:
  // With `subcommand`, the first word that is no option ends the parsing. Then words() holds this
  // word and all later ones unchanged.
  enum class Until { end, subcommand };

  // Errors  ConfigError: an unknown option, with the nearest name; an option given twice; a missing
  //         or unexpected value.
  static Arguments parse(const CliProgram& program, const std::vector<std::string>& words,
                         Until until = Until::end);

  bool has(std::string_view name) const;
  std::optional<std::string> value(std::string_view name) const;
  std::vector<std::string> values(std::string_view name) const;
  // Errors  ConfigError when the value is not a number from `least` to `most`.
  std::optional<std::uint64_t> integer(std::string_view name, std::uint64_t least,
                                       std::uint64_t most) const;
  std::optional<double> real(std::string_view name, double least, double most) const;
  const std::vector<std::string>& words() const { return words_; }  // what is not an option

 private:
  std::map<std::string, std::vector<std::string>, std::less<>> values_;
  std::vector<std::string> words_;
};

// The options of the program with --help and --version.
std::vector<CliOption> cli_options(const CliProgram& program);
std::string help_text(const CliProgram& program);
std::string version_text(const CliProgram& program);

// Runs `body` and returns the exit code of the program. Answers --help and --version itself. An
// exception becomes one line on stderr.
int run_program(const CliProgram& program, int argc, char** argv,
                const std::function<int(const Arguments&)>& body);

// From now on, the first SIGINT or SIGTERM is stored in the result, 0 until then, and interrupts a
// waiting system call. The second one ends the process.
const volatile std::sig_atomic_t* catch_signals();

// While such an object exists, the first signal already ends the process: nothing needs saving.
class EndOnSignal {
 public:
  EndOnSignal();
  ~EndOnSignal();
  EndOnSignal(const EndOnSignal&) = delete;
  EndOnSignal& operator=(const EndOnSignal&) = delete;
};

// Whether run_program() runs. Otherwise stderr belongs to a program that embeds Starling.
bool runs_as_program();

}  // namespace starling::cli
