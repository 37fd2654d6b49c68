#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "node/files/descent.h"
#include "node/network/cluster/cluster_state.h"
#include "node/network/cluster/wire.h"

namespace starling::cluster {

// The types of frames. A new type needs an entry and a body here, the encoding of this body in
// messages.cc, and its meaning in network/network.cc.
enum class FrameType : std::uint8_t {
  HELLO = 1,  // Greeting: the caller wants a session
  WELCOME,    // Greeting: the session begins
  REFUSE,     // Refusal: the connection ends
  BEAT,       // BeatBody, or nothing to acknowledge only
  DATA,       // one chunk of one gossip step (link.h)
  STATE,      // StateBody
  ASK,        // AskBody
  PART,       // PartBody
  DONE,       // DoneBody: the last frame of a link
  PROBE,      // ProbeBody, without a session
  NEWS,       // counts and reports of programs (job_news.h)
  JOIN,       // JoinMessage, without a session (join_handshake.h)
  COLUMNS     // ColumnsBody
};
inline constexpr FrameType kLastFrameType = FrameType::COLUMNS;

// Bodies of control frames are JSON; ASK, PART and COLUMNS are little-endian words. Decoders are
// strict: they return nothing for a body with an error, and they never throw.
inline constexpr std::size_t kMaxControlBytes = 256 * 1024;

struct Greeting {
  NodeId id = 0;
  std::string instance;  // 32 random hex digits, new for each start of a process
  std::uint64_t nonce = 0;
  std::uint32_t window = 1;        // chunks that the sender can store per stream
  std::uint32_t edge_counter = 0;  // as the sender knows it
  std::uint64_t view = 0;          // that the sender has prepared or begun; 0: none
  bool has_model = false;          // of this run
  bool is_repair = false;          // this edge is not in the graph; it reconnects separated parts
  std::map<std::string, std::string> shared;  // all [shared] values; files by their hash
  struct Expected {
    std::uint32_t stream = 0;
    std::uint32_t position = 0;
  };
  std::vector<Expected> expected;  // the next position of each open stream
  std::uint32_t finished_streams = 0;
  std::string proof{};          // prove()
  std::uint32_t set_up_ms = 0;  // in HELLO: how long the connection took to open
  std::string knows{};          // the instance of the receiver in the last session; empty: none
  // In an open job: Entry::job, the incarnation of the receiver, and the slot of the sender.
  std::uint64_t job = 0, calls = 0;
  Slot slot{};
};

// How a partition of an open job has lost a host.
struct Fate {
  std::uint32_t process = 0;  // Slot::process
  bool has_ended = false;     // false: it has fallen silent
};

// A lost host of a part that was larger than this one, so that only that part may succeed.
struct Rival {
  std::uint32_t process = 0, origin = 0;  // as in Slot
  std::uint32_t quorum = 1;               // while so many of them are missing
};

// How far the model of a host of an open job is.
struct Standing {
  bool has_model = false;
  std::uint64_t progress = 0;
  bool has_ended = false;
  bool is_busy = false;     // a newcomer would make its last mean begin again
  bool needs_view = false;  // so each host that comes or dies makes its program wait
  Descent descent = {};
  // --- only an invitation carries these
  std::vector<Fate> fates = {};  // the latest ones
  std::vector<Rival> rivals = {};
  std::uint64_t drawn_start = 0;  // see Entry
};

// What a host says in the join handshake of an open job.
struct JoinMessage {
  enum class Kind : std::uint8_t {
    request,     // the first frame of the host that has dialed
    answer,      // this host offers no slot, but may take one
    member,      // both hosts are in one partition
    wait,        // call again soon
    invitation,  // the receiver has the slot `offered`
    refusal
  } kind = Kind::request;
  std::string instance, address;  // as in JoinHandshake::Options
  Standing standing{};
  bool may_found = false;
  std::uint32_t failed_entries = 0;        // in a row
  std::uint64_t job = 0, incarnation = 0;  // job 0: it is in no job
  NodeId slot = 0, hosts = 0;
  std::map<std::string, std::string> shared{};  // of a request
  NodeId offered = 0;                           // of an invitation
  Slots slots{};                                // the same
  std::string refusal{};                        // or the reason to wait
  std::uint32_t origin = 0;                     // Slot::origin
  bool knows_address = false;          // of a request: a member of its job has been at that address
  std::vector<std::string> company{};  // Slot::address of some other members of its partition
  bool is_ready = false;               // to found a job: it waits for no third host
};

// A greeting is the first message that needs packets of full size.
inline constexpr const char* kNoAnswerToGreeting =
    "the connection opens, but a longer message gets no answer; if the path drops large packets, "
    "lower the MTU of this host or its tunnel";

using Refusal = Reason;

// The connectivity check sends requests. A node in a run and another check both answer.
struct ProbeBody {
  NodeId id = 0;
  std::uint32_t number = 0;
  bool is_answer = false;
  bool running = false;  // the sender is in a run
  double clock_s = 0;    // wall clock of the sender, since 1970
  std::map<std::string, std::string> shared;
  std::string filler;              // makes some requests large, to measure the bandwidth
  std::vector<NodeId> contacts{};  // nodes to which the sender has a path
};

// Entries of the cluster state that the receiver does not know yet.
struct StateBody {
  struct EdgeEntry {
    Edge edge;
    EdgeState state;
    bool is_repair = false;
    std::string signature{}, repair_signature{};  // signatures.h; empty without keys
  };
  struct NodeEntry {
    NodeId id = 0;
    std::uint64_t samples = 0;
    std::optional<Prepared> prepared, next;
    Pace pace{};
    Wishes wishes{};
    std::string samples_signature{}, prepared_signature{}, next_signature{}, pace_signature{},
        wishes_signature{};
  };
  struct StatementPart {
    NodeId id = 0;  // the number of nodes: of the whole run
    std::uint64_t revision = 0;
    std::size_t part = 0, parts = 1;
    std::string text;
    std::string signature{};
  };
  std::vector<EdgeEntry> edges;
  std::vector<NodeEntry> nodes;
  std::vector<StatementPart> statements;
  std::optional<Proposal> proposal, in_force;
  std::string proposal_signature, in_force_signature;
  bool start_overdue = false;
  Slots slots;                                   // of an open job
  std::map<NodeId, std::uint64_t> incarnations;  // of the hosts that its edges and nodes are about
};

// Special values of DoneBody::status.
inline constexpr std::string_view kFailedTogether = "failed together";  // all agreed to fail
inline constexpr std::string_view kLeft = "left";                       // only the sender stops
inline constexpr std::string_view kRefused = "refused";  // another process may take its place

struct DoneBody {
  std::uint64_t step = 0;
  int code = 0;  // the exit code of the sender
  std::string status;
  std::string reason;  // of a failure
  ReasonCode reason_code = ReasonCode::other;
  // Of a program: the History::model that all members have after a stop by command.
  std::optional<std::uint64_t> common_model = {};
};

// What the sender does. Nodes send it at least twice a second.
struct BeatBody {
  std::uint64_t step = 0;
  std::optional<NodeId> waiting_for;
  double waiting_s = 0, computing_s = 0;
  std::uint64_t keys = 0;    // digest of the keys in its address book; 0: none
  std::uint64_t motion = 0;  // grows while any node receives vectors
};

// Requests the receiver's model from this byte on, and so acknowledges the bytes before it.
struct AskBody {
  std::uint64_t offset = 0;
};
struct PartBody {
  std::uint64_t step = 0;  // parts with another step belong to another model
  std::uint64_t offset = 0, total = 0;
  std::span<const std::byte> bytes;
};

// Some words of a block (column_transfer.h), or a request for those from `offset` to `end`. A
// request for no word withdraws the earlier ones.
struct ColumnsBody {
  std::uint64_t name = 0, offset = 0;
  std::uint64_t end = 0;                   // with words: the size of the block
  std::span<const std::byte> packed = {};  // the words as a frame of zstd; empty: a request
};

std::string encode(const ColumnsBody& body);
std::string encode(const Greeting& body);
std::string encode(const JoinMessage& body);
std::string encode(const Refusal& body);
std::string encode(const ProbeBody& body);
std::string encode(const StateBody& body);
std::string encode(const DoneBody& body);
std::string encode(const BeatBody& body);
std::string encode(const AskBody& body);
std::string encode(const PartBody& body);
std::optional<Greeting> decode_greeting(std::span<const std::byte> bytes);
std::optional<JoinMessage> decode_join(std::span<const std::byte> bytes);
std::optional<Refusal> decode_refusal(std::span<const std::byte> bytes);
std::optional<ProbeBody> decode_probe(std::span<const std::byte> bytes);
std::optional<StateBody> decode_state(std::span<const std::byte> bytes);
std::optional<BeatBody> decode_beat(std::span<const std::byte> bytes);
std::optional<DoneBody> decode_done(std::span<const std::byte> bytes);
std::optional<AskBody> decode_ask(std::span<const std::byte> bytes);
std::optional<PartBody> decode_part(std::span<const std::byte> bytes);        // refers to `bytes`
std::optional<ColumnsBody> decode_columns(std::span<const std::byte> bytes);  // the same

// A complete frame in one part.
std::vector<std::byte> control_frame(FrameHeader header, std::string_view body);

// All entries with a version above `known` (0: all entries), in bodies that fit into control
// frames. started: the version with which the first view began, if the receiver has begun it, too.
// It then knows the edges and the records of that view.
std::vector<StateBody> state_since(const ClusterState& state, std::uint64_t known,
                                   std::uint64_t started = 0);

// Shows that the sender knows the secret of the cluster (signatures.cc). The proof holds only for
// this greeting, its receiver, and the call with this nonce (0: the greeting is the call).
void prove(Greeting& greeting, const std::string& secret, NodeId receiver, std::uint64_t call);
bool is_proven(const Greeting& greeting, const std::string& secret, NodeId receiver,
               std::uint64_t call);

// The shared value of a node that belongs to a program: dimension and digest of its first x. Only
// the first start compares it. Later, the program continues from the model of a neighbor.
inline constexpr std::string_view kStartValue = "the start value of x";
// That of a program which applies a W itself: a weighted sum of its entries. Two nodes compare it
// if both have one, and allow for rounding.
inline constexpr std::string_view kWeightsValue = "the fingerprint of the weights";

// Compares the [shared] values of two nodes. Returns the first key that differs, with both values.
// While a node has two public keys, one common key is enough.
std::optional<Refusal> compare_shared(NodeId self, const std::map<std::string, std::string>& ours,
                                      const Greeting& theirs);
bool is_public_key(const std::string& key);  // among these values
// For a node that calls itself `claimed` but has proven another key.
Refusal wrong_key(NodeId self, NodeId claimed);

// A node in a run answers with hashes of its values, because anybody may ask.
ProbeBody answer_to(const ProbeBody& request, NodeId self, bool running,
                    const std::map<std::string, std::string>& shared);
// As compare_shared(), for this answer.
std::optional<Refusal> compare_answer(NodeId self, const std::map<std::string, std::string>& ours,
                                      const ProbeBody& answer);
double wall_clock_s();  // since 1970

}  // namespace starling::cluster
