#include "node/contacts/table.h"

#include <xxhash.h>

#include <cstring>

#include "node/cli/error.h"
#include "node/files/file.h"
#include "node/transport/curve.h"

namespace starling::contacts {
namespace {

struct Head {
  std::uint64_t run = 0, slot = 0, version = 0;
};

constexpr std::size_t kMostSignatureBytes = 256;
constexpr std::uint64_t kLastVersion = std::uint64_t{1} << 62;

// A file has this line, and then the entry of each record behind its length and its digest.
constexpr std::string_view kFormat = "starling records 1\n", kAnyFormat = "starling records ";

}  // namespace

Table::Table(Rules rules)
    : rules_(std::move(rules)), entries_(note_slot(rules_.members.back()) + 1) {}

std::size_t Table::payload_bytes(TableSlot slot) const {
  return slot == record_slot(slot / 2) ? rules_.shape.bytes() : sizeof(Note);
}

std::size_t Table::most_bytes(TableSlot slot) const {
  return sizeof(Head) + payload_bytes(slot) + kMostSignatureBytes;
}

std::vector<SharedEntry> Table::records() const {
  std::vector<SharedEntry> all;
  for (NodeId node = 0; record_slot(node) < slots(); ++node) all.push_back(at(record_slot(node)));
  return all;
}

std::uint64_t Table::digest() const {
  std::vector<std::uint64_t> digests;
  for (const NodeId node : rules_.members) digests.push_back(stamp(record_slot(node)).digest);
  return XXH3_64bits(digests.data(), digests.size() * sizeof digests[0]);
}

Note Table::note(NodeId node) const {
  Note note;
  if (const SharedEntry& entry = at(note_slot(node)))
    std::memcpy(&note, entry->payload.data(), sizeof note);
  return note;
}

void Table::keep(TableSlot slot, std::uint64_t version, std::string bytes) {
  const auto entry = std::make_shared<TableEntry>();
  entry->bytes = std::move(bytes);
  entry->payload = std::string_view(entry->bytes).substr(sizeof(Head), payload_bytes(slot));
  entry->stamp = {version, XXH3_64bits(entry->bytes.data(), sizeof(Head) + payload_bytes(slot))};
  if (entry->stamp > stamp(slot)) entries_[slot] = entry;
}

void Table::publish(TableSlot slot, std::string_view payload) {
  if (payload.size() != payload_bytes(slot)) throw std::logic_error("an entry of another size");
  const Head head{rules_.run, slot, stamp(slot).version + 1};
  std::string bytes(reinterpret_cast<const char*>(&head), sizeof head);
  bytes.reserve(most_bytes(slot));
  bytes += payload;
  if (!rules_.secret_key.empty()) bytes += sign(rules_.secret_key, bytes);
  keep(slot, head.version, std::move(bytes));
}

std::string Table::offer(std::string bytes) {
  Head head;
  if (bytes.size() < sizeof head) return "is too short";
  std::memcpy(&head, bytes.data(), sizeof head);
  if (head.run != rules_.run) return "belongs to a run with other settings or columns";
  const auto slot = static_cast<TableSlot>(head.slot);
  const NodeId owner = slot / 2;
  if (head.slot >= slots() || !std::ranges::binary_search(rules_.members, owner))
    return "belongs to no node of this run";
  const std::size_t signed_bytes = sizeof head + payload_bytes(slot);
  if (bytes.size() < signed_bytes || bytes.size() > most_bytes(slot)) return "has a wrong size";
  const std::string_view all = bytes;
  if (!rules_.secret_key.empty() &&
      !rules_.owns_key(owner, signer_of(all.substr(0, signed_bytes), all.substr(signed_bytes))))
    return "is not signed by node " + std::to_string(owner);
  if (head.version == 0 || head.version > kLastVersion ||
      (slot == record_slot(owner) && !LossRecord(rules_.shape, all.substr(sizeof head)).is_sound()))
    return "has impossible numbers";
  keep(slot, head.version, std::move(bytes));
  return {};
}

void Table::save(const std::string& path) const {
  std::vector<std::uint64_t> frames(slots());  // the length and the digest of each
  std::vector<std::span<const std::byte>> parts{std::as_bytes(std::span(kFormat))};
  for (TableSlot slot = 0; slot < slots(); slot += 2) {
    if (!at(slot)) continue;
    const std::string& bytes = at(slot)->bytes;
    frames[slot] = bytes.size();
    frames[slot + 1] = XXH3_64bits(bytes.data(), bytes.size());
    parts.push_back(std::as_bytes(std::span(frames).subspan(slot, 2)));
    parts.push_back(std::as_bytes(std::span(bytes)));
  }
  write_file_atomically(path, parts);
}

std::string Table::load(const std::string& path) {
  const std::string text = read_text_file(path, "the stored records", std::uint64_t{2} << 30);
  std::string_view rest = text;
  if (!rest.starts_with(kFormat)) {
    if (!rest.starts_with(kAnyFormat)) return "it is no file of records";
    throw ConfigError(printable(path) + ": has a later format; use the Starling that wrote it");
  }
  std::string fault;
  for (rest.remove_prefix(kFormat.size()); !rest.empty();) {
    std::uint64_t frame[2] = {};
    if (rest.size() < sizeof frame) return "it is damaged";
    std::memcpy(frame, rest.data(), sizeof frame);
    rest.remove_prefix(sizeof frame);
    if (frame[0] > rest.size() || XXH3_64bits(rest.data(), frame[0]) != frame[1])
      return "it is damaged";
    if (const std::string why = offer(std::string(rest.substr(0, frame[0]))); !why.empty())
      fault = "a record " + why;
    rest.remove_prefix(frame[0]);
  }
  return fault;
}

}  // namespace starling::contacts
