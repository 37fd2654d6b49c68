#include "tools/sim/tally.h"

#include <algorithm>
#include <cstdio>

namespace starling::tools {

namespace {

double quantile(std::vector<double> values, double q) {
  if (values.empty()) return 0;
  std::sort(values.begin(), values.end());
  return values[static_cast<std::size_t>(q * static_cast<double>(values.size() - 1))];
}

}  // namespace

void Tally::add_views(const SimEnding& end) {
  views_ += end.views.size();
  switched_ += end.result.switches.size();
  grown_ += end.growth != nullptr;
  if (!end.views.empty() && end.start > 0) {
    ++joined_;
    resumed_ += end.views[0].resumed.has_value();
  }
  for (std::size_t v = 1; v < end.views.size(); ++v) {
    const auto before = end.views[v - 1].members.size(), now = end.views[v].members.size();
    ++(now < before ? smaller_ : now > before ? larger_ : relinked_);
  }
  for (const auto& [reason, count] : end.drops) drops_[reason] += count;
  if (end.code != exit_code(ExitCode::lost)) return;
  ++(end.reason.find("the run has ended") == std::string::npos ? lost_ : too_late_);
}

void Tally::add(std::uint64_t seed, const FaultPlan& plan, const SimOutcome& outcome,
                const SimVerdict& verdict, double grace_s) {
  ++seeds_;
  failed_ += !verdict.violations.empty();
  compared_ += verdict.compared;
  exemptions_.add(verdict, seed);
  may_lose_ += plan.may_lose_nodes(grace_s);
  misconfigured_ += plan.misconfigured.has_value();
  bool disturbed = false;
  for (const Fault& fault : plan.faults) {
    const bool effective = fault.at_s < outcome.virtual_s;
    ++faults_[static_cast<int>(fault.kind)];
    effective_[static_cast<int>(fault.kind)] += effective;
    disturbed |= effective;
  }
  disturbed_ += disturbed;
  restarts_ += outcome.earlier.size();
  double last_view = 0;
  for (const auto* endings : {&outcome.earlier, &outcome.nodes})
    for (const SimEnding& end : *endings) {
      add_views(end);
      if (!end.views.empty()) last_view = std::max(last_view, end.views.back().at_s);
    }
  if (last_view > plan.last_s() && plan.may_lose_nodes(grace_s))
    recovery_s_.push_back(last_view - plan.last_s());
  wire_ += outcome.wire;
  network_.frames += outcome.network.frames;
  network_.resets += outcome.network.resets;
  network_.damaged += outcome.network.damaged;
  network_.duplicated += outcome.network.duplicated;
  network_.most_queued = std::max(network_.most_queued, outcome.network.most_queued);
  virtual_s_ += outcome.virtual_s;
}

std::vector<std::pair<std::string, std::uint64_t>> Tally::rows() const {
  return {{"seeds", seeds_},
          {"seeds that failed", failed_},
          {"seeds with a fault before the end of the run", disturbed_},
          {"seeds in which nodes may be declared dead", may_lose_},
          {"seeds with a misconfigured node", misconfigured_},
          {"models compared with lockstep", compared_},
          {"views, summed over nodes", views_},
          {"views with fewer members than before", smaller_},
          {"views with more members than before", larger_},
          {"views with as many members as before", relinked_},
          {"nodes started again", restarts_},
          {"nodes started again that joined a view", joined_},
          {"nodes that continued from a checkpoint", resumed_},
          {"changes of the graph, summed over nodes", switched_},
          {"nodes that entered a larger cluster", grown_},
          {"nodes that lost the cluster", lost_},
          {"nodes that returned after the end", too_late_},
          {"frames", network_.frames},
          {"DATA frames sent", wire_.data},
          {"DATA frames sent again in a resumed session", wire_.resent},
          {"DATA frames of a view that the receiver had not begun", wire_.early},
          {"DATA frames of a view that the receiver had left", wire_.late},
          {"new sessions", wire_.fresh},
          {"resumed sessions", wire_.resumed},
          {"sessions with a joining node", wire_.guests},
          {"parts of a model sent to a joining node", wire_.parts},
          {"DONE frames sent again in another session", wire_.done_again},
          {"connections reset", network_.resets},
          {"frames damaged", network_.damaged},
          {"frames duplicated", network_.duplicated},
          {"most frames queued in one connection", network_.most_queued}};
}

Json Tally::json() const {
  Json out;
  for (const auto& [what, count] : rows()) out[what] = count;
  out["virtual seconds"] = virtual_s_;
  for (int k = 0; k < kFaultKinds; ++k)
    out["faults"][name(static_cast<Fault::Kind>(k))] = {{"drawn", faults_[k]},
                                                        {"before_end", effective_[k]}};
  out["recovery_s"] = {{"p50", quantile(recovery_s_, 0.5)}, {"p99", quantile(recovery_s_, 0.99)}};
  out["drops"] = drops_;
  out["exemptions"] = exemptions_.seeds();
  return out;
}

void Tally::print() const {
  const auto as = [](std::uint64_t value) { return static_cast<unsigned long long>(value); };
  for (const auto& [what, count] : rows()) std::printf("%12llu  %s\n", as(count), what.c_str());
  std::printf("%12.0f  virtual seconds\n", virtual_s_);
  if (!recovery_s_.empty())
    std::printf(
        "%12.2f  seconds from the last fault to the last view: median (99th percentile: %.2f)\n",
        quantile(recovery_s_, 0.5), quantile(recovery_s_, 0.99));
  for (int k = 0; k < kFaultKinds; ++k)
    if (faults_[k])
      std::printf("%12llu  faults: %s (%llu before the end of the run)\n", as(faults_[k]),
                  name(static_cast<Fault::Kind>(k)).c_str(), as(effective_[k]));
  for (const auto& [reason, count] : drops_)
    std::printf("%12llu  dropped frames and sessions: %s\n", as(count), reason.c_str());
  exemptions_.print();
}

}  // namespace starling::tools
