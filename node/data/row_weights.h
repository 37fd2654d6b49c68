#pragma once

#include <functional>
#include <span>

#include "node/data/data.h"
#include "node/data/data_files.h"

namespace starling::data {

// Weights that are no column of a table: those of the classes, and those beside other rows.
//
// All weights are divided by their mean over the hosts, and "balanced" needs the weight of each
// class. So the hosts add them up with their columns: the statistics have further columns behind
// those of the rows, one for each class or one for all, in which each row has its weight.

// The number of these columns, if the rows have so many classes.
std::uint64_t weight_columns(const Dataset& data, std::uint64_t classes);
inline std::uint64_t summed_columns(const Dataset& data) {
  return data.columns + weight_columns(data, data.classes);
}
// Calls visit(column, weight) for each row, unless there are no such columns.
void for_each_weight(const Dataset& data, const std::function<void(std::size_t, double)>& visit);

// Gives the rows their final weights.
//
// means     of these columns over all hosts
// Requires  split_row_terms() has been called.
// Errors    ConfigError: an unknown class, no number, or no weight above 0.
void apply_weights(Dataset& data, std::span<const double> means);

// Reads the weights of all rows of each file from FILE.ENDING: an NPY array, or a number in each
// line.
//
// Errors  ConfigError with the file: no such file, a negative weight, or another number of them.
void read_weights(const DataFiles& files, const std::string& ending, Dataset& data);

}  // namespace starling::data
