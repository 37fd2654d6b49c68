#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "node/simulation/verdict.h"
#include "tools/sim/exemptions.h"
#include "tools/sim/simulate.h"

namespace starling::tools {

// Counts the events of all seeds. The table shows what the series has covered.
class Tally {
 public:
  void add(std::uint64_t seed, const FaultPlan& plan, const SimOutcome& outcome,
           const SimVerdict& verdict, double grace_s);
  std::uint64_t failed() const { return failed_; }
  Json json() const;
  void print() const;

 private:
  std::vector<std::pair<std::string, std::uint64_t>> rows() const;
  void add_views(const SimEnding& end);

  std::uint64_t seeds_ = 0, failed_ = 0, may_lose_ = 0, disturbed_ = 0, misconfigured_ = 0;
  std::uint64_t compared_ = 0;
  std::uint64_t faults_[kFaultKinds] = {}, effective_[kFaultKinds] = {};  // before the run's end
  std::uint64_t restarts_ = 0, joined_ = 0, resumed_ = 0, switched_ = 0, grown_ = 0;
  std::uint64_t views_ = 0, smaller_ = 0, larger_ = 0, relinked_ = 0;  // summed over nodes
  std::uint64_t lost_ = 0, too_late_ = 0;
  FrameCounter::Counts wire_;
  SimNetwork::Counts network_;
  std::map<std::string, std::uint64_t> drops_;
  Exemptions exemptions_;
  double virtual_s_ = 0;
  std::vector<double> recovery_s_;  // from the last fault to the first step of the last view
};

}  // namespace starling::tools
