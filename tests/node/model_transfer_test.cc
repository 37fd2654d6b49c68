// How long a donor keeps the copy that it has made for its guests.
#include "node/cluster/model_transfer.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <fstream>
#include <thread>

namespace starling::tests::model_transfer_test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kCopyBytes = 128 << 20;

std::size_t resident_bytes() {
  std::size_t mapped = 0, pages = 0;
  std::ifstream("/proc/self/statm") >> mapped >> pages;
  return pages * static_cast<std::size_t>(sysconf(_SC_PAGESIZE));
}

bool falls_below(std::size_t bytes) {
  constexpr int kTriesUntilHang = 10'000;
  for (int k = 0; k < kTriesUntilHang && resident_bytes() >= bytes; ++k)
    std::this_thread::sleep_for(10ms);
  return resident_bytes() < bytes;
}

TEST(ADonor, GivesAnUnusedCopyBackToTheSystem) {
  cluster::ModelDonor donor;
  donor.keep(std::vector(kCopyBytes, std::byte{1}), 7, 0s);
  const std::size_t with_copy = resident_bytes();
  donor.drop_unused_copy(9s);
  EXPECT_TRUE(donor.has_copy_of(7));
  donor.drop_unused_copy(11s);
  EXPECT_FALSE(donor.has_copy_of(7));
  EXPECT_TRUE(falls_below(with_copy - kCopyBytes / 2));
}

TEST(ADonor, KeepsTheCopyOfAGuestThatHasPausedForAMinute) {
  cluster::ModelDonor donor;
  donor.add_request({1, 0}, 0s);
  donor.keep({std::byte{1}}, 7, 0s);
  donor.drop_unused_copy(60s);
  EXPECT_TRUE(donor.has_copy_of(7));
  donor.drop_unused_copy(121s);
  EXPECT_FALSE(donor.has_copy_of(7));
}

}  // namespace
}  // namespace starling::tests::model_transfer_test
