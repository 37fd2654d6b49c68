#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "consensus/objectives/starling_objective.h"
#include "consensus/program/settings.h"
#include "node/data/array.h"
#include "node/data/codes.h"
#include "node/data/table_form.h"

namespace starling::data {

struct Statistics;

// What every reader of the result should know about one table. It names no value of a row.
struct Remark {
  std::string text;
  bool vague = false;  // the cause may be at another site
};

// Rows of samples, dense or sparse, with labels.
struct Dataset {
  Dataset() : Dataset(DataStore()) {}
  explicit Dataset(const DataStore& store)
      : row_begin(store),
        column(store),
        value(store),
        narrow(store),
        label(store),
        offset(store),
        weight(store),
        time(store),
        entry(store),
        stratum(store),
        cluster(store),
        trials(store),
        fold(store) {}

  std::uint64_t columns = 0, classes = 0;  // classes = 0: the labels are real values, or absent
  Array<std::uint64_t> row_begin;          // rows + 1
  Array<std::uint32_t> column;             // empty: dense, row-major
  Array<double> value;
  // Instead of `value`: dense rows of a file in float32 or less. They stay as they are, without the
  // scaling and the intercept, which only view() adds.
  Array<float> narrow;
  Array<double> label;  // empty: no labels
  // Of each row; empty: none. Until scale_columns(), a table has them as its last columns instead.
  Array<double> offset, weight;
  double mean_weight = 1;  // over all hosts; `weight` is divided by it
  // Until scale_columns(): whether `weight` came beside the rows; and the key class_weights.
  bool has_own_weights = false;
  std::vector<std::string> class_weights;
  bool stays_sparse = false;  // "standardize" leaves it to the intercept to center such rows
  // Of each row, as in starling_data; empty: none. They are no columns, and never leave the host.
  Array<double> time, entry, stratum, cluster, trials, fold;
  static constexpr std::array kRowTerms = {&Dataset::offset, &Dataset::weight,  &Dataset::time,
                                           &Dataset::entry,  &Dataset::stratum, &Dataset::cluster,
                                           &Dataset::trials, &Dataset::fold};
  enum class Label { plain, count, event } label_kind = Label::plain;  // of a Poisson or Cox model
  TableForm form;
  bool sparse_levels = false;  // encode_categories() may make the rows sparse
  Codes label_codes;           // of the numbers in the label column of a table
  std::uint64_t dropped = 0;   // rows with a missing value that were left out
  std::uint64_t missing_labels = 0, missing_times = 0;  // as Variable::missing
  bool guards_cells = false;  // a site's own rows, whose small cells it has not agreed to reveal
  std::vector<Remark> remarks;
  std::vector<std::uint64_t>
      gaps;  // of rows to predict: for each incomplete one, the rows before it
  std::vector<std::string> column_names;  // of the terms; empty: the file has none
  std::string label_name;                 // of the label column; empty: it has none
  std::vector<std::string> class_names;   // of the classes 0, 1, ...: see node/data/classes.h
  std::string description;                // how the file was read, for a log; may be empty
  std::vector<std::string> notes;         // facts, such as rows left out, and named warnings
  std::vector<std::string> shared_notes;  // those that are the same on all hosts
  // A value that is not a number (NaN) is missing. fill_missing() replaces it.
  bool fills_missing = false;
  std::vector<double> fill;  // what stands for a missing value in each column; empty: not known yet
  // The scaling: a value is (a - mean) / deviation, with one entry for each column of the file.
  // Empty: the values are those of the file.
  std::vector<double> mean, deviation;
  std::vector<double> factor;   // of narrow rows: 1 / deviation
  bool intercept = false;       // one more column follows: it is 1 in every row
  std::vector<double> penalty;  // factor of l2 for each column; empty: 1
  std::vector<double> shift;    // of a sparse table, as in starling_data; empty: none
  bool lost_digits = false;     // a few extreme values have moved a mean far from most rows

  std::uint64_t rows() const { return row_begin.empty() ? 0 : row_begin.size() - 1; }
  // A set without any value is sparse: a dense set has a value in every column.
  bool dense() const {
    return !narrow.empty() || (column.empty() && value.size() == rows() * columns);
  }
  double stored(std::uint64_t k) const { return narrow.empty() ? value[k] : narrow[k]; }
  void widen();  // turns `narrow` into `value`; requires that they are not scaled yet
  const DataStore& store() const { return value.store(); }
  // The given rows, in the same store. Consecutive rows are shared instead of copied; in memory
  // only if they are all rows, because a share keeps all rows alive.
  Dataset subset(std::span<const std::uint64_t> rows) const;
  void forget_rows();          // keeps columns, classes and scaling
  void seal();                 // frees unused capacity after the last row
  starling_data view() const;  // points into this object

  // Calls visit(column, value) for every stored value. A sparse set has zeros elsewhere.
  template <class Visit>
  void for_each_value(Visit visit) const {
    const bool is_dense = dense();
    for (std::uint64_t row = 0; row < rows(); ++row)
      for (std::uint64_t k = row_begin[row]; k < row_begin[row + 1]; ++k)
        visit(is_dense ? k - row_begin[row] : column[k], stored(k));
  }
};

// classes: texts or numbers, which become positions in class_names. values: numbers.
enum class LabelKind { classes, values };

// How to read a table. Columns have a name, or a number from 1.
struct TableOptions {
  std::string label;                         // empty: the last column
  std::vector<std::string> columns, ignore;  // to use, in this order; to leave out
  std::vector<std::string> classes;          // for all formats: all classes; empty: as in the file
  std::string header = "auto";               // "true", "false"
  std::string missing = "refuse";            // "drop", "mean"
  bool labels = true;                        // false: rows to predict, whose labels do not matter
  bool needs_label = true;                   // false: only the key `label` makes a column the label
  std::uint64_t features = 0;  // for all formats: number of columns; 0: as in the file
  std::vector<std::string> names, missing_codes, categorical, reference;  // as their keys
  std::vector<std::string> accept;  // doubts that do not apply: NAME, or NAME=COLUMN
  std::string event, offset, exposure, weights, time, entry, cluster, trials;
  std::vector<std::string> strata, class_weights;
  bool survival = false;       // a label is 1 for an event, else 0
  bool two_classes = false;    // more are an error
  bool sparse_levels = false;  // as in Dataset
  bool keeps_narrow = false;   // arrays may become Dataset::narrow
  std::string site;            // the level of the category `site` in all rows; empty: none
  bool counts = false;         // labels must not be negative
  bool all_levels = false;     // the first category has no reference, and replaces an intercept
  bool own_rows = false;       // categories keep the positions of their levels, until conform()
  bool keeps_dropped_classes = false;  // a class counts although all its rows are left out
};
// Errors  ConfigError with the key: names without a comma between them.
TableOptions table_options(const program::ObjectiveSettings& settings);

// Reads a file or its parts (data_files.h). The content decides the format and the compression.
//
// labels   the label file of an IDX or NPY file; "label=COLUMN" is the same as options.label
// Classes  the labels become 0 .. classes-1: numbers in ascending order, or texts by their bytes.
// Text     columns become indicators (categories.h).
// Missing  with options.missing = "mean", missing values are NaN until fill_missing().
// Memory   at most 2^28 values, or 2^40 in a store.
// Store    maps a plain NPY file of little-endian float64 in C order instead of copying it. Do not
//          change the file while the data set is in use.
// Errors   ConfigError with file, line or byte, and what to change; errors of the store.
Dataset load_dataset(const std::string& file, const std::string& labels = {},
                     LabelKind kind = LabelKind::classes, const DataStore& store = {},
                     const TableOptions& options = {});

// Scales the whole data set, before it is divided among the nodes.
//
//   none
//   standardize  (a - mean) / population deviation, column by column; a constant column is only
//                centered; a sparse set becomes dense
//   unit_rows    a / |a|; a row of zeros stays as it is
//   max:V        a / V
//   auto         none if the largest column has a size near 1; else standardize, but stay sparse
//
// An intercept is a column of ones without a penalty. Next to raw columns it would slow down every
// algorithm. As the intercept is free, other variables have the same optimum, so the rows become
// (a - mean) / t and the nodes mix (v, beta):
//
//   w_j = v_j / t_j,    b = beta - sum_j mean_j w_j,    t_j = sqrt(deviation_j^2 + ridge)
//
// `penalty` keeps the regularization of the coefficients that the rule asks for. Centering would
// fill a sparse column, so there only columns with |mean| > deviation are centered: more than half
// of their entries are not 0. The others have mean 0 and t_j = sqrt(mean of a^2 + ridge). A table
// that is sparse only for its indicators has the variables of a dense one, and `shift` centers it.
//
// ridge   l2 / ObjectiveEntry::loss_curvature; only read with an intercept
// Errors  ConfigError: an unknown rule, V <= 0, or a set that is too large to become dense or to
//         get another column.
void scale_dataset(Dataset& data, std::string_view rule, bool intercept = false, double ridge = 0);

// V of the rule max:V, and 1 for the other rules.
double divisor_of(std::string_view rule);

// scale_dataset() in two steps, for hosts with different rows. The first step needs no other rows.
// The second one needs the statistics that all hosts have after the first one. They are only read
// with an intercept or with `standardize`.
//
// Requires  either sparse rows on all hosts or dense rows on all hosts.
void scale_rows(Dataset& data, std::string_view rule);
void scale_columns(Dataset& data, Statistics statistics, std::string_view rule, bool intercept,
                   double ridge);

// Reads a test set for `data`: with the same columns and classes, in the same store, and scaled in
// the same way, by the means and deviations of `data`. Columns are found by name if
// both files have names. The labels may be absent.
//
// Errors  ConfigError with the file: it has a column or a class that `data` does not have.
Dataset load_test_set(const std::string& file, const std::string& labels, const Dataset& data,
                      std::string_view rule, const TableOptions& options = {});

// Divides the rows among the nodes. Every row has one owner, every node has at least one row, and
// the rows of a node ascend. Every node computes the same result from the seed.
//
//   iid             random rows, equal sizes
//   contiguous      in the order of the file, equal sizes
//   sorted          in the order of the labels, equal sizes: the most different shards
//   dirichlet:A     the shares of each class come from Dirichlet(A): A = 100 is even, 0.1 is skewed
//   groups:FILE     line i of FILE names the group of row i; a group stays on one node
//   sizes:powerlaw  random rows, sizes proportional to 1, 1/2, 1/3, ...
//
// Errors  ConfigError: an unknown rule, fewer rows or groups than nodes, or a group file with
// another
//         number of lines.
std::vector<std::vector<std::uint64_t>> partition_rows(const Dataset& data, std::string_view rule,
                                                       std::uint32_t nodes, std::uint64_t seed);

}  // namespace starling::data
