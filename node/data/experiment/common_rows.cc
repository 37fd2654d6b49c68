#include "node/data/experiment/common_rows.h"

#include <algorithm>
#include <numeric>

#include "node/data/experiment/node_rows.h"
#include "node/data/row_weights.h"

namespace starling::experiment {

namespace {

constexpr std::uint64_t kRoundOfFile = 1;  // the handshake has compared the files

// Each share has these counts of the whole file, so only one may add them.
void forget_counts_of_file(Dataset& share) {
  share.label_codes = {};
  share.missing_labels = share.missing_times = 0;
  for (Variable& variable : share.form.variables) variable.missing = 0;
}

}  // namespace

CommonRows::CommonRows(const Config& config, Experiment& experiment, NodeId self,
                       std::function<void(const std::string&)> warn)
    : config_(config), experiment_(experiment), self_(self), warn_(std::move(warn)) {
  if (!needs_statistics(config.shared.objective)) {
    totals_ = no_totals(kRoundOfFile);
    return;
  }
  ColumnRound::Rows rows{.own = experiment.data, .all = experiment.outline->rows()};
  if (self != 0) forget_counts_of_file(rows.own);
  if (has_portrait(config.shared, rows.own))
    rows.census = [this](const Dataset& share, Statistics statistics) {
      return shape_.emplace(portrait_of(share, std::move(statistics)).census).words();
    };
  rows.for_each_absent = [this](std::span<const NodeId> members, const auto& visit) {
    for (NodeId node = 0; node < experiment_.nodes(); ++node) {
      if (std::ranges::binary_search(members, node)) continue;
      Dataset share = read_share(config_, experiment_, experiment_.rows[node]);
      if (node != 0) forget_counts_of_file(share);
      visit(share);
    }
  };
  round_.emplace(kRoundOfFile, std::move(rows));
}

std::optional<PooledRows::Lacked> CommonRows::lacks(const std::string&) {
  if (!round()) return {};
  return Lacked{ColumnRound::name_of_totals(kRoundOfFile), round_->most_words()};
}

bool CommonRows::take(const NamedWords& words) {
  ColumnTotals totals(words);
  if (!round()) return true;
  if (totals.name != ColumnRound::name_of_totals(kRoundOfFile) ||
      !totals.has_columns(summed_columns(experiment_.data)))
    return false;
  totals_ = std::move(totals);
  round_.reset();
  return true;
}

std::vector<NamedWords> CommonRows::totals() const {
  return totals_ ? std::vector<NamedWords>{totals_} : std::vector<NamedWords>();
}

// A view may give this node other rows than its share (adoption.h).
Dataset CommonRows::rows_at(std::span<const std::uint64_t> wanted) const {
  std::vector<std::uint64_t> all(wanted.size());
  std::iota(all.begin(), all.end(), std::uint64_t{0});
  if (std::ranges::equal(wanted, experiment_.rows[self_])) return experiment_.data.subset(all);
  Dataset rows = read_share(config_, experiment_, wanted);
  scale_like(config_, experiment_, totals_.statistics(experiment_.outline->rows()), rows);
  return rows.subset(all);
}

LocalObjective& CommonRows::local() {
  if (local_) return *local_;
  if (round_) totals_ = round_->alone(self_);
  round_.reset();
  Dataset& data = experiment_.data;
  const std::uint64_t rows = experiment_.outline->rows();
  const Statistics statistics = totals_.statistics(rows);
  if (has_portrait(config_.shared, data)) {
    Census census = shape_ ? *shape_ : portrait_of(data).census;
    Portrait& all = experiment_.study.all.emplace(
        Portrait{rows, statistics, census.read(totals_.census()) ? census : Census()});
    count_as_one_site(data, all);
  }
  const auto known = std::ssize(data.notes);  // the log has them
  scale_columns(config_, experiment_, statistics);
  if (warn_) std::for_each(data.notes.begin() + known, data.notes.end(), warn_);
  experiment_.rows_at = [this](std::span<const std::uint64_t> wanted) { return rows_at(wanted); };
  if (!moves_rows(config_.shared)) experiment_.outline->forget_rows();
  local_ = make_objective(config_, experiment_, self_);
  if (warn_) std::ranges::for_each(local_->objective->test_rows().notes, warn_);
  return *local_;
}

}  // namespace starling::experiment
