#pragma once

#include <exception>
#include <stdexcept>
#include <string>
#include <string_view>

#include "modules.h"

namespace starling::cli {

// A mistake of the user. The message is one line: place, key and value, what is expected. The
// program ends with exit code 2.
class ConfigError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// A failure outside the program, such as a full disk: one line with the path and the reason of the
// system. Exit code 1.
class RunError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// This node lost the cluster. Exit code 4.
class LostError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// The exit codes of all programs. Scripts rely on them. 128 + n: ended by signal n.
enum class ExitCode : int {
  done = 0,    // target reached, or the budget used up where no target was set
  failed = 1,  // a numerical failure, input or output, or an internal error
  usage = 2,   // command line or configuration
  budget = 3,  // the target was not reached in the budget, or not confirmed
  lost = 4,    // this node lost the cluster, or the result lacks the rows of a node
};

constexpr int exit_code(ExitCode code) { return static_cast<int>(code); }
constexpr int signal_exit_code(int signal) { return 128 + signal; }

// The exit code for the `status` of a summary. Unknown words count as a failure.
constexpr ExitCode exit_code_of_status(std::string_view status) {
  if (status == "converged" || status == "stopped" || status == "left") return ExitCode::done;
  if (status == "budget" || status == "unconfirmed") return ExitCode::budget;
  if (status == "lost" || status == "incomplete") return ExitCode::lost;
  return ExitCode::failed;
}

// The exit code of a program that an exception ends. SettingsError and GraphError count as usage.
ExitCode exit_code_of(const std::exception& error);

// The text as a TOML string, with quotes.
std::string toml_quoted(std::string_view text);

// Untrusted text for a message: control characters are escaped, and long text is cut.
std::string printable(std::string_view text);

}  // namespace starling::cli
