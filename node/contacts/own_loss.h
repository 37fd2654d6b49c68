#pragma once

#include <map>

#include "consensus/descent/problem.h"
#include "node/contacts/record.h"
#include "node/experiment/experiment.h"

namespace starling::contacts {

// The loss of one node, as far as it can be made without any other node.
//
// Errors  ConfigError for data and objectives that this mode cannot serve; as make_experiment().
class OwnLoss {
 public:
  OwnLoss(Config config, NodeId self, const ProgramObjective& program = {});

  const Config& config() const { return config_; }
  NodeId self() const { return self_; }
  const Experiment& experiment() const { return experiment_; }  // without the values of the rows
  const LocalObjective& local() const { return *local_; }
  const std::vector<NodeId>& members() const { return members_; }
  const RecordShape& shape() const { return shape_; }
  // Whether the loss is quadratic, so that one record is exact everywhere.
  bool is_quadratic() const;
  // What must be equal on all nodes beside the configuration, by name.
  std::map<std::string, std::string> description() const;

  // In the variables of this node. The value is infinite where something is not finite.
  Iterate at(const Column& point, bool with_hessian) const;
  std::string record_of(const Iterate& here) const;
  const std::string& first_record() const { return first_record_; }

  // One row, scaled as all would be with these statistics.
  Dataset scaled_like(const Statistics& statistics) const;

 private:
  void prepare_rows();
  void check_size() const;
  void write_first_record(const Statistics& statistics);
  void differentiate(const Iterate& here, DenseMatrix& square) const;

  const Config config_;
  const NodeId self_;
  Experiment experiment_;
  std::vector<NodeId> members_;
  Dataset sample_;
  std::unique_ptr<LocalObjective> local_;
  RecordShape shape_;
  Column start_;
  std::string constant_part_, first_record_;
};

}  // namespace starling::contacts
