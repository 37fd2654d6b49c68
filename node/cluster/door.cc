#include "node/cluster/door.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "node/cli/error.h"

namespace starling::cluster {

namespace {

constexpr Instant kLookEvery = std::chrono::milliseconds(20);
// A first host that starts again gives the members this time to find it.
constexpr Instant kTimeToBeFound = std::chrono::milliseconds(1500);
constexpr Instant kLongestKnock = std::chrono::seconds(12), kLongWait = std::chrono::seconds(10);
// Each knock of a newcomer may cost a seat, so the next one waits a little for its answer.
constexpr Instant kHeadStart = std::chrono::milliseconds(500);
// A part knocks at most this often, however many hosts it has; and one host at most this often.
constexpr Instant kBetweenKnocksOfPart = std::chrono::milliseconds(30);
constexpr Instant kBetweenKnocksOfHost = std::chrono::milliseconds(250);
// Each newcomer fetches a model, so their number at most doubles that of the members.
constexpr std::size_t kLeastNewcomers = 4, kSeatsInInvitation = 32;
constexpr std::uint32_t kMostSeatDoublings = 6;

// Both ends of a visit find the same one to be ahead.
auto rank_of(const Visit& v) {
  return std::tuple(v.standing.has_model, v.standing.progress, v.standing.has_ended, v.hosts,
                    v.may_found, v.job, v.instance);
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

Door::Door(Transport& transport, Options options)
    : transport_(transport),
      options_(std::move(options)),
      leads_(transport, options_.join),
      flapping_(options_.grace, options_.grace) {
  flapping_.allow_pauses(true);
}

std::uint64_t Door::draw() { return secure_word(options_.instance + std::to_string(++num_draws_)); }

// --- outside

const Entry& Door::enter(std::optional<std::uint64_t> disk,
                         const std::function<void()>& meanwhile) {
  if (!(has_stood_ && options_.keeps_model)) standing_ = {disk.has_value(), disk.value_or(0)};
  has_met_worse_ = false;
  refusal_.clear();
  leads_.hurry();
  const Instant since = now();
  for (bool has_warned = false; !next_;) {
    meanwhile();
    transport_.poll(kLookEvery, *this);
    knock();
    if (next_) break;
    if (!ending_.empty()) throw LostError(ending_);
    if (!refusal_.empty() && entry_.job == 0) throw ConfigError(refusal_);
    if (const auto address = leads_.refuses_token(); address && !has_met_any_)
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
        {{0, {Seat{}.next_ticket(draw()), false, 0, false, options_.address, options_.origin}}}};
    if (!options_.join.empty() && !has_met_any_ && !has_stood_)
      next_->notice =
          "no member answers, so this host begins a job of its own: " + leads_.describe();
  }
  entry_ = *std::exchange(next_, std::nullopt);
  entry_.own_progress = standing_.progress;
  return entry_;
}

// A host that only joins does not take an outage for the end of the job, unless it has trained.
bool Door::may_found() const {
  return options_.may_found || (has_stood_ && standing_.has_model) ||
         (standing_.has_model && has_met_worse_);
}

bool Door::has_waited_to_found(Instant since) const {
  const bool has_heard_all = leads_.all_have_answered() || now() - since > kLongestKnock;
  return has_heard_all && now() - std::max(since, met_better_at_) >= kTimeToBeFound;
}

// A member that says "wait" renews the limit.
void Door::name_wait(Instant since, bool& has_warned) const {
  const bool is_promised = now() - met_better_at_ < kLongWait && met_better_at_ > Instant(0);
  const std::string why = is_promised && !delay_.empty() ? delay_
                          : has_met_any_ ? "no host has begun the job; one must pass listen="
                                         : "no member answers: " + leads_.describe();
  if (!may_found() && now() - std::max(since, met_better_at_) > options_.start_limit)
    throw LostError("start_limit = " + seconds_in(options_.start_limit) + " has passed: " + why);
  if (now() - since > kLongWait && !std::exchange(has_warned, true))
    options_.warn("this host has waited " + seconds_in(kLongWait) + " to join: " + why);
}

// --- inside

Door::Stay Door::attach(ClusterState& state, Network& network) {
  state_ = &state;
  network_ = &network;
  if (entry_.inviter) network.introduce(entry_.inviter->first, entry_.inviter->second, false);
  return Stay(this);
}

void Door::end_stay() {
  num_failed_entries_ = state_->seat(entry_.seat).has_model ? 0 : num_failed_entries_ + 1;
  for (const NodeId i : state_->listed())
    if (i != entry_.seat && state_->seat(i).has_model) leads_.miss(state_->seat(i));
  for (const ConnectionId connection : std::exchange(of_network_, {})) transport_.close(connection);
  members_.clear();  // this host has left them, so their absence is no loss
  state_ = nullptr;
  network_ = nullptr;
}

void Door::stand(const Standing& standing) {
  standing_ = standing;
  has_stood_ = true;
  if (state_->seat(entry_.seat).has_model) return;
  Seat own = state_->seat(entry_.seat);
  ++own.revision;
  own.has_model = true;
  network_->merge_seat(entry_.seat, own);
}

void Door::part(std::uint64_t progress) {
  standing_ = {true, progress};
  has_stood_ = true;
  next_.reset();
  throw Move{};
}

void Door::check() {
  if (standing_.has_ended) return;
  if (!ending_.empty()) throw LostError(ending_);
  if (next_ || (!entry_.founds && !is_inside() && network_->has_lost_seat())) throw Move{};
}

// --- knocks

void Door::knock() {
  const Instant at = now();
  if (at - looked_at_ < kLookEvery) return;
  looked_at_ = at;
  std::erase_if(knocks_, [&](const auto& entry) {
    if (at - entry.second.since < kLongestKnock) return false;
    leads_.fail(entry.second.address, {"no answer in time"});
    transport_.close(entry.first);
    return true;
  });
  if (next_ || (network_ && !is_inside())) return;
  if (network_) leads_.follow(*state_, network_->missing_seats());
  if (network_) count_losses();
  const auto hosts = static_cast<Instant::rep>(network_ ? state_->listed().size() : 0);
  const Instant pause = network_ ? std::max(kBetweenKnocksOfHost, hosts * kBetweenKnocksOfPart)
                        : knocks_.empty() ? Instant(0)
                                          : kHeadStart;
  if (at - knocked_at_ < pause) return;
  knocked_at_ = at;
  if (const auto address = leads_.take()) knocks_[transport_.dial(*address)] = {*address, at};
}

// A host is lost if it was a member of the view, and is none now, without having said goodbye. In
// pairwise gossip, a loss costs nothing, and rented hosts may die often.
void Door::count_losses() {
  if (!standing_.needs_view) return members_.clear();
  if (std::exchange(counted_generation_, state_->generation()) == state_->generation() &&
      !members_.empty())
    return;
  std::map<std::uint64_t, Member> absent = std::exchange(members_, {});
  for (const NodeId i : state_->view(entry_.seat).members) {
    const Seat& seat = state_->seat(i);
    if (i == entry_.seat || !seat.is_taken()) continue;
    members_[seat.ticket] = {i, seat.origin};
    if (absent.erase(seat.ticket) == 0) flapping_.note_present(seat.origin, now());
  }
  for (const auto& [ticket, member] : absent) {
    const NodeId i = member.seat;
    const bool has_left =
        state_->wishes(i).left || std::ranges::any_of(state_->graph().neighbors(i), [&](NodeId j) {
          return state_->edge(state_->edge_index(i, j)).cause == Cause::left;
        });
    if (!has_left) flapping_.note_loss(member.origin, now());
  }
}

Visit Door::own_visit(Visit::Kind kind) const {
  Visit visit{kind, options_.instance, options_.address, standing_, may_found()};
  visit.origin = options_.origin;
  visit.failed_entries = num_failed_entries_;
  if (kind == Visit::Kind::knock) visit.shared = options_.shared;
  if (!network_) return visit;
  visit.job = entry_.job;
  visit.seat = entry_.seat;
  visit.ticket = state_->seat(entry_.seat).ticket;
  visit.hosts = static_cast<NodeId>(state_->listed().size());
  return visit;
}

void Door::tell(ConnectionId connection, const Visit& visit) {
  FrameHeader header;
  header.type = FrameType::VISIT;
  transport_.send(connection, control_frame(header, encode(visit)), nullptr);
}

std::optional<Visit> Door::meet(const Visit& other, const std::string& address) {
  using Kind = Visit::Kind;
  const bool knocks = other.kind == Kind::knock;
  const auto answer = [&](Kind kind) {
    return knocks ? std::optional(own_visit(kind)) : std::nullopt;
  };
  if (other.instance == options_.instance) {
    leads_.drop(address);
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
    Visit refusal = own_visit(Kind::refusal);
    refusal.refusal = difference;
    return refusal;
  }
  has_met_any_ = true;
  if (other.kind == Kind::wait) met_better_at_ = now();
  if (!knocks) delay_ = other.refusal;
  if (next_ || (network_ && !is_inside())) return answer(Kind::wait);
  // Two hosts are in one part only if both think so: one that has slept has given up nobody yet.
  // A later ticket may be news on its way, so the host that has knocked decides.
  if (network_ && other.job == entry_.job) {
    const Seat& seat = state_->seat(other.seat);
    const bool is_holder = seat.belongs_to(other.ticket);
    if (knocks && (is_holder || seat.ticket < other.ticket)) return own_visit(Kind::member);
    if (other.kind == Kind::member && is_holder) {
      leads_.rest(address, other.ticket, other.hosts);
      if (std::ranges::binary_search(network_->missing_seats(), other.seat))
        network_->introduce(other.seat, address, true);
      return std::nullopt;
    }
  }
  if (other.kind == Kind::invitation) accept(other, address);
  if (other.kind == Kind::invitation || other.kind == Kind::wait) return std::nullopt;
  return compare(other, address);
}

// It ends a host that has never been in the job.
void Door::note_refusal(const std::string& text) {
  if (std::exchange(refusal_, text) != text && entry_.job != 0) warning_ = text;
}

std::optional<Visit> Door::compare(const Visit& other, const std::string& address) {
  using Kind = Visit::Kind;
  const Visit own = own_visit(Kind::answer);
  const bool is_behind = rank_of(own) < rank_of(other);
  if (is_behind && other.standing.has_ended)
    ending_ = "the job has ended at progress " + std::to_string(other.standing.progress) +
              " before this host could join";
  if (is_behind && (other.may_found || other.standing.has_model)) met_better_at_ = now();
  has_met_worse_ |= !is_behind;
  const bool may_invite = !is_behind && network_ && !standing_.has_ended;
  const std::string delay = may_invite ? reason_to_wait(other) : "";
  if (may_invite && delay.empty()) return invitation_for(other, address);
  if (other.kind == Kind::answer) return std::nullopt;
  Visit answer = own_visit(may_invite ? Kind::wait : Kind::answer);
  answer.refusal = delay;
  return answer;
}

std::string Door::reason_to_wait(const Visit& other) const {
  if (standing_.is_busy) return "the members are taking their last mean";
  if (const auto pause = flapping_.pause_of(other.origin, now()); pause && standing_.needs_view)
    return "the members go on without this host for " + seconds_in(*pause) +
           ", because they have lost it again and again";
  const auto members = static_cast<std::size_t>(std::ranges::count_if(
      state_->listed(), [this](NodeId i) { return state_->seat(i).has_model; }));
  const bool has_room = state_->listed().size() - members < std::max(members, kLeastNewcomers);
  return has_room ? "" : "the members still give their model to other hosts";
}

// Other doors may offer the same seat at this moment. A host that has lost such a race draws its
// next seat from more and more free ones.
Visit Door::invitation_for(const Visit& other, const std::string& address) {
  std::vector<NodeId> members, free;
  std::ranges::copy_if(state_->listed(), std::back_inserter(members),
                       [this](NodeId i) { return state_->seat(i).has_model; });
  const std::size_t choices = std::size_t{1} << std::min(other.failed_entries, kMostSeatDoublings);
  for (NodeId i = 0; i < kSeats && free.size() < choices; ++i)
    if (!state_->seat(i).is_taken()) free.push_back(i);
  Visit visit = own_visit(free.empty() ? Visit::Kind::refusal : Visit::Kind::invitation);
  if (free.empty()) {
    visit.refusal = "an open job has at most " + std::to_string(kSeats) + " hosts";
    return visit;
  }
  const NodeId seat = visit.offered = free[draw() % free.size()];
  network_->merge_seat(
      seat, {state_->seat(seat).next_ticket(draw()), false, 0, false, other.address, other.origin});
  if (!address.empty()) network_->introduce(seat, address, true);
  std::ranges::sort(members, {}, [seat](NodeId i) { return distance_of(seat, i); });
  members.resize(std::min(members.size(), kSeatsInInvitation));
  members.insert(members.end(), {entry_.seat, seat});
  for (const NodeId i : members) visit.seats[i] = state_->seat(i);
  return visit;
}

void Door::accept(const Visit& invitation, const std::string& address) {
  if (standing_.has_ended) return;
  next_ = {invitation.job, invitation.offered, false, invitation.seats};
  if (!address.empty()) next_->inviter = {invitation.seat, address};
  if (has_stood_ && standing_.has_model)
    next_->notice = "this host has met a part of the job that is at progress " +
                    std::to_string(invitation.standing.progress) +
                    ", and continues with its model; it drops its own, of progress " +
                    std::to_string(standing_.progress);
}

// --- the transport

ConnectionId Door::dial(const std::string& endpoint) {
  return *of_network_.insert(transport_.dial(endpoint)).first;
}

void Door::close(ConnectionId connection) {
  of_network_.erase(connection);
  transport_.close(connection);
}

void Door::trust(ConnectionId connection) {
  of_network_.insert(connection);
  transport_.trust(connection);
}

void Door::poll(Instant timeout, TransportEvents& events) {
  events_ = &events;
  transport_.poll(timeout, *this);
  knock();
}

// After a sleep, the knocks of many members arrive at once. Each would offer this host a seat.
bool Door::takes_turn(ConnectionId connection) {
  if (caller_ != 0 && now() - called_at_ < kHeadStart) return false;
  caller_ = connection;
  called_at_ = now();
  return true;
}

// The host that reads the last frame of a visit closes it, so that this frame is not lost.
void Door::received(ConnectionId connection, ReceivedBytes head, ReceivedBytes payload) {
  const DecodedFrame frame =
      of_network_.contains(connection) ? DecodedFrame{} : decode(head.bytes(), payload.bytes());
  const auto knock = knocks_.find(connection);
  const bool is_visit = frame && frame.header.type == FrameType::VISIT;
  if (!is_visit && network_ && knock == knocks_.end())
    return events_->received(connection, std::move(head), std::move(payload));
  const bool is_sound = is_visit && verify(frame, head.bytes()) == FrameError::none;
  const auto visit = is_sound ? decode_visit(frame.payload) : std::nullopt;
  const std::string address = knock == knocks_.end() ? "" : knock->second.address;
  if (visit) leads_.answer(address);
  if (visit && visit->kind == Visit::Kind::knock && visit->job != 0 && !takes_turn(connection))
    return tell(connection, own_visit(Visit::Kind::wait));
  if (const auto answer = visit ? meet(*visit, address) : std::nullopt)
    return tell(connection, *answer);
  if (!visit) leads_.fail(address, {"its answer is unreadable; it may have another version"});
  knocks_.erase(connection);
  transport_.close(connection);
}

void Door::opened(ConnectionId connection) {
  if (knocks_.contains(connection)) return tell(connection, own_visit(Visit::Kind::knock));
  if (network_) events_->opened(connection);
}

void Door::closed(ConnectionId connection, const Closure& closure) {
  if (connection == caller_) caller_ = 0;
  if (const auto knock = knocks_.extract(connection))
    return leads_.fail(knock.mapped().address, closure);
  if (of_network_.erase(connection) > 0) events_->closed(connection, closure);
}

}  // namespace starling::cluster
