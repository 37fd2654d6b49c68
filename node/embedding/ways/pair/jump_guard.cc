#include "node/embedding/ways/pair/jump_guard.h"

#include <algorithm>
#include <utility>

#include "topology/text.h"

namespace starling::embedding {

namespace {

constexpr double kJump = 100, kFading = 1.1;  // of the growth, in each mix
constexpr double kAfterJump = 1.25;  // a program that has jumped may not even grow by this factor
constexpr std::uint64_t kFirstMixes = 3;  // they show the scale of this program
constexpr Instant kMemory = std::chrono::seconds(30);
constexpr const char* kHowToDrop =
    "; if that program has diverged, set local.on_jump = \"drop\" on all nodes, or else \"keep\"";

}  // namespace

bool JumpGuard::admits(const Request& request, const Payload& seen, Instant now) {
  if (rule_ == Rule::keep) return true;
  const Collective& part = request.collective;
  const double size = request.largest ? *request.largest : largest_in(part.type, request.values);
  const bool is_suspect = ++mixes_ > kFirstMixes && (size > largest_ || jumped_at_) && !is_common_;
  const double received = is_suspect ? largest_in(part.type, seen.bytes) : 0;
  const double record = received > 0 ? size / std::max(received, largest_) : 1;  // 0 has no scale
  const double growth = growth_ * std::max(record, 1.0) / kFading;
  if (growth <= kJump && !(jumped_at_ && received > 0 && size > kAfterJump * received)) {
    growth_ = std::max(growth, 1.0);
    largest_ = std::max(largest_, size);
    return true;
  }
  if (!std::exchange(jumped_at_, now)) news_.set_far(true);
  if (!std::exchange(has_said_, true)) name_own_jump(std::max(received, largest_) / growth_, size);
  if (rule_ == Rule::warn) return true;
  held_ = allocate(seen.bytes.size());
  half_difference(part.type, request.values.data(), seen.bytes.data(), part.count,
                  held_.bytes.data());
  held_part_ = part;
  held_largest_ = size;
  return false;
}

void JumpGuard::name_own_jump(double from, double to) {
  const std::string model = "the model of node " + std::to_string(news_.self()),
                    jump = "its largest value has jumped from " + with_digits(from, 3) + " to " +
                           with_digits(to, 3);
  say_(rule_ == Rule::warn
           ? model + " may have diverged: " + jump + ", and this change counts" + kHowToDrop
           : model + " has diverged: " + jump +
                 "; such mixes only receive, unless most nodes jump alike; if the change is right, "
                 "set local.on_jump = \"keep\"");
}

void JumpGuard::watch(const std::vector<NodeId>& members, const FineValues& y, OwedChanges* owed,
                      Instant now) {
  if (rule_ == Rule::keep) return;
  if (jumped_at_ && now - *jumped_at_ > kMemory) {
    jumped_at_.reset();
    held_ = {};
    news_.set_far(false);
  }
  std::set<NodeId> far = news_.far_hosts();
  std::erase_if(far, [&](NodeId id) { return !std::ranges::binary_search(members, id); });
  is_common_ = 2 * far.size() > members.size();
  if (is_common_ && held_.owner) {
    const Storage half = std::exchange(held_, {});
    const FineValues part = y.part(held_part_.begin, held_part_.count);
    tracked(owed, part, held_part_.begin,
            [&] { return part.add(2, part.type(), half.bytes.data()); });
    largest_ = std::max(largest_, held_largest_);
    say_("most nodes have jumped alike, so the change of this one counts after all");
  }
  for (const NodeId id : far)
    if (id != news_.self() && !is_common_ && named_.insert(id).second)
      say_("the model of node " + std::to_string(id) +
           (rule_ == Rule::warn ? std::string(" has jumped, and that change counts") + kHowToDrop
                                : " has diverged, so that node only receives"));
}

}  // namespace starling::embedding
