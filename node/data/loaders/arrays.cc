// Joins the parts of NPY, IDX or NPZ, and their labels, to a data set.

#include <algorithm>
#include <ranges>

#include "node/cli/error.h"
#include "node/data/loaders/scipy_matrix.h"

namespace starling::data {
namespace {

StoredArray header_of(Source& source) {
  return is_npy(source.peek()) ? npy_header(source) : idx_header(source);
}

// "X" (100 x 3), "y" (100)
std::string list_of_arrays(const Npz& archive) {
  constexpr std::size_t kMostListed = 20;
  std::string list;
  std::size_t listed = 0;
  for (const auto& [name, array] : archive.arrays()) {
    if (++listed > kMostListed) return list + ", ...";
    std::string sizes;
    for (const std::uint64_t size : array.shape)
      sizes += (sizes.empty() ? "" : " x ") + std::to_string(size);
    list += (list.empty() ? "" : ", ") + double_quoted(name) + " (" + sizes + ")";
  }
  return list;
}

class ArrayJoiner {
 public:
  ArrayJoiner(Parts& parts, const TableOptions& options, const DataStore& store, bool is_test)
      : parts_(parts), options_(options), is_test_(is_test), data_(store) {}

  Dataset read() {
    do {
      if (parts_.format() == Parts::Format::archive)
        append_archive(Npz(parts_.source()));
      else
        append_file(parts_.source());
    } while (parts_.next());
    if (data_.columns == 0) parts_.fail("has no rows");
    if (parts_.has_sparse_rows()) {
      if (entries_ == 0 && !parts_.choice().outline()) parts_.fail("has no value in any row");
      data_.form.is_matrix = true;
      return std::move(data_);
    }
    Dataset rows = dense_rows(std::move(data_.value), data_.columns);
    rows.narrow = std::move(data_.narrow);
    for (std::uint64_t end = rows.columns; end <= rows.narrow.size(); end += rows.columns)
      rows.row_begin.push_back(end);
    rows.label = std::move(data_.label);
    rows.description = data_.description;
    rows.form.is_matrix = true;
    return rows;
  }

 private:
  void append_file(Source& source) {
    const StoredArray array = header_of(source);
    if (array.format == "IDX" && array.shape.size() < 2)
      source.fail("an IDX file with one dimension has labels: expected rows");
    append_dense(source, array);
    if (!parts_.labels().empty()) return append_label_file(array.rows());
    if (array.format == "IDX" && parts_.has_files())
      source.fail("an IDX file of images needs a label file: set labels");
  }

  void append_archive(const Npz& archive) {
    if (options_.columns.size() > 1 && !is_test_)
      archive.fail("expected the name of one array in the key `columns`: " +
                   list_of_arrays(archive));
    const bool sparse = ScipyMatrix::is_in(archive);
    const std::uint64_t rows = sparse ? append_sparse(archive) : append_dense(archive);
    const std::string labels = parts_.labels();
    const bool has_file = !labels.empty() && !labels.starts_with(kLabelColumn);
    const std::string key =
        labels.empty() ? options_.label : labels.substr(has_file ? 0 : kLabelColumn.size());
    if (has_file && !options_.label.empty() && !is_test_)
      archive.fail("has its labels in the file of the key `labels`: remove the key `label`");
    if (has_file) return append_label_file(rows);
    if (rows == 0 || !options_.labels || (key.empty() && !options_.needs_label)) return;
    const auto with_shape = [&](const std::vector<std::uint64_t>& shape) {
      return choose(archive, "label", key, [&](const auto& other, const auto& array) {
        return array.shape == shape && !(sparse && ScipyMatrix::owns(other));
      });
    };
    std::string name = with_shape({rows});
    if (name.empty() && (sparse || data_.columns > 1)) name = with_shape({rows, 1});
    if (has_labels_.value_or(!name.empty()) == name.empty())
      parts_.fail_unlike(name.empty() ? "has no labels" : "has labels",
                         name.empty() ? "has some" : "has none");
    has_labels_ = !name.empty();
    if (name.empty()) return;
    data_.description += "; the labels are the array " + double_quoted(name);
    const Npz::Member member = archive.open(name);
    append_labels(*member.source, member.array, rows);
  }

  // The array that the key names, else the only one that fits; empty if none does. Test data may
  // have other names than those of the training.
  template <class Fits>
  std::string choose(const Npz& archive, const std::string& key, const std::string& named,
                     Fits fits) const {
    if (archive.arrays().contains(named)) return named;
    if (!named.empty() && !is_test_)
      archive.fail(key + " = " + double_quoted(named) + ": no such array; the arrays are " +
                   list_of_arrays(archive));
    std::string found;
    for (const auto& [name, array] : archive.arrays()) {
      if (!fits(name, array)) continue;
      if (!found.empty())
        archive.fail("has several arrays that can be the " +
                     std::string(key == "label" ? "labels" : "rows") + ": name one in the key `" +
                     key + "`; the arrays are " + list_of_arrays(archive));
      found = name;
    }
    return found;
  }

  std::uint64_t append_dense(const Npz& archive) {
    const auto is_wide = [](const StoredArray& array) {
      return array.shape.size() > 2 || (array.shape.size() == 2 && array.shape[1] > 1);
    };
    const bool has_wide = std::ranges::any_of(archive.arrays() | std::views::values, is_wide);
    const std::string name =
        choose(archive, "columns", options_.columns.size() == 1 ? options_.columns[0] : "",
               [&](const auto&, const auto& array) {
                 return has_wide ? is_wide(array) : array.shape.size() > 1;
               });
    if (name.empty())
      archive.fail("has no array with rows and columns; the arrays are " + list_of_arrays(archive));
    data_.description = "the rows are the array " + double_quoted(name);
    const Npz::Member member = archive.open(name);
    append_dense(*member.source, member.array);
    return member.array.rows();
  }

  void append_dense(Source& source, const StoredArray& array) {
    const std::uint64_t columns = checked_columns(source, array);
    if (array.rows() == 0 && !parts_.several())
      source.fail(std::string(array.format) + " with a size of 0");
    if (array.rows() == 0) return;
    begin_rows(columns, false);
    const auto runs = parts_.choice().pass(array.rows());
    if (options_.keeps_narrow && array.type->convert_narrow && data_.value.empty())
      return append_rows(source, array, runs, data_.narrow, !parts_.several());
    data_.widen();
    append_rows(source, array, runs, data_.value, !parts_.several(),
                parts_.sink ? [this] { hand_over(); } : std::function<void()>());
  }

  void hand_over() {
    if (!parts_.sink || data_.value.empty()) return;
    Dataset block = dense_rows(Array<double>(), data_.columns);
    if (parts_.has_sparse_rows()) {
      block.row_begin = std::move(data_.row_begin);
      block.column = std::move(data_.column);
      block.value = std::move(data_.value);
    } else {
      block = dense_rows(std::move(data_.value), data_.columns);
    }
    parts_.sink(std::move(block));
  }

  std::uint64_t append_sparse(const Npz& archive) {
    if (!options_.columns.empty() && !is_test_)
      archive.fail("is a sparse matrix: remove the key `columns`");
    const ScipyMatrix matrix(archive);
    data_.description = "a sparse matrix";
    if (matrix.rows() == 0) return 0;
    begin_rows(matrix.columns(), true);
    hand_over();
    entries_ += matrix.entries();
    matrix.append_rows(parts_.choice().pass(matrix.rows()), data_);
    return matrix.rows();
  }

  void begin_rows(std::uint64_t columns, bool sparse) {
    if (data_.columns > 0 && columns != data_.columns)
      parts_.fail_unlike("has " + counted(columns, "column"),
                         "has " + std::to_string(data_.columns));
    if (data_.columns > 0 && sparse != parts_.has_sparse_rows())
      parts_.fail_unlike(sparse ? "is sparse" : "is dense", "is not");
    data_.columns = columns;
    if (sparse) parts_.mark_sparse();
  }

  void append_label_file(std::uint64_t rows) {
    if (rows == 0) return;
    const auto source = Source::open(parts_.labels());
    if (!is_npy(source->peek()) && !is_idx(source->peek()))
      source->fail("a label file must be IDX or NPY");
    append_labels(*source, header_of(*source), rows);
  }

  void append_labels(Source& source, const StoredArray& array, std::uint64_t rows) {
    if (parts_.choice().outline()) return;
    Array<double> labels = read_labels(source, array, data_.store());
    if (labels.size() != rows)
      source.fail(std::to_string(labels.size()) + " labels for " + std::to_string(rows) +
                  " rows of " + parts_.source().name());
    if (data_.label.empty())
      data_.label = std::move(labels);
    else
      data_.label.append(labels.data(), labels.size());
  }

  Parts& parts_;
  const TableOptions& options_;
  bool is_test_;
  Dataset data_;
  std::uint64_t entries_ = 0;       // of sparse matrices, also in rows that are not chosen
  std::optional<bool> has_labels_;  // in the archives so far
};

}  // namespace

Dataset parse_arrays(Parts& parts, const TableOptions& options, const DataStore& store,
                     const Dataset* trained) {
  return ArrayJoiner(parts, options, store, trained != nullptr).read();
}

}  // namespace starling::data
