#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/cli/cli.h"
#include "node/cli/error.h"
#include "topology/files/graph_reader.h"
#include "topology/schedule.h"

namespace starling::tools {

// The graph that a command works on: a kind with its parameters, or a file.
struct Subject : AnyGraphFile {
  std::string name;
  std::string comment;  // "kind ring nodes 8", for written files; empty for a file

  bool is_kind() const { return !comment.empty(); }
};

// The options that load_subject() reads.
std::vector<CliOption> subject_options();

// The subject that the command line names. A kind comes before a file of the same name; write
// ./ring for the file.
// Errors    ConfigError, and GraphError with the name of the file.
Subject load_subject(const Arguments& arguments);

// The weight rule: --weights, else "file" for a file with weights, else the usual rule for the
// graph.
std::string rule_of(const Arguments& arguments, const EdgeListFile& file);
std::string rule_of(const Arguments& arguments, const DirectedEdgeListFile& file);

// W by that rule. Errors: GraphError, ConfigError.
MixingMatrix matrix_of(const Arguments& arguments, const EdgeListFile& file,
                       const std::string& rule);
DirectedMatrix matrix_of(const Arguments& arguments, const DirectedEdgeListFile& file,
                         const std::string& rule);

// The weights for an edge list: one per edge or arc.
// Errors    ConfigError when the edge list cannot represent W (w_ij != w_ji, or columns that do not
//           sum to one).
std::vector<double> listed_weights(const MixingMatrix& matrix, const std::string& rule);
std::vector<double> listed_weights(const DirectedMatrix& matrix, const std::string& rule);

// Errors    ConfigError when the file cannot be read.
std::string read_text(const std::string& path);

}  // namespace starling::tools
