// A local step of a network has about twenty jobs within a millisecond, and waking a thread takes
// longer than many of them. So a thread without work yields for a while before it sleeps.
// Each thread claims parts until none is left, so a job never waits for a thread that has no core.
#include "consensus/kernels/team.h"

#include <pthread.h>

#include <atomic>
#include <condition_variable>
#include <csignal>
#include <exception>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

namespace starling::kernels {

class Team::Crew {
 public:
  std::size_t size() const { return owners_ > 0 ? size_.load() : 1; }

  void add_owner(unsigned threads) {
    size_ = std::max(threads, 1U);
    ++owners_;
  }

  void remove_owner() {
    if (--owners_ > 0) return;
    while (is_busy_.exchange(true)) std::this_thread::yield();
    end_helpers();
    is_busy_ = false;
  }

  // False if it has another job.
  bool run(std::size_t parts, const void* job, void (*call)(const void*, std::size_t)) {
    if (is_busy_.exchange(true)) return false;
    if (helpers_.size() >= size()) end_helpers();
    start_helpers(std::min(parts, size()) - 1);
    job_ = job;
    call_ = call;
    failed_part_ = unfinished_ = parts_ = parts;
    unclaimed_ = parts;
    wake(has_work_);
    work();
    wait(is_done_, [&] { return unfinished_ == 0; });
    const std::exception_ptr error = std::exchange(error_, nullptr);
    is_busy_ = false;
    if (error) std::rethrow_exception(error);
    return true;
  }

 private:
  static constexpr int kYields = 1000;  // about 0.3 ms on an idle core

  template <class Condition>
  void wait(std::condition_variable& signal, Condition is_met) {
    for (int k = 0; k < kYields; ++k) {
      if (is_met()) return;
      std::this_thread::yield();
    }
    std::unique_lock lock(mutex_);
    signal.wait(lock, is_met);
  }

  void wake(std::condition_variable& signal) {
    const std::scoped_lock lock(mutex_);
    signal.notify_all();
  }

  // A claim keeps the job alive, so the fields of the job are read only after it.
  void work() {
    for (std::size_t left = unclaimed_; left > 0; left = unclaimed_) {
      if (!unclaimed_.compare_exchange_weak(left, left - 1)) continue;
      const std::size_t part = parts_ - left;
      try {
        call_(job_, part);
      } catch (...) {
        const std::scoped_lock lock(mutex_);
        if (part < failed_part_) error_ = std::current_exception();
        failed_part_ = std::min(failed_part_, part);
      }
      if (--unfinished_ == 0) wake(is_done_);
    }
  }

  // Signals belong to the other threads of the process.
  void start_helpers(std::size_t count) {
    if (helpers_.size() >= count) return;
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL}) sigdelset(&blocked, fault);
    pthread_sigmask(SIG_BLOCK, &blocked, &before);
    try {
      while (helpers_.size() < count)
        helpers_.emplace_back([this] {
          for (; !ends_; work()) wait(has_work_, [&] { return ends_ || unclaimed_ > 0; });
        });
    } catch (const std::system_error&) {
      size_ = helpers_.size() + 1;  // the system allows no more, and the results are the same
    }
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
  }

  void end_helpers() {
    ends_ = true;
    wake(has_work_);
    helpers_.clear();
    ends_ = false;
  }

  std::atomic<std::size_t> owners_ = 0, size_ = 1, unclaimed_ = 0, unfinished_ = 0;
  std::atomic<bool> is_busy_ = false, ends_ = false;
  std::mutex mutex_;
  std::condition_variable has_work_, is_done_;
  // The rest belongs to the thread that has set is_busy_, and to those that have claimed a part.
  std::vector<std::jthread> helpers_;
  const void* job_ = nullptr;
  void (*call_)(const void*, std::size_t) = nullptr;
  std::size_t parts_ = 0, failed_part_ = 0;
  std::exception_ptr error_;
};

namespace {

// It is never destroyed, because a process may exit while a node computes.
std::atomic<Team::Crew*> crew_of_process = nullptr;

// A forked child has none of the helpers, so it gets a new crew.
Team::Crew& started_crew() {
  [[maybe_unused]] static const int kOnce = [] {
    crew_of_process = new Team::Crew;
    return pthread_atfork(nullptr, nullptr, [] { crew_of_process = new Team::Crew; });
  }();
  return *crew_of_process;
}

}  // namespace

Team::Team(unsigned threads) : crew_(started_crew()) { crew_.add_owner(threads); }

Team::~Team() {
  if (&crew_ == crew_of_process) crew_.remove_owner();
}

std::size_t Team::size() {
  const Crew* const crew = crew_of_process;
  return crew ? crew->size() : 1;
}

void Team::run(std::size_t parts, const void* job, void (*call)(const void*, std::size_t)) {
  if (parts > 1 && size() > 1 && crew_of_process.load()->run(parts, job, call)) return;
  for (std::size_t part = 0; part < parts; ++part) call(job, part);
}

PartsOfSum::PartsOfSum(std::uint64_t count, std::uint64_t work, std::uint64_t size,
                       std::uint64_t inputs)
    : count_(count), size_(size) {
  constexpr std::uint64_t kWorkPerValue = 64;  // a further part then costs about 3 %
  constexpr std::uint64_t kSpareValues = 1 << 24;
  constexpr std::uint64_t kCachedValues = 1 << 16;  // small sums need no waves
  size = std::max<std::uint64_t>(size, 1);
  const auto most =
      std::min<std::uint64_t>({count, work / std::max(kLeastWork, kWorkPerValue * size),
                               std::max(inputs, kSpareValues) / size, kMostParts});
  while (2 * parts_ <= most) parts_ *= 2;
  const std::size_t threads = Team::size();  // each of them gets equally many parts of a wave
  slots_ = std::min<std::size_t>(
      parts_, threads * std::max<std::size_t>(kCachedValues / size / threads, 1));
}

}  // namespace starling::kernels
