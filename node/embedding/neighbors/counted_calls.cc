#include "node/embedding/neighbors/counted_calls.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "node/embedding/values/invariant.h"

namespace starling::embedding {

namespace {

// Where values flow one way, a sender is ahead of its target. The target keeps this many bytes of
// its letters, or two long ones. Then the link has no more credit, and the sender waits.
constexpr std::size_t kMostBytesAhead = 16 << 20, kLettersAhead = 2;
constexpr std::size_t kMostRecent = 256;  // calls that a node can describe

std::size_t bytes_of(const Letter& letter) {
  return sizeof letter + letter.message.values.bytes.size();
}

// A member whose offer the latest view has used was present in it, even if it could not begin.
bool was_absent(const CallCounts& member, const CallCounts& latest) {
  return member.views < latest.views &&
         !(member.views + 1 == latest.views && member.offered_in == latest.view);
}

// The farthest among the nearest members that were not absent.
const CallCounts& guide_of(NodeId rank, std::span<const CallCounts> all, const Graph& graph,
                           const CallCounts& latest) {
  std::vector<bool> seen(all.size());
  seen[rank] = true;
  for (std::vector<NodeId> ring{rank}, next; !ring.empty(); ring = std::exchange(next, {})) {
    const CallCounts* guide = nullptr;
    for (const NodeId i : ring) {
      if (!was_absent(all[i], latest) && (!guide || all[i].calls > guide->calls)) guide = &all[i];
      for (const NodeId j : graph.neighbors(i))
        if (!seen[j]) {
          seen[j] = true;
          next.push_back(j);
        }
    }
    if (guide) return *guide;
  }
  return latest;
}

}  // namespace

void CountedCalls::leave_job() {
  post_.forget_all();
  has_moved_ |= counts_.calls > 0;
  counts_ = {};
  neighbors_.clear();
  peers_.clear();
  recent_.clear();
  if (open_) open_->stamp.reset();
}

// --- the call of the program

CountedCalls::Position CountedCalls::position() const {
  const std::lock_guard lock(mutex_);
  return position_;
}

void CountedCalls::publish() {
  const std::lock_guard lock(mutex_);
  position_ = {counts_.calls + counts_.means, counts_.rounds, changed_at_};
}

void CountedCalls::count_mean() {
  ++counts_.means;
  publish();
}

// --- letters

void CountedCalls::receive() {
  for (const NodeId id : post_.refresh()) peers_[id].told = 0;
  for (auto& [id, peer] : peers_) {
    for (; !peer.inbox.empty() && peer.inbox.front().number < count(); peer.inbox.pop_front())
      peer.bytes -= bytes_of(peer.inbox.front());
    while (peer.inbox.size() < kLettersAhead || peer.bytes < kMostBytesAhead) {
      std::optional<Letter> letter = post_.receive(id);
      if (!letter) break;
      keep(peer, std::move(*letter));
    }
  }
}

void CountedCalls::keep(Peer& peer, Letter letter) {
  const std::uint64_t number = letter.number, end = letter.is_notice ? number : number + 1;
  if (!letter.is_notice) peer.asked = std::max(peer.asked, end);
  if (end <= peer.settled) return;  // it has come twice
  peer.settled = end;
  peer.since_there = letter.since;
  if (letter.is_notice || number < count()) return;
  peer.bytes += bytes_of(letter);
  peer.inbox.push_back(std::move(letter));
}

const Letter* CountedCalls::letter_of(const Peer& peer) const {
  return !peer.inbox.empty() && peer.inbox.front().number == count() ? &peer.inbox.front()
                                                                     : nullptr;
}

void CountedCalls::write() {
  const std::uint64_t begun = count() + (open_ ? 1 : 0);
  for (const NodeId id : neighbors_) {
    Peer& peer = peers_[id];
    if (peer.told >= begun) continue;
    Letter letter = open_ ? open_->call->letter_to(id) : Letter{};
    if (open_ && (letter.share != 0 || is_source(id))) {
      const Letter& stamp = *open_->stamp;
      std::tie(letter.number, letter.means, letter.mixes, letter.is_tentative) =
          std::tie(stamp.number, stamp.means, stamp.mixes, stamp.is_tentative);
    } else if (peer.asked > peer.told) {
      letter = {.number = begun, .is_notice = true};
    } else {
      continue;
    }
    letter.since = peer.since;
    peer.told = begun;
    post_.send(id, std::move(letter));
  }
  if (open_) post_.network().flush();
}

bool CountedCalls::matches(const Letter& letter) const {
  return open_->call->matches(letter) && letter.means == open_->stamp->means;
}

std::optional<std::string> CountedCalls::advance(Other other, std::uint64_t mixes) {
  if (open_ && has_moved_ && (has_called_ || open_->call->is_round)) {
    has_moved_ = false;
    open_->call->is_missed = !has_called_;
    open_.reset();
    return "this node has counted as dead, and the others have made calls without it; its next "
           "neighbor call pairs with their call number " +
           std::to_string(count() + counts_.means);
  }
  if (open_ && !open_->stamp) {
    open_->stamp = {.number = count(), .means = counts_.means, .mixes = mixes};
    open_->stamp->is_tentative = is_tentative_;
    has_called_ = true;
    has_moved_ = false;
  }
  write();
  bool is_misplaced = false;
  for (const NodeId id : neighbors_) {
    const Peer& peer = peers_[id];
    if (peer.inbox.empty()) continue;
    const Letter& first = peer.inbox.front();
    const bool has_skipped = other == Other::mean ? first.means <= counts_.means
                                                  : other == Other::mix && first.mixes <= mixes;
    const bool differs = open_ && letter_of(peer) && !first.is_tentative && !matches(first);
    is_misplaced |= differs && is_tentative_;
    if (has_skipped || (differs && !is_tentative_)) note_mismatch();
  }
  if (!open_ || has_mismatch() || missing()) return std::nullopt;
  const std::string refusal =
      !is_misplaced ? ""
                    : "this node has returned, and has missed the call number " +
                          std::to_string(count() + counts_.means) + ", which was no " +
                          open_->call->describe() + " on its neighbors";
  open_->call->is_missed = is_misplaced;
  if (!is_misplaced) collect();
  end_call();
  return refusal;
}

// A program that has its result may leave at once, so its own letters must be on their way.
std::optional<NodeId> CountedCalls::missing() const {
  for (const NodeId id : neighbors_)
    if ((is_source(id) && peers_.at(id).settled <= count()) || !post_.has_sent_all(id)) return id;
  return std::nullopt;
}

// The letter of a node that has left since is still good.
void CountedCalls::collect() {
  NeighborCall& call = *open_->call;
  for (const auto& [id, peer] : peers_) {
    const Letter* const letter = letter_of(peer);
    if (!letter) {
      const bool has_left_us_out = peer.settled > count() && count() < peer.since_there;
      if (std::ranges::binary_search(neighbors_, id) && !has_left_us_out) call.present.insert(id);
      continue;
    }
    if (!matches(*letter)) continue;
    const Message& message = letter->message;
    if (call.mixes && find_not_finite(message.type, message.values.bytes)) {
      post_.network().expel(id, "it sends values that are not finite");
      continue;
    }
    is_tentative_ &= letter->is_tentative;
    call.present.insert(id);
    if (letter->share != 0 && is_source(id)) call.received[id] = {letter->share, message};
  }
}

void CountedCalls::end_call() {
  require(open_ && open_->stamp && open_->stamp->number == count(), "calls end in their order");
  if (recent_.size() == kMostRecent) recent_.pop_front();
  recent_.push_back(open_->call->describe());
  ++counts_.calls;
  counts_.rounds += open_->call->is_round ? 1 : 0;
  open_.reset();
  publish();
}

const Link* CountedCalls::waiting_for() const {
  const std::optional<NodeId> id = open_ ? missing() : std::nullopt;
  return id ? post_.link_to(*id) : nullptr;
}

std::optional<std::uint64_t> CountedCalls::begun_elsewhere() const {
  std::optional<std::uint64_t> earliest;
  for (const NodeId id : neighbors_)
    if (const auto& inbox = peers_.at(id).inbox; !inbox.empty())
      earliest = std::min(inbox.front().number, earliest.value_or(UINT64_MAX));
  return earliest;
}

// --- views

void CountedCalls::set_neighbors(std::vector<NodeId> ids) {
  std::ranges::sort(ids);
  for (const NodeId id : ids)
    if (!std::ranges::binary_search(neighbors_, id)) peers_[id].since = count();
  neighbors_ = std::move(ids);
}

CallCounts CountedCalls::offer(std::uint64_t view) {
  const CallCounts before = counts_;
  counts_.offered_in = view;
  return before;
}

void CountedCalls::catch_up(std::span<const CallCounts> all, const Graph& graph, NodeId rank,
                            std::uint64_t view, bool has_program) {
  const CallCounts& latest = *std::ranges::max_element(all, {}, &CallCounts::views);
  const CallCounts& guide = guide_of(rank, all, graph, latest);
  std::uint64_t most_calls = 0, means = 0;
  for (const CallCounts& member : all) {
    most_calls = std::max(most_calls, member.calls);
    means = std::max(means, member.means);
    if (member.mismatch > 0 && (!has_mismatch() || member.mismatch < counts_.mismatch))
      counts_.mismatch = member.mismatch;
  }
  if (was_absent(all[rank], latest) && (guide.calls > count() || means > counts_.means)) {
    has_moved_ |= has_program;
    is_tentative_ = true;
    if (open_) open_->stamp.reset();
    if (guide.calls > count()) {
      std::tie(counts_.calls, counts_.rounds) = std::tie(guide.calls, guide.rounds);
      recent_.clear();
      for (auto& [id, peer] : peers_) peer.since = count();
    }
  }
  // A program may have looked at the position just before its present call.
  if (latest.views > 0) changed_at_ = most_calls + means + 1;
  std::tie(counts_.means, counts_.views, counts_.view) = std::tuple(means, latest.views + 1, view);
  publish();
}

// --- a mismatch

void CountedCalls::note_mismatch() {
  if (!has_mismatch()) counts_.mismatch = count() + 1;
}

std::optional<std::string> CountedCalls::describe_mismatch() const {
  const std::uint64_t number = counts_.mismatch - 1;
  if (count() < number) return "an earlier call";
  if (count() == number) return open_ ? std::optional(open_->call->describe()) : std::nullopt;
  return count() - number > recent_.size() ? "a later call"
                                           : recent_[recent_.size() - (count() - number)];
}

}  // namespace starling::embedding
