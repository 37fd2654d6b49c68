#pragma once

#include <stdexcept>
#include <string>

#include "modules.h"

namespace starling::cli {

// Checks what no input and no neighbor can break, also in a release build. The node then fails with
// this text; it must not abort the program around it.
inline void require(bool holds, const char* invariant) {
  if (!holds)
    throw std::logic_error(std::string("a bug in Starling; this should hold: ") + invariant);
}

}  // namespace starling::cli
