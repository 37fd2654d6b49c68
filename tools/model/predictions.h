#pragma once

#include <cstdio>
#include <deque>
#include <memory>
#include <span>
#include <vector>

#include "tools/model/predictor.h"

namespace starling::tools {

// The predictions for all rows of a file, made on all threads.
//
// A file may turn out to be wrong in its last line, and then nothing may have been printed. So they
// wait here, and all but the first ones in a temporary file.
//
// Errors  RunError if that file cannot be written.
class Predictions {
 public:
  explicit Predictions(const Model& model);

  const Predictor& predictor() const { return predictors_.front(); }
  std::size_t width() const { return width_; }  // of a row, as in Predictor::predict()

  void add(const Dataset& rows);
  // After the last add(): the next rows, valid until the next call; empty at the end.
  std::span<const double> next_block();
  std::span<const double> next_row();  // instead of that

 private:
  void move_to_file();

  std::deque<Predictor> predictors_;  // one for each thread
  const std::size_t width_, block_rows_;
  std::vector<double> values_;
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_{nullptr, std::fclose};
  bool is_read_ = false;
  std::span<const double> left_;  // of the block, for next_row()
};

}  // namespace starling::tools
