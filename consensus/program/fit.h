#pragma once

#include <Eigen/Core>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "consensus/program/findings.h"
#include "consensus/program/snapshot.h"

namespace starling::program {

// What an algorithm that ends by itself shares with its executor. All nodes hold the same verdict,
// and on exact sums the same values.
class Fit {
 public:
  enum class Verdict { running, converged, unconfirmed, failed };
  Verdict verdict = Verdict::running;
  std::string note;  // why it has failed, or what the user must know about the result
  double value = std::numeric_limits<double>::quiet_NaN();  // of the global objective at x
  double gradient_norm = -1;
  bool is_confirmed = false;  // as the optimum (descent/confirmation.h)
  double value_before_check = std::numeric_limits<double>::quiet_NaN();
  std::uint64_t sums = 0, remedies = 0;  // in this view; the second against divergence
  std::shared_ptr<const Findings> findings;
  Eigen::VectorXd used_columns;  // ascending (descent/used_columns.h); empty: all

  // Makes a variable of the program part of every snapshot, in double whatever the precision of
  // the run. After restore(), the variable first receives its saved value.
  //
  // Requires  the variable lives as long as the program.
  void keep(const std::string& name, Eigen::VectorXd& values);
  void keep(const std::string& name, double& number);

  // A new Fit, whose variables begin with the values of these if their names have such a prefix.
  Fit heir(std::span<const std::string_view> prefixes) const;

  void save(Snapshot& snapshot) const;
  // Returns false if this state was not saved by a Fit.
  bool restore(const Snapshot::State& state);

 private:
  std::map<std::string, std::function<std::span<const double>()>> kept_;
  std::map<std::string, Eigen::VectorXd> restored_;
};

}  // namespace starling::program
