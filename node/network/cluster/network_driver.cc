#include "node/network/cluster/network_driver.h"

#include <condition_variable>
#include <exception>
#include <optional>
#include <utility>

#include "node/network/cluster/network/network.h"

namespace starling::cluster {

namespace {

using std::chrono::milliseconds;
constexpr milliseconds kCheckEvery{25};  // the background thread checks whether it is needed
constexpr milliseconds kAbsent{50};      // after this time without a lock(), the node computes

// Runs jobs on one thread. If the previous job of a kind was short, the next one runs on the thread
// of the caller, because a handover would take longer than the job.
//
// Threads   `wake` is called on the worker thread after each job.
class GradientWorker final : public GradientExecutor {
 public:
  explicit GradientWorker(std::function<void()> wake) : wake_(std::move(wake)) {}
  ~GradientWorker() override {
    {
      const std::lock_guard lock(mutex_);
      stop_ = true;
    }
    changed_.notify_all();
    if (thread_.joinable()) thread_.join();
  }

  bool start(std::function<void()> job, Duration& last) override {
    if (last > Duration(0) && last < kShort) {
      last = time(job);
      return true;
    }
    {
      const std::lock_guard lock(mutex_);
      job_ = std::move(job);
      duration_ = &last;
      finished_ = false;
    }
    if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
    changed_.notify_all();
    return false;
  }
  bool poll() override {
    const std::lock_guard lock(mutex_);
    return std::exchange(finished_, false);
  }
  void wait() override {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return !job_; });
    finished_ = false;
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr Duration kShort = std::chrono::microseconds(300);

  static Duration time(const std::function<void()>& job) {
    const auto begin = Clock::now();
    job();
    return Clock::now() - begin;
  }

  // Returns false if the worker must end.
  bool await_job() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return stop_ || job_; });
    return job_.has_value();
  }

  void run() {
    while (await_job()) {
      const Duration duration = time(*job_);
      {
        const std::lock_guard lock(mutex_);
        *duration_ = duration;
        job_.reset();
        finished_ = true;
      }
      changed_.notify_all();
      wake_();
    }
  }

  std::function<void()> wake_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<std::function<void()>> job_;  // that runs or will run
  Duration* duration_ = nullptr;              // of jobs of this kind
  bool stop_ = false, finished_ = false;
  std::thread thread_;
};

}  // namespace

NetworkDriver::NetworkDriver(Network& network, Transport& transport,
                             std::unique_ptr<GradientExecutor> gradients,
                             std::function<Instant()> time_unlocked)
    : network_(network),
      transport_(transport),
      gradients_(std::move(gradients)),
      time_unlocked_(std::move(time_unlocked)) {}

NetworkDriver::NetworkDriver(Network& network, Transport& transport)
    : NetworkDriver(network, transport,
                    std::make_unique<GradientWorker>([&transport] { transport.wake(); })) {
  last_use_ = transport_.now().count();
  thread_ = std::thread([this] { background_poll(); });
}

NetworkDriver::~NetworkDriver() {
  if (!thread_.joinable()) return;
  stop_ = true;
  ends_.release();
  transport_.wake();
  thread_.join();
}

std::unique_lock<std::mutex> NetworkDriver::lock() {
  std::unique_lock own(mutex_, std::try_to_lock);
  if (!own.owns_lock()) {
    wanted_ = true;
    transport_.wake();
    own.lock();
    wanted_ = false;
  }
  last_use_ = transport_.now().count();
  return own;
}

void NetworkDriver::unlock(Lock& lock) {
  if (time_unlocked_ && std::uncaught_exceptions() == 0)
    for (const Instant end = now() + time_unlocked_(); now() < end;) network_.poll(end - now());
  lock.unlock();
}

void NetworkDriver::background_poll() {
  while (!ends_.try_acquire_for(kCheckEvery)) {
    std::unique_lock own(mutex_, std::try_to_lock);
    if (!own.owns_lock()) continue;
    if (transport_.now().count() - last_use_ < Instant(kAbsent).count()) continue;
    while (!stop_ && !wanted_) network_.poll(milliseconds(100));
  }
}

}  // namespace starling::cluster
