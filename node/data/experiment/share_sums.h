#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "node/data/experiment/prediction_sums.h"

namespace starling::experiment {

// In the folder of a node. It tells much about the rows of that node, so it exists only under
// `starling run`, and only until the summary is written.
inline constexpr const char* kShareSumsFile = "sums.safetensors";

// What the summary of a run needs to know about the rows of one node. The file has only float64,
// so each number here is one. Lists follow the members of the last view.
struct ShareSums {
  double view = 0;              // digest of the last view
  std::vector<double> digests;  // of the models behind these sums
  std::vector<double> masses;   // their weights in the mean; empty: the models are equal
  std::vector<double> samples;  // of each configured node; 0: this node does not know
  double rows = 0, columns = 0;
  Constants constants;
  // f_i. Only an unfinished run or different models need the start; else it is not a number.
  double at_mean = 0, at_start = 0;
  std::vector<double> at_models;
  PredictionSums train, test;  // of the mean; only the first member counts common test data
};

// The long vectors of the same file, which a reader takes one by one with read_values().
struct ShareVectors {
  std::span<const double> gradient;  // of f_i at the mean
  // For l1 and bounds, from the first member; else empty. penalty: as in starling_data.
  std::span<const double> start, penalty;
  // The own model in the scaling of the run, if its file has a rounded scaling; else empty.
  std::span<const double> x = {};
};

// A hash that a double holds exactly.
double short_digest(std::span<const std::byte> bytes);

// Errors  RunError with path and reason, here and below.
void write_share_sums(const std::string& path, ShareSums sums, const ShareVectors& vectors);
// Errors  also for another version.
ShareSums read_share_sums(const std::string& path);

}  // namespace starling::experiment
