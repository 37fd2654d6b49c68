#pragma once

#include "modules.h"

// In front of a loop whose turns do not depend on each other, though its arrays might overlap.
#if defined(__clang__)
#define STARLING_INDEPENDENT
#else
#define STARLING_INDEPENDENT _Pragma("GCC ivdep")
#endif

namespace starling::kernels {

#if defined(__x86_64__)
template <class Loop>
[[gnu::target("avx2"), gnu::flatten]] auto with_avx2(Loop loop) {
  return loop();
}
#endif

// Runs a loop over long vectors with the widest instructions that pay. They round alike.
//
// Requires  a source that is compiled with -O3, or g++ 12 does not vectorize the loop.
template <class Loop>
auto vectorized(Loop loop) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2")) return with_avx2(loop);
#endif
  return loop();
}

}  // namespace starling::kernels
