#include "node/cluster/open/seed_addresses.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "topology/text.h"

namespace starling::cluster {

namespace {

constexpr Instant kBetweenLookUps = std::chrono::milliseconds(250);
// A given address keeps the first pause. Others probably belong to dead hosts.
constexpr Instant kFirstPause = std::chrono::milliseconds(300);
constexpr Instant kLongestLeadPause = std::chrono::seconds(30);
// Another host may take over an address, or share it behind a load balancer.
constexpr Instant kRestPerHost = std::chrono::seconds(2);
// A forwarded port looks like another token until its host has started.
constexpr Instant kRefusalIsSure = std::chrono::seconds(5);
constexpr std::size_t kMostMissed = 16;

}  // namespace

void SeedAddresses::resolve() {
  if (transport_.now() - resolved_at_ < kBetweenLookUps) return;
  resolved_at_ = transport_.now();
  std::set<std::string> now;
  for (const std::string& endpoint : given_)
    for (std::string& address : transport_.addresses_of(endpoint)) now.insert(std::move(address));
  std::erase_if(seeds_, [&](const auto& entry) {
    return entry.second.is_given && !now.contains(entry.first);
  });
  for (const std::string& address : now) seeds_[address].is_given = true;
}

// The two kinds take turns, so that neither keeps the other waiting.
std::optional<std::string> SeedAddresses::take() {
  resolve();
  prefers_given_ = !prefers_given_;
  const auto is_idle = [this](const Lead& lead) {
    return lead.is_open || lead.due_at > transport_.now();
  };
  const auto next = std::ranges::min_element(seeds_, {}, [&](const auto& entry) {
    const Lead& lead = entry.second;
    return std::tuple(is_idle(lead), lead.is_given != prefers_given_, lead.due_at);
  });
  if (next == seeds_.end() || is_idle(next->second)) return std::nullopt;
  next->second.is_open = true;
  return next->first;
}

void SeedAddresses::hurry() {
  for (auto& [address, lead] : seeds_) lead.due_at = lead.pause = Instant(0);
}

void SeedAddresses::answer(const std::string& address) {
  const auto found = seeds_.find(address);
  if (found == seeds_.end()) return;
  found->second.pause = Instant(0);
  fail(address, {"it has answered"});
}

void SeedAddresses::fail(const std::string& address, const Closure& closure) {
  const auto found = seeds_.find(address);
  if (found == seeds_.end() || !std::exchange(found->second.is_open, false)) return;
  Lead& lead = found->second;
  lead.pause =
      std::clamp(2 * lead.pause, kFirstPause, lead.is_given ? kFirstPause : kLongestLeadPause);
  lead.due_at = transport_.now() + lead.pause;
  const bool refuses =
      closure.code == Closure::Code::handshake || closure.code == Closure::Code::unknown_key;
  lead.error = refuses ? "the handshake fails, perhaps because of another token" : closure.text;
  lead.refuses_since =
      refuses ? lead.refuses_since.value_or(transport_.now()) : std::optional<Instant>();
}

void SeedAddresses::drop(const std::string& address) {
  const auto found = seeds_.find(address);
  if (found == seeds_.end()) return;
  found->second.is_own = true;
  found->second.due_at = transport_.now() + kRestPerHost;
}

void SeedAddresses::rest(const std::string& address, std::uint64_t incarnation, NodeId hosts) {
  const auto found = seeds_.find(address);
  if (found == seeds_.end()) return;
  if (!found->second.is_given) return void(seeds_.erase(found));
  found->second.incarnation = incarnation;
  found->second.due_at = transport_.now() + hosts * kRestPerHost;
}

void SeedAddresses::follow(const ClusterState& state, std::span<const NodeId> missing) {
  const std::set<std::uint64_t> before = std::exchange(missed_, {});
  for (const NodeId i : missing) {
    const Slot& slot = state.slot(i);
    if (slot.has_model && missed_.insert(slot.incarnation).second &&
        !before.contains(slot.incarnation))
      miss(slot);
  }
}

void SeedAddresses::miss(const Slot& slot) {
  for (auto& [address, lead] : seeds_)
    if (lead.incarnation == slot.incarnation) lead.due_at = Instant(0);
  for (const std::string_view address : split_words(slot.address)) {
    Lead& lead = seeds_[std::string(address)];
    lead.added_at = lead.due_at = transport_.now();
    lead.pause = Instant(0);
  }
  const auto is_missed = [](const auto& entry) { return !entry.second.is_given; };
  while (static_cast<std::size_t>(std::ranges::count_if(seeds_, is_missed)) > kMostMissed)
    seeds_.erase(std::ranges::min_element(seeds_, {}, [](const auto& entry) {
      return std::pair(entry.second.is_given, entry.second.added_at);
    }));
}

bool SeedAddresses::all_have_answered() const {
  return std::ranges::none_of(seeds_, [](const auto& entry) {
    const Lead& lead = entry.second;
    return lead.is_given && (lead.error.empty() || lead.refuses_since);
  });
}

std::optional<std::string> SeedAddresses::refuses_token() const {
  for (const auto& [address, lead] : seeds_)
    if (lead.refuses_since && transport_.now() - *lead.refuses_since > kRefusalIsSure)
      return address;
  return std::nullopt;
}

std::string SeedAddresses::describe() const {
  std::string text;
  for (const auto& [address, lead] : seeds_)
    if (lead.is_given && !lead.is_own)
      text += "; " + address + ": " + (lead.error.empty() ? "no answer yet" : lead.error);
  for (const std::string& endpoint : given_)
    if (transport_.addresses_of(endpoint).empty()) text += "; " + endpoint + ": no such name";
  return text.empty() ? "this host knows no other address" : text.substr(2);
}

}  // namespace starling::cluster
