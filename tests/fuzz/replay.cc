// Runs a target on fixed inputs, without a fuzzer:
//
//   fuzz_replay TARGET FOLDER [--runs N] [--seed S] [--from K]
//
// The inputs are all files of the folder and their mutations K to K + N - 1, which depend on S.
// After a failure, the last line is a command that repeats the failing input.

#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "node/cli/cli.h"
#include "tests/fuzz/targets.h"
#include "topology/random.h"

namespace starling::tests {
namespace {

constexpr std::size_t kMostBytes = 4096;

// Texts that parsers often handle wrongly: signs, limits of ranges, special numbers, structure.
constexpr std::array<std::string_view, 22> kWords = {
    "0",          "-1",         "1e309",
    "1e-400",     "nan",        "inf",
    "4294967295", "4294967296", "9223372036854775808",
    "\n",         "\r\n",       " ",
    ",",          ":",          "#",
    "\"",         "[",          "{",
    "\\u0000",    "<",          ">",
    "\xff"};

// Numbers that parsers of binary formats often handle wrongly.
constexpr std::array<std::uint64_t, 8> kNumbers = {
    0, 1, 0x7f, 0xff, 0x7fffffff, 0xffffffff, 0x7fffffffffffffff, 0xffffffffffffffff};

std::size_t place(const std::string& text, RandomStream& stream) {
  return static_cast<std::size_t>(stream.below(text.size() + 1));
}

std::string_view piece(const std::string& text, RandomStream& stream) {
  const std::size_t begin = place(text, stream);
  return std::string_view(text).substr(begin, stream.below(33));
}

void put_number(std::string& text, RandomStream& stream) {
  const std::size_t width = std::size_t{1} << stream.below(4), at = place(text, stream);
  const std::uint64_t number = kNumbers[stream.below(kNumbers.size())];
  const bool big_endian = stream.below(2) == 1;
  for (std::size_t i = 0; i < width && at + i < text.size(); ++i)
    text[at + i] = static_cast<char>(number >> (8 * (big_endian ? width - 1 - i : i)));
}

void change(std::string& text, const std::vector<std::string>& seeds, RandomStream& stream) {
  const std::size_t at = place(text, stream);
  switch (stream.below(8)) {
    case 0:
      if (at < text.size()) text[at] = static_cast<char>(text[at] ^ (1 << stream.below(8)));
      break;
    case 1:
      if (at < text.size()) text[at] = static_cast<char>(stream.below(256));
      break;
    case 2:
      text.erase(at, stream.below(17));
      break;
    case 3:
      text.insert(at, kWords[stream.below(kWords.size())]);
      break;
    case 4:
      put_number(text, stream);
      break;
    case 5:
      text.insert(at, std::string(piece(text, stream)));
      break;
    case 6:
      text.insert(at, std::string(piece(seeds[stream.below(seeds.size())], stream)));
      break;
    default:
      text.resize(at);
  }
}

// Makes 1 to 6 changes to one of the seeds. The same stream gives the same bytes on every machine.
std::string mutated(const std::vector<std::string>& seeds, RandomStream& stream) {
  std::string text = seeds[stream.below(seeds.size())];
  for (std::uint64_t changes = 1 + stream.below(6); changes > 0; --changes)
    change(text, seeds, stream);
  text.resize(std::min(text.size(), kMostBytes));
  return text;
}

char failure_text[4096];  // prepared before each run, because a signal handler cannot format text

void print_failure() {
  [[maybe_unused]] const auto written =
      ::write(STDERR_FILENO, failure_text, std::strlen(failure_text));
}

void on_crash(int signal) {
  print_failure();
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

void run(const FuzzTarget& target, const std::string& input) {
  // A vector without spare capacity, so that a sanitizer sees the first byte read beyond its end.
  const std::vector<char> exact(input.begin(), input.end());
  target.run(std::as_bytes(std::span(exact)));
}

int replay(int argc, char** argv) {
  const FuzzTarget* const target = argc > 2 ? find_target(argv[1]) : nullptr;
  if (!target) {
    std::fprintf(stderr, "usage: %s TARGET FOLDER [--runs N] [--seed S] [--from K]\n", argv[0]);
    return 2;
  }
  CliProgram program;
  program.options = {
      {"runs", "N", "mutations"}, {"seed", "S", "their seed"}, {"from", "K", "the first one"}};
  const auto given = Arguments::parse(program, {argv + 3, argv + argc});
  const std::uint64_t runs = given.integer("runs", 0, INT64_MAX).value_or(20'000),
                      seed = given.integer("seed", 0, INT64_MAX).value_or(1),
                      from = given.integer("from", 0, INT64_MAX).value_or(0);
  for (const int signal : {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL}) std::signal(signal, on_crash);

  std::vector<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator(argv[2]))
    files.push_back(entry.path());
  std::sort(files.begin(), files.end());
  std::vector<std::string> seeds;
  for (const auto& file : files) {
    std::ifstream stream(file, std::ios::binary);
    seeds.emplace_back(std::istreambuf_iterator<char>(stream), std::istreambuf_iterator<char>());
    std::snprintf(failure_text, sizeof failure_text, "\nfailed on %s\n", file.c_str());
    run(*target, seeds.back());
  }
  if (seeds.empty()) {
    std::fprintf(stderr, "%s: no files in %s\n", argv[0], argv[2]);
    return 1;
  }
  for (std::uint64_t k = from; k < from + runs; ++k) {
    std::snprintf(failure_text, sizeof failure_text,
                  "\nto repeat: %s %s %s --seed %llu --from %llu --runs 1\n", argv[0], argv[1],
                  argv[2], static_cast<unsigned long long>(seed),
                  static_cast<unsigned long long>(k));
    RandomStream stream(seed, Purpose::test, static_cast<std::uint32_t>(k));
    run(*target, mutated(seeds, stream));
  }
  std::printf("%zu files and %llu mutations: no failure\n", seeds.size(),
              static_cast<unsigned long long>(runs));
  return 0;
}

}  // namespace
}  // namespace starling::tests

extern "C" void __asan_on_error() { starling::tests::print_failure(); }

int main(int argc, char** argv) { return starling::tests::replay(argc, argv); }
