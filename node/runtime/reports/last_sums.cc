// The summary needs f at the mean model and at each node's model, over all rows. The nodes of
// `starling run` share the run folder, so each can read the models of the others there. A node's
// summary.json shows that its model is final. Exact sums leave equal models, so nobody waits then.
#include "node/runtime/reports/last_sums.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <filesystem>
#include <limits>
#include <nlohmann/json.hpp>
#include <thread>

#include "consensus/execution/mixing_way.h"
#include "node/config/device_name.h"
#include "node/data/experiment/adoption.h"
#include "node/data/experiment/constants.h"
#include "node/data/experiment/objective_library.h"
#include "node/data/experiment/share_sums.h"
#include "node/data/experiment/test_data.h"
#include "node/data/experiment/trained_model.h"
#include "node/files/safetensors.h"
#include "node/runtime/reports/console.h"

namespace starling::runtime {

namespace {

constexpr std::chrono::seconds kWaitForModels{5};  // a member may have died after its last step
constexpr std::chrono::milliseconds kLookForModels{2};
constexpr NodeId kMostEvaluatedModels = 256;  // the summary compares only some of more

std::filesystem::path folder_of_member(const Process& process, NodeId node) {
  return std::filesystem::path(process.options.out) / ("node-" + std::to_string(node));
}

// Adds the digest of its x in the file.
//
// is_changed  receives whether the result differs from that x
std::vector<double> final_model(const Process& process, const Experiment& experiment, NodeId node,
                                const Objective& objective, ShareSums& sums,
                                bool* is_changed = nullptr) {
  const std::string path = folder_of_member(process, node) / "model.safetensors";
  auto x = read_values(path, "x");
  if (x.size() != objective.dimension())
    throw RunError("the model of node " + std::to_string(node) + " has another size");
  sums.digests.push_back(short_digest(std::as_bytes(std::span(x))));
  const bool was_rounded = undo_rounding(path, process.config, experiment.data, x);
  if (is_changed) *is_changed = was_rounded;
  return x;
}

void await_ends(const Process& process, std::span<const NodeId> members) {
  const auto deadline = std::chrono::steady_clock::now() + kWaitForModels;
  for (const NodeId node : members)
    while (!std::filesystem::exists(folder_of_member(process, node) / "summary.json")) {
      if (std::chrono::steady_clock::now() > deadline)
        throw RunError("node " + std::to_string(node) + " has not ended");
      std::this_thread::sleep_for(kLookForModels);
    }
}

// The same f_i in float64, over the same rows.
Objective in_float64(const Config& config, const Experiment& experiment, NodeId self,
                     const Objective& narrow) {
  const LocalSettings& local = config.local;
  const std::string keys = nlohmann::json{
      {"device",
       local.device == kDevicesInTurn ? device_for_turn(turn_on_host(config, self)) : local.device},
      {"tensor_cores", local.tensor_cores},
      {"threads", local.threads},
      {"solver", local.solver}}.dump();
  ProgramRequest request{};
  request.abi = STARLING_OBJECTIVE_ABI;
  request.node = self;
  request.nodes = experiment.nodes();
  request.precision = STARLING_FLOAT64;
  request.config = narrow.config().c_str();
  request.data = &narrow.data();
  request.local = keys.c_str();
  return {*experiment.table, request, false};
}

std::vector<double> start_of(Objective& objective) {
  std::vector<double> x(objective.dimension());
  if (objective.precision() == STARLING_FLOAT64) {
    objective.initial(x.data());
    return x;
  }
  std::vector<float> narrow(x.size());
  objective.initial(narrow.data());
  std::ranges::copy(narrow, x.begin());
  return x;
}

// Adds the digests of the members' models, and f_i at each. Returns their mean.
std::vector<double> compare_models(const Process& process, const Experiment& experiment,
                                   std::span<const NodeId> members, Objective& objective,
                                   ShareSums& sums) {
  await_ends(process, members);
  std::vector<double> mean(objective.dimension(), 0.0);
  for (std::size_t rank = 0; rank < members.size(); ++rank) {
    const std::vector<double> x = final_model(process, experiment, members[rank], objective, sums);
    sums.at_models.push_back(objective.gradient<double>(x.data(), nullptr));
    for (std::size_t k = 0; k < x.size(); ++k) mean[k] += sums.masses[rank] * x[k];
  }
  return mean;
}

// own   f_i of the run
// sums  with the masses if the models differ
void write_evaluation(const Process& process, const Experiment& experiment, NodeId self,
                      std::span<const NodeId> members, Objective& own, ShareSums sums,
                      bool has_converged) {
  const Config& config = process.config;
  std::optional<Objective> wide;
  if (own.precision() != STARLING_FLOAT64) wide.emplace(in_float64(config, experiment, self, own));
  Objective& objective = wide ? *wide : own;
  const bool are_equal = sums.masses.empty(), is_first = self == members.front();
  bool is_changed = false;
  const std::vector<double> mean =
      are_equal ? final_model(process, experiment, self, objective, sums, &is_changed)
                : compare_models(process, experiment, members, objective, sums);
  std::vector<double> gradient(mean.size()), start;
  sums.at_mean = objective.gradient<double>(mean.data(), gradient.data());
  if (are_equal) {
    sums.digests.resize(members.size(), auto(sums.digests[0]));
    sums.at_models.assign(members.size(), sums.at_mean);
  }
  sums.at_start = std::numeric_limits<double>::quiet_NaN();
  if (!are_equal || !has_converged) {
    start = start_of(own);
    sums.at_start = objective.gradient<double>(start.data(), nullptr);
  }
  sums.train = predict_own_rows(*experiment.objective, objective, mean);
  if (is_first || has_test_file_per_node(config))
    sums.test = predict_test_rows(config, experiment, self, objective, mean);
  const starling_data& data = own.data();
  sums.rows = static_cast<double>(data.rows);
  sums.columns = static_cast<double>(data.columns);
  sums.constants = constants_of(own);
  ShareVectors vectors{gradient, {}, {}};
  if (is_first && config.shared.objective.nonsmooth())
    vectors = {gradient, start, {data.penalty, data.penalty ? data.columns : 0}};
  const std::string own_file = process.folder->file("model.safetensors");
  std::vector<double> x = are_equal ? std::vector<double>() : read_values(own_file, "x");
  if (is_changed) vectors.x = mean;
  if (!are_equal && undo_rounding(own_file, config, experiment.data, x)) vectors.x = x;
  write_share_sums(process.folder->file(kShareSumsFile), std::move(sums), vectors);
}

}  // namespace

void LastSums::begin_view(const ViewStart& start) {
  view_.id = start.view.id;
  view_.members = start.view.members;
  view_.paces = start.view.paces;
  masses_ = start.parameters.matrix.stationary;
  seen_.insert(view_.members.begin(), view_.members.end());
}

void LastSums::write(const Process& process, const Experiment& experiment,
                     const ParticipantOptions& participation, LocalObjective* own,
                     const ParticipantResult& result) const try {
  const Config& config = process.config;
  if (!process.options.leaves_sums || seen_.empty() || result.status == RunStatus::left ||
      view_.size() > kMostEvaluatedModels || config.shared.attack.kind != "none")
    return;
  print_message(Stream::out, "{\"evaluates\": true}\n");  // so the launcher expects no more steps
  ShareSums sums;
  sums.view = short_digest(std::as_bytes(std::span(&view_.id, 1)));
  if (!uses_sums(config.shared) && view_.size() > 1) sums.masses = masses_;
  for (NodeId i = 0; i < experiment.nodes(); ++i)
    sums.samples.push_back(!experiment.has_own_files || seen_.contains(i) || participation.adoption
                               ? experiment.samples[i]
                               : 0);
  Objective* const with_others = participation.adoption
                                     ? participation.adoption->objective(view_.members, view_.paces)
                                     : nullptr;
  Objective& objective = with_others ? *with_others
                         : own       ? *own->objective
                                     : participation.pooled_rows()->objective();
  write_evaluation(process, experiment, participation.self, view_.members, objective,
                   std::move(sums), result.status == RunStatus::converged);
} catch (const std::exception& error) {
  process.log->info("no sums for the summary: {}", error.what());
}

}  // namespace starling::runtime
