#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "node/network/cluster/network/sessions.h"

namespace starling::cluster {

// Moves blocks of words between neighbors: what the members add up over their columns
// (membership/column_pooling.h). A block may have a gigabyte, so it travels only to who asks.
// Its parts are compressed, because the columns that no node uses are all alike.
//
// A name stands for one content, whoever has it. So a fetch survives the loss of a connection or of
// its donor: it asks the other neighbors for a few words, and goes on with the first that answers.
// A request stays with the donor until that has the words. And a node passes on what it has
// received so far, so a block crosses a path in little more than the time of one link.
//
// Threads   those of Network.
class ColumnTransfer {
 public:
  using Name = std::uint64_t;
  using Block = std::vector<std::uint64_t>;

  class Fetch {
   public:
    Block words;  // that have arrived; the owner of a fetch from one neighbor may take them
    std::uint64_t received = 0, total = 0;  // the total is 0 before the first word
    std::optional<NodeId> donor;
    Instant heard_at{0};  // when the fetch began, or last got a word

    bool complete() const { return total > 0 && received == total; }

   private:
    friend ColumnTransfer;
    struct Asked {
      std::uint32_t session = 0;
      std::uint64_t end = 0;
    };
    std::optional<NodeId> only_;
    std::uint64_t most_ = 0;
    std::map<NodeId, Asked> asked_;
  };

  explicit ColumnTransfer(Sessions& sessions) : sessions_(sessions) {}

  // Neighbors may fetch the first `ready` words. Call it again when there are more.
  void offer(Name name, std::shared_ptr<const Block> block, std::uint64_t ready);
  // Begins to fetch a block of at most so many words, unless that has begun. The result is valid
  // until forget() or keep_only() drops it.
  //
  // only  the neighbor that has the block; nothing: any may have it
  Fetch& fetch(Name name, std::uint64_t most, std::optional<NodeId> only = {});
  void forget(Name name);                       // the fetch
  void keep_only(const std::set<Name>& names);  // of all offers and fetches

  // --- for the network
  const char* receive(Neighbor& from, const ColumnsBody& body);  // null, or why the session ends
  void send();

 private:
  struct Offer {
    std::shared_ptr<const Block> block;
    std::uint64_t ready = 0;
  };
  struct Range {
    std::uint64_t next = 0, end = 0;
  };
  struct Requests {  // of one neighbor
    std::uint32_t session = 0;
    std::map<Name, Range> ranges;
    std::uint64_t sent = 0;  // words since the last change that was counted against it
  };
  std::uint64_t part_words() const;
  bool has_stalled(const Fetch& fetch) const;
  void ask(Name name, Fetch& fetch);
  void serve(Neighbor& n, Requests& requests);
  const char* take_request(const Neighbor& from, const ColumnsBody& body);

  Sessions& sessions_;
  std::map<Name, Offer> offers_;
  std::map<Name, Fetch> fetches_;
  std::map<NodeId, Requests> requests_;
};

}  // namespace starling::cluster
