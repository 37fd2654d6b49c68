// starling-bench kernel: each variant of consensus/kernels/mix.h on one thread, relative to the
// faster of memcpy and a triad (out = a + s b).
//
// A gossip step counts as (degree + 2) d values, Chebyshev as d more, memcpy as 2 d, and the triad
// as 3 d. The cache line that a store reads first does not count; only memcpy avoids that read.
// From 10^6 values on, the ratio is the share of the memory bandwidth that the kernel uses.

#include <benchmark/benchmark.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdio>
#include <cstring>
#include <string>
#include <type_traits>
#include <vector>

#include "consensus/kernels/mix.h"
#include "consensus/program/pool.h"
#include "tools/bench/bench.h"

namespace starling::tools {
namespace {

struct Length {
  const char* name;
  std::size_t count;
};
constexpr Length kLengths[] = {
    {"1e3", 1'000}, {"1e4", 10'000}, {"1e5", 100'000}, {"1e6", 1'000'000}, {"25e6", 25'000'000}};
constexpr std::size_t kDegrees[] = {2, 3, 5};
constexpr std::size_t kMaxDegree = 5;
constexpr std::size_t kPage = 4096;  // bytes

// The vectors of one mix, in memory like that of a node. They begin at different offsets in a page,
// like received frames. With equal offsets, they would share a cache set, and loads would wait for
// unrelated stores, because the processor first compares the low 12 bits of addresses.
template <class Real>
class Vectors {
 public:
  explicit Vectors(std::size_t count) {
    for (std::size_t v = 0; v < buffers_.size(); ++v) {
      buffers_[v] = pool().take(count * sizeof(Real) + kPage);
      for (std::size_t k = 0; k < count; ++k) at(v)[k] = Real(1) / Real(1 + (k + v) % 64);
    }
    for (std::size_t j = 0; j < kMaxDegree; ++j) neighbors[j] = at(3 + j);
  }
  Real* own() { return at(0); }
  Real* previous() { return at(1); }
  Real* out() { return at(2); }
  std::array<const Real*, kMaxDegree> neighbors;

 private:
  static Pool& pool() {  // keeps the memory for the next benchmark of the same length
    static Pool shared;
    return shared;
  }
  Real* at(std::size_t v) {
    return reinterpret_cast<Real*>(buffers_[v].data() + v * (kPage / 8 + 64) % kPage);
  }
  std::array<Buffer, 3 + kMaxDegree> buffers_;
};

void count_bytes(benchmark::State& state, std::size_t bytes) {
  state.SetBytesProcessed(state.iterations() * static_cast<std::int64_t>(bytes));
}

template <class Real>
void bench_memcpy(benchmark::State& state, std::size_t count) {
  Vectors<Real> vectors(count);
  for (auto _ : state) {
    std::memcpy(vectors.out(), vectors.own(), count * sizeof(Real));
    benchmark::DoNotOptimize(vectors.out());
    benchmark::ClobberMemory();
  }
  count_bytes(state, 2 * count * sizeof(Real));
}

// out = a + s b
template <class Real>
__attribute__((noinline, optimize("O3"))) void triad(const Real* __restrict a,
                                                     const Real* __restrict b, Real s,
                                                     std::size_t count, Real* __restrict out) {
  for (std::size_t k = 0; k < count; ++k) out[k] = a[k] + s * b[k];
}

template <class Real>
void bench_triad(benchmark::State& state, std::size_t count) {
  Vectors<Real> vectors(count);
  for (auto _ : state) {
    triad(vectors.own(), vectors.neighbors[0], Real(0.25), count, vectors.out());
    benchmark::DoNotOptimize(vectors.out());
    benchmark::ClobberMemory();
  }
  count_bytes(state, 3 * count * sizeof(Real));
}

template <class Real>
void bench_mix(benchmark::State& state, std::size_t count, MixKernel<Real> kernel,
               std::size_t degree, bool chebyshev) {
  Vectors<Real> vectors(count);
  std::array<Real, kMaxDegree> weights;
  weights.fill(Real(1) / static_cast<Real>(degree + 1));
  const Real* previous = chebyshev ? vectors.previous() : nullptr;
  for (auto _ : state) {
    kernel(vectors.own(), previous, vectors.neighbors.data(), weights.data(), degree, Real(1.5),
           count, vectors.out());
    benchmark::DoNotOptimize(vectors.out());
    benchmark::ClobberMemory();
  }
  count_bytes(state, (degree + 2 + (chebyshev ? 1 : 0)) * count * sizeof(Real));
}

// Runs memcpy, the triad and the kernels of one length one after the other, under similar
// conditions.
template <class Real>
void register_all() {
  const std::string real = std::is_same_v<Real, float> ? "float/" : "double/";
  const auto add = [](const std::string& name, auto run, auto... arguments) {
    benchmark::RegisterBenchmark(name.c_str(), run, arguments...)->UseRealTime();
  };
  for (const Length& length : kLengths) {
    const std::string prefix = real + length.name + "/";
    add(prefix + "memcpy", bench_memcpy<Real>, length.count);
    add(prefix + "triad", bench_triad<Real>, length.count);
    for (const auto& [name, kernel] : mix_kernels<Real>())
      for (const std::size_t degree : kDegrees)
        for (const bool chebyshev : {false, true})
          add(prefix + (chebyshev ? "chebyshev/" : "mix/") + std::string(name) +
                  "/degree:" + std::to_string(degree),
              bench_mix<Real>, length.count, kernel, degree, chebyshev);
  }
}

// One row of the table. Names of benchmarks are real/length/what, for example
// float/1e6/mix/x86-64-v3/degree:3.
struct KernelRow {
  std::string real, length, what;
  double bytes_per_second = 0;
  double seconds = 0;
};

bool is_memory(const KernelRow& row) { return row.what == "memcpy" || row.what == "triad"; }

KernelRow row_of(const benchmark::BenchmarkReporter::Run& run) {
  const std::string name = run.run_name.function_name;
  const std::size_t first = name.find('/'), second = name.find('/', first + 1);
  KernelRow row{name.substr(0, first), name.substr(first + 1, second - first - 1),
                name.substr(second + 1)};
  const auto rate = run.counters.find("bytes_per_second");
  if (rate != run.counters.end()) row.bytes_per_second = rate->second.value;
  // GetAdjustedRealTime returns the time of one iteration.
  row.seconds = run.GetAdjustedRealTime() / benchmark::GetTimeUnitMultiplier(run.time_unit);
  return row;
}

// The speed relative to the faster memory pass of the same type and length, or 0.
double against_memory(const std::vector<KernelRow>& rows, const KernelRow& row) {
  double memory = 0;
  for (const KernelRow& other : rows)
    if (is_memory(other) && other.real == row.real && other.length == row.length)
      memory = std::max(memory, other.bytes_per_second);
  return memory > 0 ? row.bytes_per_second / memory : 0;
}

// Prints each measurement to stderr, and at the end a Markdown table to stdout. Uses the median of
// repetitions.
class KernelReporter final : public benchmark::BenchmarkReporter {
 public:
  bool ReportContext(const Context& context) override;
  void ReportRuns(const std::vector<Run>& runs) override;
  void Finalize() override;
  bool failed() const { return failed_; }

 private:
  std::vector<KernelRow> rows_;
  bool failed_ = false;
};

bool KernelReporter::ReportContext(const Context& context) {
  PrintBasicContext(&GetErrorStream(), context);
  return true;
}

void KernelReporter::ReportRuns(const std::vector<Run>& runs) {
  for (const Run& run : runs) {
    if (run.error_occurred) {
      failed_ = true;
      std::fprintf(stderr, "%s: %s\n", run.benchmark_name().c_str(), run.error_message.c_str());
      continue;
    }
    const bool repeated = run.repetitions > 1;
    if (repeated && run.aggregate_name != "median") continue;
    rows_.push_back(row_of(run));
    std::fprintf(stderr, "%-48s %12.3f us %8.2f GB/s\n", run.run_name.function_name.c_str(),
                 rows_.back().seconds * 1e6, rows_.back().bytes_per_second * 1e-9);
  }
}

void KernelReporter::Finalize() {
  std::printf("| real | d | what | time us | GB/s | of memory bandwidth |\n");
  std::printf("|---|---:|---|---:|---:|---:|\n");
  for (const KernelRow& row : rows_) {
    const double ratio = against_memory(rows_, row);
    char shown[32] = "not measured";
    if (ratio > 0) std::snprintf(shown, sizeof shown, "%.2f", ratio);
    std::printf("| %s | %s | %s | %.3f | %.2f | %s |\n", row.real.c_str(), row.length.c_str(),
                row.what.c_str(), row.seconds * 1e6, row.bytes_per_second * 1e-9, shown);
  }
}

}  // namespace

int bench_kernel(int argc, char** argv) {
  std::string time =
      "--benchmark_min_time=0.05";  // first, so that an option of the user overrides it
  std::vector<char*> words(argv, argv + argc);
  words.insert(words.begin() + 1, time.data());
  int count = static_cast<int>(words.size());
  words.push_back(nullptr);
  benchmark::Initialize(&count, words.data());
  if (count > 1) {
    std::fprintf(stderr, "starling-bench kernel: unknown option '%s'; allowed: --benchmark_...\n",
                 words[1]);
    return 2;
  }
  register_all<float>();
  register_all<double>();
  KernelReporter reporter;
  if (benchmark::RunSpecifiedBenchmarks(&reporter) == 0) {
    std::fprintf(stderr, "starling-bench kernel: no benchmark matches the filter\n");
    return 2;
  }
  return reporter.failed() ? 1 : 0;
}

}  // namespace starling::tools
