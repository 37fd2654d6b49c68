#pragma once

#include "node/contacts/record_sum.h"
#include "node/contacts/table_exchange.h"
#include "node/participant/life/participant_result.h"

namespace starling::contacts {

// One node in the mode "contacts", on any transport.
class ContactNode {
 public:
  struct Options {
    std::string secret_key = {}, secret = {};  // as in Table and TableExchange
    std::function<bool(NodeId, const std::string& key)> owns_key = {};  // with a secret key
    std::function<std::vector<std::string>()> endpoints = {};
    std::function<void(const std::string&)> warn = {};
    // Calls `work`, and lets the exchange go on meanwhile.
    std::function<void(const std::function<void()>& work, TableExchange&)> compute = {};
  };
  // `own` and `transport` must outlive the node.
  ContactNode(const OwnLoss& own, Options options, Transport& transport);

  // Meets and computes for a moment. Returns false if the node has come to its end.
  // Errors  as RecordSum and better_record(); RunError if no step helps.
  bool advance();

  Table& table() { return table_; }
  const TableExchange& exchange() const { return exchange_; }
  const std::shared_ptr<const RecordSum>& sum() const { return sum_; }  // null before advance()
  bool has_converged() const { return level() >= Note::Level::knows; }
  // As if the node ended now. otherwise: its status, unless it has converged.
  ParticipantResult result(RunStatus otherwise) const;
  // Errors  RunError.
  void write_model(const std::string& path, RunStatus otherwise) const;

 private:
  void step();
  Note::Level level() const;
  std::vector<NodeId> others_below(Note::Level level) const;
  std::string what_is_missing() const;
  bool may_leave();

  const OwnLoss& own_;
  const Options options_;
  Transport& transport_;
  TableExchange::Options meeting_;
  Table table_;
  TableExchange exchange_;
  std::shared_ptr<const RecordSum> sum_;
  std::uint64_t summed_ = 0;  // the digest of its records
  bool is_accurate_ = false;  // our record, at its model
  std::uint64_t steps_ = 0, complete_steps_ = 0;
  const Instant began_at_;
  Instant stepped_at_, next_notice_, knows_since_, all_know_since_;
};

}  // namespace starling::contacts
