// Joins the parts of NPY or IDX, and their label files, to a data set.

#include "node/cli/error.h"
#include "node/data/loaders/stored_array.h"

namespace starling::data {
namespace {

StoredArray header_of(Source& source) {
  return is_npy(source.peek()) ? npy_header(source) : idx_header(source);
}

void append_labels(const Parts& parts, std::uint64_t rows, Dataset& data) {
  const auto source = Source::open(parts.labels());
  if (!is_npy(source->peek()) && !is_idx(source->peek()))
    source->fail("a label file must be IDX or NPY");
  Array<double> labels = read_labels(*source, header_of(*source), data.store());
  if (labels.size() != rows)
    source->fail(std::to_string(labels.size()) + " labels for " + std::to_string(rows) +
                 " rows of " + parts.source().name());
  if (data.label.empty())
    data.label = std::move(labels);
  else
    data.label.append(labels.data(), labels.size());
}

void append_part(Parts& parts, Dataset& data) {
  Source& source = parts.source();
  const StoredArray array = header_of(source);
  if (array.format == "IDX" && array.shape.size() < 2)
    source.fail("an IDX file with one dimension has labels: expected rows");
  const std::uint64_t columns = checked_columns(source, array);
  if (array.rows() == 0 && !parts.several())
    source.fail(std::string(array.format) + " with a size of 0");
  if (array.rows() == 0) return;
  if (data.columns > 0 && columns != data.columns)
    parts.fail_unlike("has " + counted(columns, "column"), "has " + std::to_string(data.columns));
  data.columns = columns;
  append_rows(source, array, parts.choice().pass(array.rows()), data.value, !parts.several());
  if (!parts.labels().empty() && !parts.choice().outline())
    append_labels(parts, array.rows(), data);
  if (parts.labels().empty() && array.format == "IDX" && parts.has_files())
    source.fail("an IDX file of images needs a label file: set labels");
}

}  // namespace

Dataset parse_arrays(Parts& parts, const DataStore& store) {
  Dataset data(store);
  do {
    append_part(parts, data);
  } while (parts.next());
  if (data.columns == 0) parts.fail("has no rows");
  Dataset rows = dense_rows(std::move(data.value), data.columns);
  rows.label = std::move(data.label);
  return rows;
}

}  // namespace starling::data
