#include "node/cluster/open/join_handshake.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "node/cli/error.h"
#include "node/cluster/leader.h"
#include "node/files/program_snapshot.h"

namespace starling::cluster {

namespace {

constexpr Instant kLookEvery = std::chrono::milliseconds(20);
// A first host that starts again gives the members this time to find it.
constexpr Instant kTimeToBeFound = std::chrono::milliseconds(1500);
constexpr Instant kLongestKnock = std::chrono::seconds(12), kLongWait = std::chrono::seconds(10);
// Each knock of a newcomer may cost a slot, so the next one waits a little for its answer.
constexpr Instant kHeadStart = std::chrono::milliseconds(500);
// A part knocks at most this often, however many hosts it has; and one host at most this often.
constexpr Instant kBetweenKnocksOfPart = std::chrono::milliseconds(30);
constexpr Instant kBetweenKnocksOfHost = std::chrono::milliseconds(250);
// Each newcomer fetches a model, so their number at most doubles that of the members.
constexpr std::size_t kLeastNewcomers = 4, kSlotsInInvitation = 32;
constexpr std::uint32_t kMostSlotDoublings = 6;

// Both hosts find the same one to be behind.
bool is_behind(const JoinMessage& own, const JoinMessage& other) {
  const auto claim_of = [](const JoinMessage& one, const JoinMessage& rival) {
    return Claim{
        .has_model = one.standing.has_model,
        .progress = one.standing.progress,
        .has_ended = one.standing.has_ended,
        .tie_breakers = {one.hosts, one.may_found, one.job, one.instance > rival.instance}};
  };
  return leader_of(std::array{claim_of(own, other), claim_of(other, own)}) == 1;
}

std::string difference_of(const std::map<std::string, std::string>& caller,
                          const std::map<std::string, std::string>& member) {
  const auto value = [](const auto& shared, const std::string& key) {
    return shared.contains(key) ? shared.at(key) : "not set";
  };
  for (const auto* const shared : {&member, &caller})
    for (const auto& [key, ignored] : *shared)
      if (value(caller, key) != value(member, key))
        return "configurations differ: " + key + " is " + value(caller, key) + " here, and " +
               value(member, key) + " there";
  return "";
}

std::string seconds_in(Instant span) {
  return std::to_string(std::chrono::round<std::chrono::seconds>(span).count()) + " s";
}

}  // namespace

JoinHandshake::JoinHandshake(Transport& transport, Options options)
    : transport_(transport),
      options_(std::move(options)),
      seeds_(transport, options_.seeds),
      flapping_(options_.grace, options_.grace) {
  flapping_.allow_pauses(true);
}

std::uint64_t JoinHandshake::draw() {
  return secure_word(options_.instance + std::to_string(++num_draws_));
}

// --- outside

const Entry& JoinHandshake::enter(const Checkpoints* disk, const std::function<int()>& signal) {
  if (!(has_stood_ && options_.keeps_model)) {
    const bool has_file = disk && !disk->held().empty();
    standing_ = {has_file, has_file ? progress_in(disk->read(disk->held().back()), 1) : 0};
  }
  has_met_worse_ = false;
  refusal_.clear();
  seeds_.hurry();
  const Instant since = now();
  for (bool has_warned = false; !next_;) {
    if (signal() != 0) throw LostError("stopped by a signal or command before the start");
    transport_.poll(kLookEvery, *this);
    knock();
    if (next_) break;
    if (!ending_.empty()) throw LostError(ending_);
    if (!refusal_.empty() && entry_.job == 0) throw ConfigError(refusal_);
    if (const auto address = seeds_.refuses_token(); address && !has_met_any_)
      throw ConfigError(*address +
                        " refuses this host: its job has another token, or no member runs behind "
                        "that port; give all hosts the same STARLING_TOKEN");
    if (!may_found() || !has_waited_to_found(since)) {
      name_wait(since, has_warned);
      continue;
    }
    next_ = {
        draw() | 1,
        0,
        true,
        {{0,
          {Slot{}.next_incarnation(draw()), false, 0, false, options_.address, options_.origin}}}};
    if (!options_.seeds.empty() && !has_met_any_ && !has_stood_)
      next_->notice =
          "no member answers, so this host begins a job of its own: " + seeds_.describe();
  }
  entry_ = *std::exchange(next_, std::nullopt);
  entry_.own_progress = standing_.progress;
  return entry_;
}

// A host that only joins does not take an outage for the end of the job, unless it has trained.
bool JoinHandshake::may_found() const {
  return options_.may_found || (has_stood_ && standing_.has_model) ||
         (standing_.has_model && has_met_worse_);
}

bool JoinHandshake::has_waited_to_found(Instant since) const {
  const bool has_heard_all = seeds_.all_have_answered() || now() - since > kLongestKnock;
  return has_heard_all && now() - std::max(since, met_better_at_) >= kTimeToBeFound;
}

// A member that says "wait" renews the limit.
void JoinHandshake::name_wait(Instant since, bool& has_warned) const {
  const bool is_promised = now() - met_better_at_ < kLongWait && met_better_at_ > Instant(0);
  const std::string why = is_promised && !delay_.empty() ? delay_
                          : has_met_any_ ? "no host has begun the job; one must pass listen="
                                         : "no member answers: " + seeds_.describe();
  if (!may_found() && now() - std::max(since, met_better_at_) > options_.start_limit)
    throw LostError("start_limit = " + seconds_in(options_.start_limit) + " has passed: " + why);
  if (now() - since > kLongWait && !std::exchange(has_warned, true))
    options_.warn("this host has waited " + seconds_in(kLongWait) + " to join: " + why);
}

// --- inside

JoinHandshake::Stay JoinHandshake::attach(JoinHandshake* join, Sessions& sessions, Roster& roster) {
  if (!join) return nullptr;
  join->state_ = &sessions.state;
  join->roster_ = &dynamic_cast<SlotRoster&>(roster);
  if (const auto& inviter = join->entry_.inviter)
    join->roster_->introduce(inviter->first, inviter->second, false);
  return Stay(join);
}

void JoinHandshake::end_stay() {
  num_failed_entries_ = state_->slot(entry_.slot).has_model ? 0 : num_failed_entries_ + 1;
  for (const NodeId i : state_->listed())
    if (i != entry_.slot && state_->slot(i).has_model) seeds_.miss(state_->slot(i));
  for (const ConnectionId connection : std::exchange(of_network_, {})) transport_.close(connection);
  members_.clear();  // this host has left them, so their absence is no loss
  state_ = nullptr;
  roster_ = nullptr;
}

void JoinHandshake::stand(const Standing& standing) {
  standing_ = standing;
  has_stood_ = true;
  if (state_->slot(entry_.slot).has_model) return;
  Slot own = state_->slot(entry_.slot);
  ++own.revision;
  own.has_model = true;
  roster_->merge_slot(entry_.slot, own);
}

void JoinHandshake::secede(std::uint64_t progress) {
  standing_ = {true, progress};
  has_stood_ = true;
  next_.reset();
}

bool JoinHandshake::must_move() const {
  if (standing_.has_ended) return false;
  if (!ending_.empty()) throw LostError(ending_);
  return next_ || (!entry_.founds && !is_inside() && roster_->has_lost_slot());
}

// --- knocks

void JoinHandshake::knock() {
  const Instant at = now();
  if (at - looked_at_ < kLookEvery) return;
  looked_at_ = at;
  std::erase_if(knocks_, [&](const auto& entry) {
    if (at - entry.second.since < kLongestKnock) return false;
    seeds_.fail(entry.second.address, {"no answer in time"});
    transport_.close(entry.first);
    return true;
  });
  if (next_ || (roster_ && !is_inside())) return;
  if (roster_) seeds_.follow(*state_, roster_->missing());
  if (roster_) count_losses();
  const auto hosts = static_cast<Instant::rep>(roster_ ? state_->listed().size() : 0);
  const Instant pause = roster_ ? std::max(kBetweenKnocksOfHost, hosts * kBetweenKnocksOfPart)
                        : knocks_.empty() ? Instant(0)
                                          : kHeadStart;
  if (at - knocked_at_ < pause) return;
  knocked_at_ = at;
  if (const auto address = seeds_.take()) knocks_[transport_.dial(*address)] = {*address, at};
}

// A host is lost if it was a member of the view, and is none now, without having said goodbye. In
// pairwise gossip, a loss costs nothing, and rented hosts may die often.
void JoinHandshake::count_losses() {
  if (!standing_.needs_view) return members_.clear();
  if (std::exchange(counted_generation_, state_->generation()) == state_->generation() &&
      !members_.empty())
    return;
  std::map<std::uint64_t, Member> absent = std::exchange(members_, {});
  for (const NodeId i : state_->view(entry_.slot).members) {
    const Slot& slot = state_->slot(i);
    if (i == entry_.slot || !slot.is_taken()) continue;
    members_[slot.incarnation] = {i, slot.origin};
    if (absent.erase(slot.incarnation) == 0) flapping_.note_present(slot.origin, now());
  }
  for (const auto& [incarnation, member] : absent) {
    const NodeId i = member.slot;
    const bool has_left =
        state_->wishes(i).left || std::ranges::any_of(state_->graph().neighbors(i), [&](NodeId j) {
          return state_->edge(state_->edge_index(i, j)).cause == Cause::left;
        });
    if (!has_left) flapping_.note_loss(member.origin, now());
  }
}

JoinMessage JoinHandshake::own_visit(JoinMessage::Kind kind) const {
  JoinMessage visit{kind, options_.instance, options_.address, standing_, may_found()};
  visit.origin = options_.origin;
  visit.failed_entries = num_failed_entries_;
  if (kind == JoinMessage::Kind::request) visit.shared = options_.shared;
  if (!roster_) return visit;
  visit.job = entry_.job;
  visit.slot = entry_.slot;
  visit.incarnation = state_->slot(entry_.slot).incarnation;
  visit.hosts = static_cast<NodeId>(state_->listed().size());
  return visit;
}

void JoinHandshake::tell(ConnectionId connection, const JoinMessage& visit) {
  FrameHeader header;
  header.type = FrameType::JOIN;
  transport_.send(connection, control_frame(header, encode(visit)), nullptr);
}

std::optional<JoinMessage> JoinHandshake::meet(const JoinMessage& other,
                                               const std::string& address) {
  using Kind = JoinMessage::Kind;
  const bool knocks = other.kind == Kind::request;
  const auto answer = [&](Kind kind) {
    return knocks ? std::optional(own_visit(kind)) : std::nullopt;
  };
  if (other.instance == options_.instance) {
    seeds_.drop(address);
    return answer(Kind::member);
  }
  if (other.kind == Kind::refusal) {
    note_refusal(address + " refuses this host: " + other.refusal);
    return std::nullopt;
  }
  if (const std::string difference = knocks ? difference_of(other.shared, options_.shared) : "";
      !difference.empty()) {
    if (other.job != 0)
      note_refusal("a running job with this token calls this host, but cannot take it: " +
                   difference_of(options_.shared, other.shared));
    JoinMessage refusal = own_visit(Kind::refusal);
    refusal.refusal = difference;
    return refusal;
  }
  has_met_any_ = true;
  if (other.kind == Kind::wait) met_better_at_ = now();
  if (!knocks) delay_ = other.refusal;
  if (next_ || (roster_ && !is_inside())) return answer(Kind::wait);
  // Two hosts are in one part only if both think so: one that has slept has given up nobody yet.
  // A later incarnation may be news on its way, so the host that has knocked decides.
  if (roster_ && other.job == entry_.job) {
    const Slot& slot = state_->slot(other.slot);
    const bool is_holder = slot.belongs_to(other.incarnation);
    if (knocks && (is_holder || slot.incarnation < other.incarnation))
      return own_visit(Kind::member);
    if (other.kind == Kind::member && is_holder) {
      seeds_.rest(address, other.incarnation, other.hosts);
      if (std::ranges::binary_search(roster_->missing(), other.slot))
        roster_->introduce(other.slot, address, true);
      return std::nullopt;
    }
  }
  if (other.kind == Kind::invitation) accept(other, address);
  if (other.kind == Kind::invitation || other.kind == Kind::wait) return std::nullopt;
  return compare(other, address);
}

// It ends a host that has never been in the job.
void JoinHandshake::note_refusal(const std::string& text) {
  if (std::exchange(refusal_, text) != text && entry_.job != 0) warning_ = text;
}

std::optional<JoinMessage> JoinHandshake::compare(const JoinMessage& other,
                                                  const std::string& address) {
  using Kind = JoinMessage::Kind;
  const JoinMessage own = own_visit(Kind::answer);
  const bool is_behind = cluster::is_behind(own, other);
  if (is_behind && other.standing.has_ended)
    ending_ = "the job has ended at progress " + std::to_string(other.standing.progress) +
              " before this host could join";
  if (is_behind && (other.may_found || other.standing.has_model)) met_better_at_ = now();
  has_met_worse_ |= !is_behind;
  const bool may_invite = !is_behind && roster_ && !standing_.has_ended;
  const std::string delay = may_invite ? reason_to_wait(other) : "";
  if (may_invite && delay.empty()) return invitation_for(other, address);
  if (other.kind == Kind::answer) return std::nullopt;
  JoinMessage answer = own_visit(may_invite ? Kind::wait : Kind::answer);
  answer.refusal = delay;
  return answer;
}

std::string JoinHandshake::reason_to_wait(const JoinMessage& other) const {
  if (standing_.is_busy) return "the members are taking their last mean";
  if (const auto pause = flapping_.pause_of(other.origin, now()); pause && standing_.needs_view)
    return "the members go on without this host for " + seconds_in(*pause) +
           ", because they have lost it again and again";
  const auto members = static_cast<std::size_t>(std::ranges::count_if(
      state_->listed(), [this](NodeId i) { return state_->slot(i).has_model; }));
  const bool has_room = state_->listed().size() - members < std::max(members, kLeastNewcomers);
  return has_room ? "" : "the members still give their model to other hosts";
}

// Other doors may offer the same slot at this moment. A host that has lost such a race draws its
// next slot from more and more free ones.
JoinMessage JoinHandshake::invitation_for(const JoinMessage& other, const std::string& address) {
  std::vector<NodeId> members, free;
  std::ranges::copy_if(state_->listed(), std::back_inserter(members),
                       [this](NodeId i) { return state_->slot(i).has_model; });
  const std::size_t choices = std::size_t{1} << std::min(other.failed_entries, kMostSlotDoublings);
  for (NodeId i = 0; i < kSlots && free.size() < choices; ++i)
    if (!state_->slot(i).is_taken()) free.push_back(i);
  JoinMessage visit =
      own_visit(free.empty() ? JoinMessage::Kind::refusal : JoinMessage::Kind::invitation);
  if (free.empty()) {
    visit.refusal = "an open job has at most " + std::to_string(kSlots) + " hosts";
    return visit;
  }
  const NodeId slot = visit.offered = free[draw() % free.size()];
  roster_->merge_slot(slot, {state_->slot(slot).next_incarnation(draw()), false, 0, false,
                             other.address, other.origin});
  if (!address.empty()) roster_->introduce(slot, address, true);
  std::ranges::sort(members, {}, [slot](NodeId i) { return distance_of(slot, i); });
  members.resize(std::min(members.size(), kSlotsInInvitation));
  members.insert(members.end(), {entry_.slot, slot});
  for (const NodeId i : members) visit.slots[i] = state_->slot(i);
  return visit;
}

void JoinHandshake::accept(const JoinMessage& invitation, const std::string& address) {
  if (standing_.has_ended) return;
  next_ = {invitation.job, invitation.offered, false, invitation.slots};
  if (!address.empty()) next_->inviter = {invitation.slot, address};
  if (has_stood_ && standing_.has_model)
    next_->notice = "this host has met a part of the job that is at progress " +
                    std::to_string(invitation.standing.progress) +
                    ", and continues with its model; it drops its own, of progress " +
                    std::to_string(standing_.progress);
}

// --- the transport

ConnectionId JoinHandshake::dial(const std::string& endpoint) {
  return *of_network_.insert(transport_.dial(endpoint)).first;
}

void JoinHandshake::close(ConnectionId connection) {
  of_network_.erase(connection);
  transport_.close(connection);
}

void JoinHandshake::trust(ConnectionId connection) {
  of_network_.insert(connection);
  transport_.trust(connection);
}

void JoinHandshake::poll(Instant timeout, TransportEvents& events) {
  events_ = &events;
  transport_.poll(timeout, *this);
  knock();
}

// After a sleep, the knocks of many members arrive at once. Each would offer this host a slot.
bool JoinHandshake::takes_turn(ConnectionId connection) {
  if (caller_ != 0 && now() - called_at_ < kHeadStart) return false;
  caller_ = connection;
  called_at_ = now();
  return true;
}

// The host that reads the last frame of a visit closes it, so that this frame is not lost.
void JoinHandshake::received(ConnectionId connection, ReceivedBytes head, ReceivedBytes payload) {
  const DecodedFrame frame =
      of_network_.contains(connection) ? DecodedFrame{} : decode(head.bytes(), payload.bytes());
  const auto knock = knocks_.find(connection);
  const bool is_visit = frame && frame.header.type == FrameType::JOIN;
  if (!is_visit && roster_ && knock == knocks_.end())
    return events_->received(connection, std::move(head), std::move(payload));
  const bool is_sound = is_visit && verify(frame, head.bytes()) == FrameError::none;
  const auto visit = is_sound ? decode_join(frame.payload) : std::nullopt;
  const std::string address = knock == knocks_.end() ? "" : knock->second.address;
  if (visit) seeds_.answer(address);
  if (visit && visit->kind == JoinMessage::Kind::request && visit->job != 0 &&
      !takes_turn(connection))
    return tell(connection, own_visit(JoinMessage::Kind::wait));
  if (const auto answer = visit ? meet(*visit, address) : std::nullopt)
    return tell(connection, *answer);
  if (!visit) seeds_.fail(address, {"its answer is unreadable; it may have another version"});
  knocks_.erase(connection);
  transport_.close(connection);
}

void JoinHandshake::opened(ConnectionId connection) {
  if (knocks_.contains(connection)) return tell(connection, own_visit(JoinMessage::Kind::request));
  if (roster_) events_->opened(connection);
}

void JoinHandshake::closed(ConnectionId connection, const Closure& closure) {
  if (connection == caller_) caller_ = 0;
  if (const auto knock = knocks_.extract(connection))
    return seeds_.fail(knock.mapped().address, closure);
  if (of_network_.erase(connection) > 0) events_->closed(connection, closure);
}

}  // namespace starling::cluster
