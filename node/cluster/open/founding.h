#pragma once

#include <set>

#include "node/cluster/messages.h"
#include "node/cluster/open/seed_addresses.h"

namespace starling::cluster {

// What a host without a slot has heard, and whether it waits, begins a job, or gives up.
//
// A second job costs little if it meets the first one soon. But it may also finish alone, or
// overtake a young job with its start values. So founding is the last resort:
//
//   it has trained in the job       it goes on alone when nobody ahead answers
//   it has a checkpoint             the same, but after a member's answer only after start_limit
//   it has only its start values    it founds only if it listens, and no member has ever answered
//
// A lone host with other settings may be the wrong one itself, so its refusal stops no founding.
class Founding {
 public:
  enum class Model : std::uint8_t { start_values, checkpoint, trained };
  Founding(const SeedAddresses& seeds, bool listens, Instant start_limit)
      : seeds_(seeds), listens_(listens), start_limit_(start_limit) {}

  void begin_wait(Instant now);
  void hear(const JoinMessage& other, bool is_ahead, Instant now);  // it has equal settings
  void hear_refusal(const JoinMessage& other, const std::string& text);

  bool may_found(Model model, Instant now) const;
  // Returns whether to found a job now.
  // Errors    ConfigError for another token or configuration; LostError after start_limit.
  bool decide(Model model, Instant now) const;
  std::string reason_to_wait(Instant now) const;

 private:
  bool is_willing(Model model) const;

  const SeedAddresses& seeds_;
  const bool listens_;
  const Instant start_limit_;
  Instant since_{0};
  std::optional<Instant> met_better_at_;  // that was ahead
  Instant met_member_at_{0};
  std::set<std::string> members_;  // instances in a job that were ahead
  bool has_met_any_ = false, has_met_worse_ = false;
  std::string delay_;           // why a member has told this host to wait
  std::string refusal_of_job_;  // that has several hosts, or has had this address
};

}  // namespace starling::cluster
