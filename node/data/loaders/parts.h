#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "node/data/data_files.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {

// An outline parses this many values in full. So every node sees the same first rows, and all of a
// small file, at no cost worth mentioning.
inline constexpr std::uint64_t kOutlineValues = 1 << 16;

// Which rows keep their values: all, none (an outline), or some (a share). It counts the rows that
// a reader has passed.
class RowChoice {
 public:
  struct Run {
    std::uint64_t first, count;
  };

  RowChoice() = default;  // all
  RowChoice(const Dataset& outline, std::span<const std::uint64_t> rows)
      : all_(false), outline_(&outline), left_(rows) {}
  static RowChoice none();
  static RowChoice checked();  // none, but the reader of a table parses all numbers
  static RowChoice first();    // the reader of a table stops after one row

  bool is_whole() const { return all_; }
  bool is_outline() const { return !all_ && !outline_; }
  bool checks_all() const { return checks_all_; }
  bool is_probe() const { return is_probe_; }
  const Dataset* outline() const { return outline_; }  // null unless this is a share

  std::uint64_t passed() const { return passed_; }
  bool wants_next() const { return all_ || (!left_.empty() && left_.front() == passed_); }
  bool has_all() const {
    return is_probe_ ? passed_ > 0 : outline_ && left_.empty();
  }  // it may stop
  void pass() {
    if (!all_ && wants_next()) left_ = left_.subspan(1);
    ++passed_;
  }
  // Passes these rows, and returns the chosen ones, counted from the first of them.
  std::vector<Run> pass(std::uint64_t rows);

 private:
  bool all_ = true, checks_all_ = false, is_probe_ = false;
  const Dataset* outline_ = nullptr;
  std::span<const std::uint64_t> left_;
  std::uint64_t passed_ = 0;
};

// The files of a data set, of which one is open at a time. Empty parts among others are left out.
//
// Errors  ConfigError with the part: it is in no format of Starling, or not in that of the first.
class Parts {
 public:
  enum class Format { text, array, archive };

  explicit Parts(const DataFiles& files, RowChoice rows = {});
  explicit Parts(Source& only);

  const std::string& name() const { return files_.name; }  // of the whole set
  const DataFiles& files() const { return files_; }
  bool several() const { return files_.rows.size() > 1; }
  bool has_files() const { return !files_.rows.empty(); }  // else it has only a source
  Format format() const { return format_; }
  const std::string& first_name() const { return first_name_; }
  RowChoice& choice() { return choice_; }

  bool is_dealt() const { return files_.whole != nullptr; }
  const DataFiles& whole() const { return is_dealt() ? *files_.whole : files_; }
  // The reader has not seen all rows, and has found a sign that only all of them can judge.
  bool is_suspect() const { return suspect_; }
  void mark_suspect() { suspect_ = true; }

  // The reader says so. An outline has no values that would show it.
  bool has_sparse_rows() const { return sparse_; }
  void mark_sparse() { sparse_ = true; }

  // If there is one, a reader hands it the values that it has, before it adds to a full block. The
  // result of the reader then has only the last values, but all labels.
  std::function<void(Dataset)> sink;
  static constexpr std::size_t kBlockValues = 1 << 17;
  bool is_full(const Dataset& data) const {
    return sink && data.value.size() + data.row_begin.size() >= kBlockValues;
  }

  Source& source() const { return *source_; }
  std::string labels() const;                   // of the open part; may be empty
  std::vector<std::string> categories() const;  // columns that are surely none of numbers
  bool next();                                  // false at the end, or if a share has all its rows

  [[noreturn]] void fail(const std::string& why) const;  // with name()
  // The open part is not like the first one.
  [[noreturn]] void fail_unlike(const std::string& own, const std::string& first) const;
  [[noreturn]] void fail_changed() const;  // since the outline

 private:
  bool open_next();

  DataFiles files_;
  RowChoice choice_;
  std::shared_ptr<ReadProgress> progress_;  // continues from part to part
  std::unique_ptr<Source> open_;
  Source* source_ = nullptr;
  std::size_t opened_ = 0;
  std::string first_name_;
  Format format_ = Format::text;
  bool sparse_ = false, suspect_ = false;
};

// False if these parts are a table that has no usable row, or a mistake in front of it.
bool has_a_row(const DataFiles& files, const TableOptions& options);

}  // namespace starling::data
