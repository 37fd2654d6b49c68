#pragma once

#include "modules.h"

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
