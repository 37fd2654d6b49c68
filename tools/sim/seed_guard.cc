#include "tools/sim/seed_guard.h"

#include <sys/time.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <string>
#include <string_view>
#include <utility>

#include "node/cli/error.h"
#include "node/simulation/fiber.h"

namespace starling::tools {
namespace {

constexpr int kSecondsBetweenLooks = 20;
// Lockstep runs all nodes and all folds of a wide model without a turn.
constexpr int kLooksBetweenTurns = 30;
constexpr std::array kGuardedSignals{SIGVTALRM, SIGSEGV, SIGBUS, SIGFPE, SIGABRT};

struct Guarded {
  std::string seed;  // the start of a message
  std::uint64_t turns = 0;
  int looks = 0;  // since the last turn
  std::array<struct sigaction, kGuardedSignals.size()> earlier{};
} guarded;

void restore_handlers() {
  for (std::size_t k = 0; k < kGuardedSignals.size(); ++k)
    sigaction(kGuardedSignals[k], &guarded.earlier[k], nullptr);
}

void say_of_seed(std::string_view what) {
  for (const std::string_view part : {std::string_view(guarded.seed), what})
    if (write(STDERR_FILENO, part.data(), part.size()) < 0) return;
}

// After a crash, the earlier handler gets the signal, too. It may be that of a sanitizer.
void on_guarded_signal(int number) {
  if (number != SIGVTALRM) {
    say_of_seed("has crashed\n");
    restore_handlers();
    raise(number);
    return;
  }
  const std::uint64_t turns = simulation::Fiber::turns();
  guarded.looks = std::exchange(guarded.turns, turns) == turns ? guarded.looks + 1 : 0;
  if (guarded.looks < (simulation::Fiber::is_in_a_turn() ? 1 : kLooksBetweenTurns)) return;
  say_of_seed("computes without end\n");
  _exit(exit_code(ExitCode::failed));
}

void look_every(int seconds) {
  const itimerval timer{{seconds, 0}, {seconds, 0}};
  setitimer(ITIMER_VIRTUAL, &timer, nullptr);
}

}  // namespace

SeedGuard::SeedGuard(std::uint64_t seed) {
  guarded.seed = "starling-sim: seed " + std::to_string(seed) + " ";
  guarded.turns = simulation::Fiber::turns();
  guarded.looks = 0;
  struct sigaction action {};
  action.sa_handler = on_guarded_signal;
  action.sa_flags = SA_RESTART;
  for (std::size_t k = 0; k < kGuardedSignals.size(); ++k)
    sigaction(kGuardedSignals[k], &action, &guarded.earlier[k]);
  look_every(kSecondsBetweenLooks);
}

SeedGuard::~SeedGuard() {
  look_every(0);
  restore_handlers();
}

}  // namespace starling::tools
