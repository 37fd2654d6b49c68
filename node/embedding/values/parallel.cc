#include "node/embedding/values/parallel.h"

#include <sched.h>

#include <algorithm>
#include <future>
#include <vector>

namespace starling::embedding {

namespace {
constexpr std::size_t kLeastValuesPerThread = 1 << 21;  // milliseconds of work
constexpr std::size_t kMostThreads = 8;                 // the program needs its CPUs, too
}  // namespace

std::size_t threads_for(std::size_t values) {
  const std::size_t useful = std::min(values / kLeastValuesPerThread, kMostThreads);
  cpu_set_t allowed;
  if (useful < 2 || sched_getaffinity(0, sizeof allowed, &allowed) != 0) return 1;
  return std::min(useful, static_cast<std::size_t>(CPU_COUNT(&allowed)));
}

void in_parallel(std::size_t threads, std::size_t count, std::size_t unit,
                 const std::function<void(std::size_t, std::size_t)>& job) {
  if (threads == 1) return job(0, count);
  const std::size_t units = (count + unit - 1) / unit;
  const std::size_t length = (units + threads - 1) / threads * unit;
  std::vector<std::future<void>> others;
  // If the system refuses a thread, its job is deferred, and get() runs it.
  for (std::size_t begin = length; begin < count; begin += length)
    others.push_back(std::async(std::launch::async | std::launch::deferred, std::cref(job), begin,
                                std::min(begin + length, count)));
  job(0, std::min(length, count));
  for (std::future<void>& other : others) other.get();
}

}  // namespace starling::embedding
