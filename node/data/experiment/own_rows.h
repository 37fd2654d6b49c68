#pragma once

#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "node/addressing/curve.h"
#include "node/data/experiment/agreement.h"
#include "node/data/experiment/column_round.h"
#include "node/data/experiment/experiment.h"

namespace starling::experiment {

// The rows of one host, which no other host reads: local.data, or its parts of a common data set.
//
// Before the first view, all hosts agree on columns, classes and scaling. Each host gives a
// statement to all others: first the heading of its file. Only if all headings fit, it adds classes
// and levels. Then the hosts add up their columns in a round, and each derives the same scaling
// from the totals. With keys, random masks hide the sums of a single host, and cancel in the total.
//
//   headings -> profiles: classes, levels -> ColumnRound: mean and deviation -> facts -> f_i
//
// The facts are what every reader of the result should know about a site (study.h).
//
// The parts of a common data set count also while their node is absent (adoption.h).
//
// Once a run has started, its agreement is fixed. A host that joins later uses it.
class OwnRows final : public StatedRows {
 public:
  // experiment  of this node, with the rows as in the file; objective() scales them
  // keys        of this node; nothing: the sums are not masked
  // instance    another text at each start of the node, so that no mask is used twice
  // warn  receives what this host learns about its columns when the run begins
  OwnRows(const Config& config, Experiment& experiment, NodeId self,
          const std::optional<KeyBook>& keys, const std::string& instance,
          std::function<void(const std::string&)> warn = {});

  bool is_private() const override { return !config_.local.data.empty(); }
  const std::string& statement() const override { return statement_; }
  std::uint64_t revision() const override { return revision_; }
  std::uint64_t num_totals() const override { return num_totals_; }
  std::uint64_t rows_of(NodeId node) const override;
  bool update(std::span<const NodeId> members, std::span<const std::string> statements,
              const std::string& agreement) override;

  std::optional<Lacked> lacks(const std::string& agreement) override;
  ColumnRound* round() override { return round_ ? &*round_ : nullptr; }
  bool take(const NamedWords& words) override;
  std::vector<NamedWords> totals() const override;
  LocalObjective& local();  // Errors: as make_objective()
  Objective& objective() override { return *local().objective; }

  const std::string& agreement() const override { return agreement_; }
  std::uint64_t agreement_id() const override;
  std::uint64_t scaling() const override { return scaling_; }
  const ClassPresence* classes() const override { return classes_.get(); }
  void begin() override;

  std::string read_agreement(const Checkpoints& disk) override;
  bool fits(const Checkpoints& disk) const override;
  void store_agreement(Checkpoints& disk) const override;

 private:
  struct Statement {
    std::string text;
    Profile profile;
    std::string profile_text, public_key, mark;
    bool withholds = false;  // its classes, which look like identifiers
    std::optional<SiteFacts> facts;
  };
  using Statements = std::span<const Statement* const>;  // by rank
  const Statement& parsed(const std::string& text, NodeId node);
  const std::optional<Agreement>& announced(const std::string& agreement);
  void check_headings(std::span<const NodeId> members, Statements all, bool joins);
  bool stop_round();
  bool agree(std::span<const NodeId> members, Statements all);
  void begin_round(std::span<const NodeId> members, Statements all, const std::string& profiles);
  std::function<void(Words&)> masks(std::span<const NodeId> members, Statements all,
                                    const std::string& profiles) const;
  bool share_facts(std::span<const NodeId> members, Statements all);
  bool has_no_doubt(std::span<const NodeId> members, bool is_stated);
  bool adopt(const std::string& agreement);
  void use(Agreement agreed, ColumnTotals totals);
  std::uint64_t summed_columns(const Profile& schema) const;
  bool are_totals_of(const Agreement& agreed, const ColumnTotals& totals) const;
  Dataset conformed(const Profile& schema);
  std::vector<NodeId> adopted(std::span<const NodeId> members) const;
  const Profile& profile_of_absent(NodeId node);
  Dataset parts_of(std::span<const NodeId> nodes, const Profile& schema) const;

  const Config& config_;
  Experiment& experiment_;
  const NodeId self_;
  const std::optional<KeyBook> keys_;
  const std::function<void(const std::string&)> warn_;
  std::string profile_;  // the statement that follows the heading; empty: it has been given
  Dataset raw_;          // without rows once the run begins, or large ones are changed
  std::optional<std::pair<Profile, Dataset>> encoded_;  // instead of the rows of a large table
  const Profile profile_as_read_;
  const RowsMark mark_;
  std::exception_ptr private_classes_;  // null: the classes may leave this host
  bool begun_ = false;
  std::string statement_;
  std::map<NodeId, Statement> parsed_;
  std::map<NodeId, Profile> of_absent_;  // read here, because they have given no statement
  bool visits_absent_ = false;

  Agreement proposed_;                // by the latest round, without its digest
  std::optional<ColumnRound> round_;  // until it has its totals, or this node those of the run
  std::pair<std::string, std::optional<Agreement>> announced_;  // of the run, with its text
  ColumnTotals of_run_;                                         // from a neighbor, or from the disk
  std::optional<std::string> on_disk_;  // the text of the agreement there at the start

  Agreement agreed_;  // in use
  std::string agreement_;
  ColumnTotals totals_;
  std::uint64_t portrayed_ = 0;           // the round behind the own portrait
  std::uint64_t examined_ = 0;            // the agreement behind the own facts
  std::vector<std::string> differences_;  // notes about this site against the others
  std::uint64_t scaling_ = 0, revision_ = 1, num_totals_ = 0;
  std::unique_ptr<LocalObjective> local_;
  std::unique_ptr<const ClassPresence> classes_;
};

}  // namespace starling::experiment
