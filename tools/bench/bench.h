#pragma once

namespace starling::tools {

// Subcommands of starling-bench. argv[0] is the name of the subcommand. Each returns an exit code.

// Compares every variant of the mixing kernel with the memory bandwidth (memcpy and a triad).
// Counts the bytes of the formula: per coordinate, `degree` neighbors, the own value and the
// result, and with Chebyshev also the previous value.
int bench_kernel(int argc, char** argv);

// Measures the codec of a program with slow links: encoding, applying and the own result.
int bench_codec(int argc, char** argv);

// Measures all kinds of schedules: time to make one, its slowest round, and memory.
int bench_schedules(int argc, char** argv);

// Measures spectra of Metropolis weights on all kinds of graphs: time, error bounds and memory.
// Returns 1 if spectrum() refused a graph.
int bench_spectra(int argc, char** argv);

}  // namespace starling::tools
