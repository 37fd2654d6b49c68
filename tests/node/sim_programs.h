#pragma once

// Programs that mix in place, over the simulated network in virtual time.

#include "node/simulation/sim_program.h"

namespace starling::tests {

inline LinkModel uneven_links() {
  LinkModel model;
  model.jitter = LinkModel::Jitter::exponential;
  model.delay_s = model.jitter_s = 2e-3;
  return model;
}

}  // namespace starling::tests
