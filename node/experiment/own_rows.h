#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "node/data/schema.h"
#include "node/experiment/experiment.h"
#include "node/transport/curve.h"

namespace starling::experiment {

// Thrown for a statement that no Starling node sends.
struct UnreadableStatement {
  std::uint32_t node = 0;
};

// The rows of one host, which no other host sees (local.data).
//
// Before the first view, all hosts agree on columns, classes and scaling. Each host gives a
// statement to all others: first the heading of its file. Only if all headings fit, it adds classes
// and levels, and then sums over its rows. Every host
// derives the same scaling from the same statements. With keys, random masks hide the sums of a
// single host, and cancel in the total.
//
//   headings -> profiles: classes, levels, exponents -> sums -> mean and deviation -> facts -> f_i
//
// The facts are what every reader of the result should know about a site (study.h).
//
// Once a run has started, its agreement is fixed. A host that joins later uses it.
class OwnRows {
 public:
  // experiment  of this node, with the rows as in the file; objective() scales them
  // keys        of this node; nothing: the sums are not masked
  // instance    another text at each start of the node, so that no mask is used twice
  // warn  receives what this host learns about its columns when the run begins
  OwnRows(const Config& config, Experiment& experiment, NodeId self,
          const std::optional<KeyBook>& keys, const std::string& instance,
          std::function<void(const std::string&)> warn = {});

  const std::string& statement() const { return statement_; }
  std::uint64_t revision() const { return revision_; }  // grows when the statement changes
  // Takes the statements of all members by rank, and the agreement of the run; texts that this node
  // does not know yet are empty. Returns whether the members agree.
  //
  // Errors  ConfigError that names the column or class, and the hosts that differ;
  //         UnreadableStatement.
  bool update(std::span<const NodeId> members, std::span<const std::string> statements,
              const std::string& agreement);

  // Requires  update() has returned true.
  const std::string& agreement() const { return agreement_; }
  std::uint64_t agreement_id() const;                 // a hash, above every step
  std::uint64_t scaling() const { return scaling_; }  // a hash of everything that members share
  // f_i over the scaled rows; valid until update() changes the scaling.
  LocalObjective& local();
  Objective& objective() { return *local().objective; }
  // Which members have which classes; null: no classifier with an intercept.
  const ClassPresence* classes() const { return classes_.get(); }
  // The run has begun: the scaling never changes, and the rows as in the file are no longer needed.
  void begin();

 private:
  struct Statement;
  static Statement parse(const std::string& text, std::uint32_t node);
  void check_headings(std::span<const NodeId> members, std::span<const Statement> all,
                      bool joins) const;
  bool agree(std::span<const NodeId> members, std::vector<Statement>& all);
  void add_sums(std::span<const NodeId> members, std::span<const Statement> all,
                const data::Profile& schema, const std::string& profiles);
  bool share_facts(std::span<const NodeId> members, std::vector<Statement>& all);
  static Statistics statistics_in(const Statement& agreed);
  bool adopt(const std::string& agreement);

  const Config& config_;
  Experiment& experiment_;
  const NodeId self_;
  const std::optional<KeyBook> keys_;
  const std::function<void(const std::string&)> warn_;
  std::string profile_;  // the statement that follows the heading; empty: it has been given
  Dataset raw_;          // until the run begins
  bool begun_ = false;
  std::string statement_, agreement_;
  std::uint64_t round_ = 0;               // identifies the profiles behind the sums
  std::uint64_t examined_ = 0;            // the agreement behind the own facts
  std::vector<std::string> differences_;  // notes about this site against the others
  std::uint64_t scaling_ = 0, revision_ = 1;
  std::unique_ptr<LocalObjective> local_;
  std::unique_ptr<const ClassPresence> classes_;
};

}  // namespace starling::experiment
