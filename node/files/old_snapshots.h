#pragma once

#include "consensus/program/snapshot.h"

namespace starling::files {

// Gives a snapshot of checkpoint format 1 the scalars that the runner restores today.
void upgrade_scalars(Snapshot& snapshot);

}  // namespace starling::files
