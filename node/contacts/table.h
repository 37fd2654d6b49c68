#pragma once

#include <compare>
#include <functional>
#include <memory>
#include <vector>

#include "node/contacts/record.h"
#include "topology/graph.h"

namespace starling::contacts {

// Each node owns two slots of the table: one for its record, and one for its note.
using TableSlot = std::uint32_t;
inline TableSlot record_slot(NodeId node) { return 2 * node; }
inline TableSlot note_slot(NodeId node) { return 2 * node + 1; }

// What a node says about the records that have this digest together.
struct Note {
  enum class Level : std::uint64_t {
    none,
    confirms,  // its own record is accurate at their minimum
    knows,     // that all confirm
    all_know
  };
  std::uint64_t records = 0;
  Level level = Level::none;
};

// Of two entries for one slot, the larger stamp wins. A node that has lost its disk may use a
// version twice, so the digest decides between equals.
struct Stamp {
  std::uint64_t version = 0, digest = 0;  // version 0: there is no entry
  auto operator<=>(const Stamp&) const = default;
};

// Its bytes are a head, the record or the note, and the signature of both.
struct TableEntry {
  Stamp stamp;
  std::string bytes;
  std::string_view payload;
};
using SharedEntry = std::shared_ptr<const TableEntry>;

// The newest entries that a node has heard of. Tables can be merged in any order, any number of
// times and in part, and those that have seen the same entries are equal.
class Table {
 public:
  struct Rules {
    std::vector<NodeId> members;  // ascending
    std::uint64_t run = 0;        // a digest of what the records mean
    RecordShape shape;
    std::string secret_key = {};  // empty: no entry is signed
    std::function<bool(NodeId, const std::string& public_key)> owns_key = {};
  };
  explicit Table(Rules rules);

  const Rules& rules() const { return rules_; }
  TableSlot slots() const { return static_cast<TableSlot>(entries_.size()); }
  const SharedEntry& at(TableSlot slot) const { return entries_[slot]; }  // null: none
  Stamp stamp(TableSlot slot) const { return at(slot) ? at(slot)->stamp : Stamp{}; }
  std::size_t most_bytes(TableSlot slot) const;

  std::vector<SharedEntry> records() const;  // by node
  std::uint64_t digest() const;              // of the records
  Note note(NodeId node) const;

  // Writes the next version of an own slot.
  void publish(TableSlot slot, std::string_view payload);
  // Keeps an entry if it is newer. Returns what is wrong with it; empty: nothing.
  std::string offer(std::string bytes);

  // The records as a file. Notes stay out, because they speak of processes that may be gone.
  // Errors  RunError.
  void save(const std::string& path) const;
  // Returns why it has left out a part of the file; empty: it has not.
  // Errors  ConfigError: the file is unreadable, or has a later format.
  std::string load(const std::string& path);

 private:
  std::size_t payload_bytes(TableSlot slot) const;
  void keep(TableSlot slot, std::uint64_t version, std::string bytes);

  const Rules rules_;
  std::vector<SharedEntry> entries_;
};

}  // namespace starling::contacts
