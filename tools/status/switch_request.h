#pragma once

#include <string>

#include "node/cli/cli.h"

namespace starling::tools {

// The text of a switch file for the graph that the command line names.
//
// The request repeats the settings of the run that also suit the next graph, such as its weight
// rule and Chebyshev acceleration. So they hold again when a run returns from a schedule. A graph
// file travels inside the request, because the other hosts may not have it.
//
// graph     the kind or file
// options   the program that has parsed `arguments`
// config    the path of a node's config.toml
// Errors    ConfigError, GraphError
std::string switch_request(const std::string& graph, const Arguments& arguments,
                           const CliProgram& options, const std::string& config);

}  // namespace starling::tools
