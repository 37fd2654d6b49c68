#pragma once

#include <optional>
#include <string>
#include <vector>

#include "consensus/monitoring/contraction_monitor.h"
#include "consensus/monitoring/spectrum_estimate.h"

namespace starling::monitoring {

// Why the mixes do not contract as promised.
struct Finding {
  // Ritz values of the real W, in the space that the probe spans; they are never outside its
  // spectrum. None if the probe has overflowed, or if there are too many nodes for a table.
  std::optional<LanczosBasis::Ends> ends;
  bool keeps_mean = true;
  struct Row {  // a node that does not mix by its agreed weights
    NodeId node = 0;
    std::optional<NodeId> ignores;  // it mixes as if the link to this node did not exist
  };
  std::vector<Row> rows;
};

// Finds the cause, on all nodes at the same step. Every node learns the whole probe, and takes a
// few Lanczos steps from it (spectrum_estimate.h). Eigenvalues outside the interval dominate the
// probe, so these steps find them quickly.
//
// know_graph: also compares every row of W with the probe that its node has computed.
//
// Cost      at most diameter + 6 (1 + diameter) gossip steps without a vector, frames of 8 n bytes.
template <class Real>
Task<Finding> diagnose_mixing(Context<Real>& self, NodeId id, double probe, int reach,
                              bool know_graph);

// One sentence: the measured contraction, the promised one, and the cause.
std::string describe(const ContractionMonitor::Breach& breach, double promised,
                     const Spectrum& interval, const Finding& finding);

// An interval [-r, r] that contains the old one and, with a margin, the eigenvalues found outside.
// Chebyshev steps on a symmetric interval never diverge, whatever the spectrum. If the old interval
// was already a safe one, r moves at least a fifth of the way to 1. None if an eigenvalue has
// modulus 1 or more: then no interval averages.
std::optional<Spectrum> safe_interval(const Spectrum& interval, const Finding& finding);

}  // namespace starling::monitoring
