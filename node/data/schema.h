#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

// Hosts with their own rows agree on what the columns and the classes mean, without a server: each
// host describes its file, and equal descriptions give equal results on every host.

// What one host tells the others about its file. It contains no row. Its heading has no value
// either: it lacks classes, levels and rows.
struct Profile {
  std::vector<std::string> columns;  // names; empty: the file has none
  std::uint64_t width = 0;           // number of columns
  bool sparse = false;               // LIBSVM: a column that is absent is 0
  std::vector<std::string> classes;  // empty: the labels are real values
  std::uint64_t rows = 0;
  std::string label = {};  // label_of()
  std::map<std::uint64_t, std::vector<std::string>> levels =
      {};  // of each column that is a category
  bool from_zero = false, open_index = false, is_matrix = false;  // as in TableForm

  Profile heading() const;
  bool is_heading() const { return rows == 0; }
  bool operator==(const Profile&) const = default;
};
Profile profile_of(const Dataset& data);

// Compares the label, then the columns in any order, then which of them are categories. Names may
// differ in case.
//
// Errors  as merge_profiles().
void require_equal_headings(std::span<const std::uint32_t> nodes,
                            std::span<const Profile> profiles);
// The same for a host that joins a run.
void require_heading_of_run(const Profile& own, const Profile& schema);

// The common description: the columns in the order of the first host, and the union of all classes
// and levels.
//
// nodes   the ids of the hosts, for messages; profiles[k] belongs to nodes[k]
// form    of the file of any host
// Errors  ConfigError that names the column or the class, and the hosts that differ.
Profile merge_profiles(std::span<const std::uint32_t> nodes, std::span<const Profile> profiles,
                       const TableForm& form = {}, const TableOptions& options = {});

// The levels that one site has in this column of the common description.
std::vector<std::string> levels_at(const Profile& site, const Profile& schema, std::size_t column);

// The number of columns that conform() makes.
std::uint64_t encoded_columns(const Profile& schema);

// Gives the rows of one host the columns and classes of the common description.
//
// Errors  ConfigError for a column, class or level that the description does not have.
void conform(Dataset& data, const Profile& schema);

// The rows of several data sets, one after the other.
// Requires  all conform to one description.
Dataset concatenate(std::span<const Dataset> parts);

}  // namespace starling::data
