#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "topology/graph.h"

namespace starling::config {

// Who belongs to a cluster, as its address book says. An id is never used again, so books only move
// forward, and two nodes can tell whose book is the later one.
struct Book {
  NodeId ids = 0;               // 0: not known
  std::vector<NodeId> removed;  // ascending

  std::vector<NodeId> listed() const;  // all other ids
  // Whether it has more ids or removes more, and takes nothing back.
  bool follows(const Book& earlier) const;
  bool operator==(const Book&) const = default;
};

// Among the shared values of a configuration (config.h); only if some node is removed.
inline constexpr const char* kRemovedSetting = "node.removed";
// Another node or a file may have given these values. What is unreadable gives an unknown book.
Book book_in(const std::map<std::string, std::string>& values);

}  // namespace starling::config
