#include "node/network/cluster/network/column_transfer.h"

#include <zstd.h>

#include <algorithm>
#include <bit>

#include "node/cli/invariant.h"
#include "node/network/cluster/network/neighbor.h"
#include "node/network/cluster/rare_branch.h"
#include "node/network/cluster/timings.h"

namespace starling::cluster {

namespace {

static_assert(std::endian::native == std::endian::little, "blocks travel as they lie in memory");

constexpr std::uint64_t kWordBytes = sizeof(std::uint64_t);
// A part is a quarter of that of a model, so that a slow line does not look like a stalled donor.
constexpr std::uint64_t kPartsPerModelPart = 4, kProbesPerPart = 8;
// The words in flight grow with those that have arrived, so they double in each round trip.
constexpr std::uint64_t kLeastWindowParts = 4, kMostWindowParts = 512;
constexpr std::size_t kMostNames = 16;              // of one neighbor; an honest one has four
constexpr std::uint64_t kUncountedWords = 1 << 20;  // that a neighbor may fetch again and again

std::vector<std::byte> pack_words(std::span<const std::uint64_t> words) {
  constexpr int kFastestLevel = 1;
  std::vector<std::byte> packed(ZSTD_compressBound(words.size_bytes()));
  const std::size_t size =
      ZSTD_compress(packed.data(), packed.size(), words.data(), words.size_bytes(), kFastestLevel);
  require(ZSTD_isError(size) == 0, "any words can be packed");
  packed.resize(size);
  return packed;
}

// Empty if these are not the bytes of one part.
ColumnTransfer::Block unpack_words(std::span<const std::byte> packed) {
  const std::uint64_t size = ZSTD_getFrameContentSize(packed.data(), packed.size());
  if (size > kMaxControlBytes || size % kWordBytes != 0) return {};  // an error is huge, too
  ColumnTransfer::Block words(size / kWordBytes);
  if (ZSTD_decompress(words.data(), size, packed.data(), packed.size()) != size) return {};
  return words;
}

}  // namespace

std::uint64_t ColumnTransfer::part_words() const {
  return std::max<std::uint64_t>(sessions_.options.part_bytes / kPartsPerModelPart / kWordBytes, 1);
}

void ColumnTransfer::offer(Name name, std::shared_ptr<const Block> block, std::uint64_t ready) {
  offers_[name] = {std::move(block), ready};
}

ColumnTransfer::Fetch& ColumnTransfer::fetch(Name name, std::uint64_t most,
                                             std::optional<NodeId> only) {
  const auto [entry, is_new] = fetches_.try_emplace(name);
  Fetch& fetch = entry->second;
  if (!is_new) return fetch;
  fetch.donor = fetch.only_ = only;
  fetch.most_ = most;
  fetch.heard_at = sessions_.transport.now();
  return fetch;
}

void ColumnTransfer::forget(Name name) {
  const auto entry = fetches_.extract(name);
  if (!entry) return;
  for (const auto& [id, asked] : entry.mapped().asked_)
    if (Neighbor* const n = sessions_.find(id); n && n->session == asked.session)
      sessions_.send(*n, FrameType::COLUMNS, encode(ColumnsBody{name}));
}

void ColumnTransfer::keep_only(const std::set<Name>& names) {
  std::erase_if(offers_, [&](const auto& offer) { return !names.contains(offer.first); });
  for (auto fetch = fetches_.begin(); fetch != fetches_.end();)
    if (const Name name = (fetch++)->first; !names.contains(name)) forget(name);
}

void ColumnTransfer::send() {
  for (auto& [name, fetch] : fetches_)
    if (!fetch.complete()) ask(name, fetch);
  for (auto& [id, requests] : requests_)
    if (Neighbor* const n = sessions_.find(id)) serve(*n, requests);
}

// A donor may itself be fetching, even from this node.
bool ColumnTransfer::has_stalled(const Fetch& fetch) const {
  const Neighbor* const donor = fetch.donor ? sessions_.find(*fetch.donor) : nullptr;
  return !donor || !donor->session ||
         sessions_.transport.now() - fetch.heard_at >= timings.ask_again;
}

// A session loses nothing, so no word is requested twice in it.
void ColumnTransfer::ask(Name name, Fetch& fetch) {
  const std::uint64_t part = part_words();
  const bool probes = !fetch.only_ && has_stalled(fetch);
  for (Neighbor& n : sessions_) {
    if (!n.session || (n.id != fetch.donor && !probes)) continue;
    const std::uint64_t window =
        n.id == fetch.donor
            ? std::min(kLeastWindowParts * part + fetch.received, kMostWindowParts * part)
            : (part + kProbesPerPart - 1) / kProbesPerPart;
    Fetch::Asked& asked = fetch.asked_[n.id];
    const std::uint64_t from = std::max(fetch.received, asked.session == n.session ? asked.end : 0);
    if (from > fetch.received + window / 2) continue;
    asked = {n.session, fetch.received + window};
    sessions_.send(n, FrameType::COLUMNS, encode(ColumnsBody{name, from, asked.end}));
  }
}

void ColumnTransfer::serve(Neighbor& n, Requests& requests) {
  for (auto& [name, range] : requests.ranges) {
    std::span<const std::uint64_t> ready;
    std::uint64_t total = 0;
    if (const auto offer = offers_.find(name); offer != offers_.end()) {
      ready = std::span(*offer->second.block).first(offer->second.ready);
      total = offer->second.block->size();
    } else if (const auto own = fetches_.find(name); own != fetches_.end() && !own->second.only_) {
      ready = own->second.words;
      total = own->second.total;
    }
    const std::uint64_t end = std::min<std::uint64_t>(range.end, ready.size());
    while (range.next < end && n.session == requests.session) {
      const auto part = ready.subspan(range.next, std::min(part_words(), end - range.next));
      sessions_.send(n, FrameType::COLUMNS,
                     encode(ColumnsBody{name, range.next, total, pack_words(part)}));
      range.next += part.size();
      if ((requests.sent += part.size()) < std::max(total, kUncountedWords)) continue;
      requests.sent = 0;
      sessions_.count_change(n, Admission::Change::request, "it asks for the columns too often");
    }
  }
}

const char* ColumnTransfer::take_request(const Neighbor& from, const ColumnsBody& body) {
  Requests& requests = requests_[from.id];
  if (std::exchange(requests.session, from.session) != from.session) requests.ranges.clear();
  Range& range = requests.ranges[body.name];
  range = {range.end == body.offset ? range.next : body.offset, body.end};
  if (body.offset == body.end) requests.ranges.erase(body.name);
  return requests.ranges.size() > kMostNames ? "too many requests for columns" : nullptr;
}

const char* ColumnTransfer::receive(Neighbor& from, const ColumnsBody& body) {
  if (body.packed.empty()) return take_request(from, body);
  const auto found = fetches_.find(body.name);
  if (found == fetches_.end() || !found->second.asked_.contains(from.id)) return nullptr;
  Fetch& fetch = found->second;
  if (body.end > fetch.most_ || (fetch.total > 0 && body.end != fetch.total))
    return "columns of a wrong size";
  const Block words = unpack_words(body.packed);
  if (words.empty() || words.size() > body.end - body.offset) return "unreadable columns";
  const std::uint64_t end = body.offset + words.size();
  if (body.offset > fetch.received || end <= fetch.received) return nullptr;  // another was faster
  if (has_stalled(fetch)) {
    rare<"a fetch of columns changes its donor">(fetch.donor && fetch.donor != from.id);
    fetch.donor = from.id;
  }
  if (!fetch.only_) fetch.words.reserve(body.end);
  fetch.words.append_range(std::span(words).last(end - fetch.received));
  fetch.received = end;
  fetch.total = body.end;
  fetch.heard_at = sessions_.transport.now();
  return nullptr;
}

}  // namespace starling::cluster
