#pragma once

#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

#include "consensus/program/settings.h"

namespace starling::files {

// Counts the private gradients of one node on disk, over all its restarts. A gradient is on disk
// before it is computed. The file counts some in advance, so a crash makes epsilon too large, never
// too small.
//
// Errors   RunError if the file is unreadable or cannot be written.
// Threads  any.
class PrivacyLedger {
 public:
  PrivacyLedger(const Settings& settings, std::uint64_t rows);

  // Reads the file if it exists.
  void open(std::string path);
  // A view begins at this step; only the first one matters. The count starts again only for a new
  // run: at step 0, without a start model, after a run that has used its whole budget.
  void begin_at(std::uint64_t step);
  void count_gradient();
  // The run has ended at this step. Returns the epsilon of all gradients.
  double close(std::uint64_t step);
  // False if the node has once joined a run without its file. The steps before are then estimated.
  bool complete() const;

 private:
  void write(std::uint64_t in_advance);

  const Settings settings_;
  const std::uint64_t rows_;
  mutable std::mutex mutex_;
  std::string path_;
  std::vector<PrivacySpending> spent_;  // one for each process; after begin_at(), the last is ours
  std::uint64_t written_ = 0;           // our gradients in the file
  bool begun_ = false, finished_ = false, complete_ = true;
};

}  // namespace starling::files
