#pragma once

#include <optional>
#include <string>

#include "node/data/loaders/table_layout.h"

namespace starling::data {

// Finds the columns of a trained model in another table.

// The form of the training data, without the weight, which no prediction needs. If the data have
// none, it is that of a table with their columns and then the label.
TableForm form_to_apply(const Dataset& trained);

// Whether the record has the names of the columns; nothing if the training data cannot tell.
std::optional<bool> header_by_training(const Record& first, const Dataset& trained);

// Sets variables and label of the layout. Columns match by name if both tables have names.
// Otherwise the number of fields must fit exactly one of these: the lines of the training, or only
// the columns of the model; each with or without the label.
//
// Errors  ConfigError with the file: a column is missing, or the layout is unclear.
void match_training(TableLayout& layout, const Dataset& trained, const TableOptions& options,
                    const std::string& file);

}  // namespace starling::data
