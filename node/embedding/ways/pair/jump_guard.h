#pragma once

#include <functional>
#include <set>
#include <string>

#include "node/cluster/job_news.h"
#include "node/embedding/calls/request_slot.h"
#include "node/embedding/values/owed_changes.h"

namespace starling::embedding {

// Keeps the change of a program that has diverged out of the model, from where it would reach all
// nodes within a few transfers. The program gets the model back, so it may even recover.
//
// The distance to the neighbors cannot tell, because hosts with different data are far apart, too.
// But they are so from their first mixes on, and the model that they receive grows with them. So
// only a new record of the largest value counts, beyond this model and every earlier x. A program
// has jumped if its records multiply to a large factor, in one mix or in many in a row.
//
// If most programs jump, none is far from the others. They learn that from the news, and then
// release what they have held back.
//
// A large change may also be right, as a burst in a program that counts events. So the guard can
// instead let each change in, and only name the programs that jump (local.on_jump).
//
// Keeps     the latest change that it has held back, for a while.
class JumpGuard {
 public:
  using Say = std::function<void(const std::string&)>;
  enum class Rule { keep, warn, drop };
  JumpGuard(Rule rule, JobNews& news, Say say) : rule_(rule), news_(news), say_(std::move(say)) {}

  // Whether the change from `seen` to the values of this mix or finish may enter the model.
  bool admits(const Request& request, const Payload& seen, Instant now);
  // Names other nodes that have jumped, and releases a change into y.
  void watch(const std::vector<NodeId>& members, const FineValues& y, OwedChanges* owed,
             Instant now);

 private:
  void name_own_jump(double from, double to);

  const Rule rule_;
  JobNews& news_;
  const Say say_;
  double largest_ = 0;  // of each x so far
  double growth_ = 1;   // the product of the latest records, which fades
  std::uint64_t mixes_ = 0;
  bool is_common_ = false, has_said_ = false;
  std::optional<Instant> jumped_at_;
  Collective held_part_;
  Storage held_;  // half of the change
  double held_largest_ = 0;
  std::set<NodeId> named_;
};

}  // namespace starling::embedding
