#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <semaphore>
#include <thread>

#include "node/network/transport/transport.h"

namespace starling::cluster {

class Network;
using Lock = std::unique_lock<std::mutex>;  // of the NetworkDriver

// Runs gradients and robust rules beside the thread of the node. A simulation runs them at once,
// and lets virtual time pass.
//
// Threads   One. At most one job runs at a time.
class GradientExecutor {
 public:
  using Duration = std::chrono::steady_clock::duration;
  virtual ~GradientExecutor() = default;
  // Returns true if the job is already finished. `last` is the time of the previous job of this
  // kind (0: none yet); the executor updates it.
  virtual bool start(std::function<void()> job, Duration& last) = 0;
  // Whether the job has finished since the last call.
  virtual bool poll() = 0;
  // Waits for the current job. poll() does not report it.
  virtual void wait() = 0;
};

// Polls the network, even while the node computes. The thread of the node polls while it waits for
// frames, so no frame has to pass another thread before it is mixed. While that thread computes, a
// background thread polls. So the node always receives, acknowledges and sends heartbeats.
//
// Threads   Use the network and the transport only while you hold lock().
class NetworkDriver {
 public:
  NetworkDriver(Network& network, Transport& transport);
  // Without a background thread, for simulations. time_unlocked draws for how long that thread
  // would poll during the next Unlocked; null: such work takes no time.
  NetworkDriver(Network& network, Transport& transport, std::unique_ptr<GradientExecutor> gradients,
                std::function<Instant()> time_unlocked = nullptr);
  ~NetworkDriver();

  // For the thread of the node. The background thread gives way at once.
  std::unique_lock<std::mutex> lock();
  void unlock(Lock& lock);
  GradientExecutor& gradients() { return *gradients_; }
  Instant now() const { return transport_.now(); }

 private:
  void background_poll();

  Network& network_;
  Transport& transport_;
  std::mutex mutex_;
  std::atomic<bool> wanted_{false}, stop_{false};
  std::binary_semaphore ends_{0};
  std::atomic<std::int64_t> last_use_{0};
  std::unique_ptr<GradientExecutor> gradients_;
  const std::function<Instant()> time_unlocked_;
  std::thread thread_;
};

// Releases the lock of the driver until the end of its scope. Meanwhile the background thread reads
// and sends heartbeats, so long computations belong here.
class Unlocked {
 public:
  Unlocked(NetworkDriver& driver, std::unique_lock<std::mutex>& lock)
      : driver_(driver), lock_(lock) {
    driver_.unlock(lock_);
  }
  ~Unlocked() { lock_ = driver_.lock(); }
  Unlocked(const Unlocked&) = delete;
  Unlocked& operator=(const Unlocked&) = delete;

 private:
  NetworkDriver& driver_;
  std::unique_lock<std::mutex>& lock_;
};

}  // namespace starling::cluster
