#include "node/transport/crew.h"

#include <system_error>

namespace starling::transport {

Crew::~Crew() {
  {
    const std::lock_guard lock(mutex_);
    ends_ = true;
  }
  has_work_.notify_all();
  for (std::thread& helper : helpers_) helper.join();
}

void Crew::hire() try {
  while (helpers_.size() < wanted_) helpers_.emplace_back([this] { work(true); });
} catch (const std::system_error&) {
  wanted_ = helpers_.size();  // the caller does the rest
}

bool Crew::all_of(std::size_t count, const Job& job) {
  if (count > 1) hire();
  {
    const std::lock_guard lock(mutex_);
    job_ = &job;
    count_ = count;
    taken_ = done_ = 0;
    succeeded_ = true;
  }
  if (count > 1) has_work_.notify_all();
  work(false);
  std::unique_lock lock(mutex_);
  is_done_.wait(lock, [this] { return done_ == count_; });
  return succeeded_;
}

std::optional<std::size_t> Crew::take(bool waits) {
  std::unique_lock lock(mutex_);
  if (waits) has_work_.wait(lock, [this] { return ends_ || taken_ < count_; });
  return taken_ < count_ ? std::optional(taken_++) : std::nullopt;
}

// job_ stays as it is until every job that was taken is done.
void Crew::work(bool waits) {
  while (const auto index = take(waits)) {
    const bool succeeded = (*job_)(*index);
    const std::lock_guard lock(mutex_);
    succeeded_ &= succeeded;
    if (++done_ == count_) is_done_.notify_one();
  }
}

}  // namespace starling::transport
