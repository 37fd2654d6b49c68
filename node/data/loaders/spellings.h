#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "node/data/loaders/numbers.h"

namespace starling::data {

// A number for each text that a column has had. A table looks one up in every field of a category,
// and std::unordered_map took as long for that as all the rest of the reader. Here, a text of up
// to 16 bytes is two words in a table with few collisions.
class Spellings {
 public:
  struct Entry {
    std::string text;
    std::size_t number;
  };
  const std::vector<Entry>& entries() const { return entries_; }

  const std::size_t* find(std::string_view text) const {  // valid until the next add()
    if (entries_.empty()) return nullptr;
    const Key key = key_of(text);
    for (std::size_t at = first_slot(key); slots_[at].entry > 0; at = next_slot(at))
      if (const Entry& entry = entries_[slots_[at].entry - 1];
          slots_[at].key == key && (text.size() <= 2 * kWordBytes || entry.text == text))
        return &entry.number;
    return nullptr;
  }

  // Requires  a new text.
  void add(std::string_view text, std::size_t number) {
    constexpr std::size_t kSlotsPerEntry = 4;
    entries_.push_back({std::string(text), number});
    std::size_t first = entries_.size() - 1;
    if (slots_.size() < kSlotsPerEntry * entries_.size()) {
      slots_.assign(std::bit_ceil(2 * kSlotsPerEntry * entries_.size()), {});
      first = 0;
    }
    for (std::size_t k = first; k < entries_.size(); ++k) {
      const Key key = key_of(entries_[k].text);
      std::size_t at = first_slot(key);
      while (slots_[at].entry > 0) at = next_slot(at);
      slots_[at] = {key, k + 1};
    }
  }

 private:
  static constexpr std::uint64_t kOdd = 0x9E3779B97F4A7C15;
  struct Key {
    std::uint64_t head = 0, tail = 0, size = 0;
    bool operator==(const Key&) const = default;
  };
  struct Slot {
    Key key;
    std::size_t entry = 0;  // from 1; 0: free
  };

  static Key key_of(std::string_view text) {
    Key key{.size = text.size()};
    if (text.size() < kWordBytes) {
      for (const char byte : text) key.head = key.head << 8 | static_cast<unsigned char>(byte);
      return key;
    }
    for (std::size_t at = 0; at == 0 || at + kWordBytes < text.size(); at += kWordBytes)
      key.head = std::rotl(key.head * kOdd, 32) ^ word_at(&text[at]);
    key.tail = word_at(&text[text.size() - kWordBytes]);
    return key;
  }
  std::size_t first_slot(const Key& key) const {
    const std::uint64_t mixed = key.head * kOdd + key.tail;
    return (mixed ^ mixed >> 32) * kOdd >> (std::countl_zero(slots_.size()) + 1);
  }
  std::size_t next_slot(std::size_t at) const { return (at + 1) & (slots_.size() - 1); }

  std::vector<Entry> entries_;
  std::vector<Slot> slots_;
};

}  // namespace starling::data
