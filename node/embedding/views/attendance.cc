#include "node/embedding/views/attendance.h"

#include <algorithm>
#include <utility>

#include "node/cluster/slot.h"

namespace starling::embedding {

namespace {

constexpr std::size_t kMostMissing = 64;  // rented hosts may die by the thousand

// What the hosts that remain say about the last edges of a lost one.
struct Evidence {
  bool is_silent = false, has_ended = false, has_left = false;
};

Evidence evidence_on(NodeId lost, const std::vector<NodeId>& neighbors, const ClusterState& state,
                     const View& view) {
  Evidence found{.has_left = state.wishes(lost).left};
  for (const NodeId j : neighbors) {
    if (!view.holds(j) || !state.graph().adjacent(lost, j)) continue;
    const Cause cause = state.edge(state.edge_index(lost, j)).cause;
    (cause == Cause::left     ? found.has_left
     : cause == Cause::silent ? found.is_silent
                              : found.has_ended) = true;
  }
  return found;
}

}  // namespace

void Attendance::follow(const ClusterState& state, NodeId self, bool at_end, Instant now) {
  if (std::exchange(version_, state.version()) == state.version()) return;
  if (std::exchange(generation_, state.generation()) != state.generation())
    view_ = state.view(self);
  self_ = self;
  std::map<std::uint64_t, Present> absent = std::exchange(present_, {});
  for (const NodeId i : view_.members) {
    const Slot& slot = state.slot(i);
    if (!slot.has_model && i != self) continue;  // a newcomer cannot go on alone
    const std::uint64_t key = slot.incarnation * kSlots + i;
    Present& one = present_[key] = {slot.origin, slot.incarnation, {i, slot.address}};
    for (const NodeId rank : view_.graph.neighbors(view_.rank(i)))
      one.neighbors.push_back(view_.members[rank]);
    absent.erase(key);
  }
  for (auto& [key, one] : absent) {
    const Evidence seen = evidence_on(one.host.id, one.neighbors, state, view_);
    if (seen.has_left && !at_end) continue;
    // A process that one neighbor has seen end may have finished while another heard nothing.
    const bool is_silent = seen.is_silent && !seen.has_left;
    if (is_silent && present_.size() == 1) cut_off_at_ = now;
    if (at_end) loss_at_end_ = now;
    miss(std::move(one), is_silent                         ? "silent"
                         : seen.has_ended || seen.has_left ? "ended"
                                                           : "absent");
  }
  if (present_.size() > 1) cut_off_at_.reset();
  std::erase_if(missing_, [this](const Present& lost) {
    return std::ranges::any_of(present_,
                               [&](auto& one) { return one.second.origin == lost.origin; });
  });
}

void Attendance::leave_partition(Instant now) {
  // It has met a partition that is ahead. If it does not get in, that one may still go on.
  if (!present_.empty()) cut_off_at_ = now;
  for (auto& [key, one] : std::exchange(present_, {}))
    if (one.host.id != self_) miss(std::move(one), "absent");
  version_ = generation_ = std::nullopt;
}

void Attendance::follow_doubts(const ClusterState& state,
                               const std::function<std::optional<Instant>(NodeId)>& heard_at) {
  for (Present& one : missing_)
    if (state.slot(one.host.id).belongs_to(one.incarnation)) one.heard_at = heard_at(one.host.id);
}

void Attendance::miss(Present one, const char* why) {
  if (missing_.size() == kMostMissing) missing_.pop_front();
  one.host.why = why;
  missing_.push_back(std::move(one));
}

bool Attendance::expects_host(const ClusterState& state) const {
  const auto expected = std::ranges::count_if(missing_, [&](const Present& one) {
    return one.host.why == "absent" && state.slot(one.host.id).belongs_to(one.incarnation);
  });
  return expected >= std::ssize(present_);
}

LastMeanHosts Attendance::hosts() const {
  LastMeanHosts all;
  for (const auto& [key, one] : present_) all.present.push_back(one.host);
  for (const Present& one : missing_) all.missing.push_back(one.host);
  std::ranges::sort(all.present, {}, &LastMeanHosts::Host::id);
  return all;
}

std::vector<LastMeanHosts::Host> Attendance::heard_since(Instant moment) const {
  std::vector<LastMeanHosts::Host> found;
  for (const Present& one : missing_)
    if (one.heard_at >= moment) found.push_back(one.host);
  return found;
}

std::string describe_missing_hosts(const std::vector<LastMeanHosts::Host>& hosts) {
  constexpr std::size_t kMostNamed = 8;
  std::string text;
  for (std::size_t k = hosts.size() - std::min(hosts.size(), kMostNamed); k < hosts.size(); ++k)
    text.append(text.empty() ? "node " : ", node ")
        .append(std::to_string(hosts[k].id))
        .append(" (" + hosts[k].why + ")");
  if (hosts.size() > kMostNamed)
    text += " and " + std::to_string(hosts.size() - kMostNamed) + " more";
  return text;
}

}  // namespace starling::embedding
