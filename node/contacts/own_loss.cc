#include "node/contacts/own_loss.h"

#include <xxhash.h>

#include <cstring>
#include <limits>
#include <nlohmann/json.hpp>
#include <numeric>

#include "consensus/descent/cholesky.h"
#include "consensus/descent/confirmation.h"
#include "node/data/loaders/loaders.h"
#include "node/data/schema.h"
#include "topology/text.h"

namespace starling::contacts {
namespace {

constexpr double kMostTableBytes = 1 << 30;

template <class Numbers>
void append(std::string& bytes, const Numbers& numbers) {
  bytes.append(reinterpret_cast<const char*>(std::data(numbers)),
               static_cast<std::size_t>(std::size(numbers)) * sizeof(double));
}

// Unlike subset(), it keeps the names and the form of the table.
Dataset only_rows(Dataset data, std::span<const std::uint64_t> rows) {
  Dataset part = data.subset(rows);
  data.row_begin = std::move(part.row_begin);
  data.column = std::move(part.column);
  data.value = std::move(part.value);
  data.label = std::move(part.label);
  for (const auto term : Dataset::kRowTerms) data.*term = std::move(part.*term);
  return data;
}

Column packed(const DenseMatrix& square) {
  Column lower(packed_size(square.cols()));
  for (Index i = 0; i < square.cols(); ++i)
    lower.segment(packed_size(i), i + 1) = square.col(i).head(i + 1);
  return lower;
}

// Other nodes minimize a record, and would follow a negative curvature without end. Leaving it out
// costs steps, but not the optimum, which depends only on the gradients.
void drop_negative_curvature(Column& hessian, Index d) {
  constexpr double kLeastPivot = 1e-12, kClearlyNegative = -1e-7;
  const Column sizes = packed_diagonal(hessian, d).unaryExpr([](double entry) {
    return entry == 0 ? 1 : std::sqrt(std::abs(entry));
  });
  Column scaled = hessian;
  scale_packed(scaled, sizes.cwiseInverse());
  if (PivotedCholesky(scaled, d, 0, kLeastPivot).least_remainder() > kClearlyNegative) return;
  const SymmetricEigen eigen = symmetric_eigen(
      DenseMatrix::NullaryExpr(d, d, [&](Index i, Index j) { return scaled[packed_at(i, j)]; }));
  const DenseMatrix root = eigen.vectors * eigen.values.cwiseMax(0).cwiseSqrt().asDiagonal();
  hessian = packed(root.lazyProduct(root.transpose()));
  scale_packed(hessian, sizes);
}

}  // namespace

OwnLoss::OwnLoss(Config config, NodeId self, const ProgramObjective& program)
    : config_(std::move(config)),
      self_(self),
      experiment_(make_experiment(config_, self, program)),
      members_(book_of(config_).listed()) {
  const ObjectiveSettings& settings = config_.shared.objective;
  Dataset& data = experiment_.data;
  Statistics statistics;
  if (data.rows() > 0) {
    prepare_rows();
    if (needs_statistics(settings)) statistics = statistics_of(data);
    sample_ = only_rows(data, std::array<std::uint64_t, 1>{0});
    scale_columns(config_, experiment_, statistics);
    for (const std::string& note : data.shared_notes) std::erase(data.notes, note);
  }
  Config without_penalty = config_;  // it depends on the columns of all nodes
  if (experiment_.objective->loss_curvature > 0) {
    auto keys = nlohmann::json::parse(settings.config);
    keys.erase("l2");
    without_penalty.shared.objective.config = keys.dump();
  }
  std::vector<std::uint64_t> rows(data.rows());
  std::iota(rows.begin(), rows.end(), std::uint64_t{0});
  local_ = make_objective(without_penalty, experiment_, self_, rows);
  data.forget_rows();
  shape_ = {static_cast<Index>(local_->objective->dimension()), std::ssize(statistics.mean),
            data.intercept ? std::ssize(data.mean) : 0, settings.is_function(),
            settings.kind != "vectors"};
  check_size();
  write_first_record(statistics);
}

// Leaves only the rows of this node, with the columns and classes that it knows.
void OwnLoss::prepare_rows() {
  Dataset& data = experiment_.data;
  if (!experiment_.has_own_files) {
    if (!experiment_.outline) data = only_rows(std::move(data), experiment_.rows[self_]);
    return experiment_.outline.reset();
  }
  require_public_classes(config_, data, self_);
  const TableOptions options = table_options(config_.shared.objective);
  conform(data,
          merge_profiles(std::array{self_}, std::array{profile_of(data)}, data.form, options));
  if (data.class_names.size() == 1)
    throw ConfigError("the rows of this node have only the class " +
                      double_quoted(data.class_names[0]) +
                      ", and it waits for no other node; list all in shared.objective.classes");
}

void OwnLoss::check_size() const {
  const std::string mode = "shared.synchrony.mode = \"contacts\": ";
  const std::string otherwise = "; use \"pairwise\" with shared.algorithm.kind = \"dgd_atc\"";
  if (shape_.has_hessian && !shape_.has_bounds && !local_->objective->has_hessian())
    throw ConfigError(mode + "this objective has no Hessian" + otherwise);
  const double bytes = static_cast<double>(shape_.bytes()) * static_cast<double>(members_.size());
  if (bytes > kMostTableBytes)
    throw ConfigError(mode + "the records of " + std::to_string(members_.size()) + " nodes with " +
                      std::to_string(shape_.parameters) + " parameters take " +
                      with_digits(bytes / kMostTableBytes, 3) + " GiB, and the limit is 1" +
                      otherwise);
}

void OwnLoss::write_first_record(const Statistics& statistics) {
  const Dataset& data = experiment_.data;
  const Index d = shape_.parameters;
  append(constant_part_, std::array{0.0, experiment_.samples[self_], data.mean_weight});
  append(constant_part_, statistics.mean);
  append(constant_part_, statistics.deviation);
  if (shape_.inputs > 0) append(constant_part_, data.mean), append(constant_part_, data.deviation);
  if (const auto& box = config_.shared.objective.box; shape_.has_bounds) {
    const auto free = [&](double end) { return std::vector(static_cast<std::size_t>(d), end); };
    append(constant_part_, box ? box->lower : free(-HUGE_VAL));
    append(constant_part_, box ? box->upper : free(HUGE_VAL));
  }
  Column& start = start_;
  start.resize(d);
  local_->objective->initial(start.data());
  // Far from its minimum, a large value would leave few digits for that at the model.
  if (!shape_.has_hessian) start -= at(start, false).gradient;
  if (is_quadratic() && data.intercept) start[d - 1] -= at(start, false).gradient[d - 1];
  const Iterate first = at(start, true);
  if (!std::isfinite(first.value))
    throw RunError(
        "the objective or a derivative is not finite at the start; use another start "
        "value, or smaller units");
  const std::string unnamed = record_of(first);
  const auto origin = static_cast<double>(XXH3_64bits(unnamed.data(), unnamed.size()));
  std::memcpy(constant_part_.data(), &origin, sizeof origin);
  first_record_ = record_of(first);
}

bool OwnLoss::is_quadratic() const {
  return !shape_.has_hessian || config_.shared.objective.kind == "least_squares";
}

std::map<std::string, std::string> OwnLoss::description() const {
  constexpr std::size_t kMostNamed = 400;  // a greeting must fit into one frame
  const Dataset& data = experiment_.data;
  std::map<std::string, std::string> all;
  const auto add = [&](const std::string& one, const std::vector<std::string>& names) {
    std::string joined;
    for (std::size_t j = 0; j < names.size(); ++j) {
      joined += names[j] + '\n';
      const std::string number = std::to_string(j + 1);
      if (j < kMostNamed)
        all[(one + " ").append(3 - number.size(), '0').append(number)] = double_quoted(names[j]);
    }
    all["the digest of each " + one] = std::to_string(XXH3_64bits(joined.data(), joined.size()));
  };
  add("class", data.class_names);
  add("column", data.column_names);
  all["the first index in the file"] = data.form.from_zero ? "0" : "1";
  all["the form of the file"] =
      data.form.variables.empty() && !sample_.dense() ? "sparse" : "dense";
  all["the label"] = double_quoted(data.label_name);
  all["the number of parameters"] = std::to_string(shape_.parameters);
  return all;
}

Iterate OwnLoss::at(const Column& point, bool with_hessian) const {
  Objective& objective = *local_->objective;
  const Index d = shape_.parameters, width = with_hessian && shape_.has_hessian ? d : 0;
  Iterate here;
  here.x = point;
  here.gradient.setZero(d);
  DenseMatrix square(width, width);
  objective.derivatives<double>({point.data(), nullptr, &here.value, here.gradient.data(),
                                 width > 0 && objective.has_hessian() ? square.data() : nullptr});
  const bool is_finite = std::isfinite(here.value) && here.gradient.allFinite();
  if (width > 0 && is_finite) {
    if (!objective.has_hessian()) differentiate(here, square);
    here.hessian = packed(square);
  }
  if (!is_finite || !here.hessian.allFinite())
    here.value = HUGE_VAL;
  else if (width > 0 && experiment_.objective->loss_curvature == 0)
    drop_negative_curvature(here.hessian, d);
  return here;
}

// The Hessian of a program's function, from differences of its gradient within its bounds. As a
// probe of descent/probes.h, each step finds the length at which it bends the function by a given
// share, and the values at its ends must agree with the slopes.
void OwnLoss::differentiate(const Iterate& here, DenseMatrix& square) const {
  constexpr double kRelativeStep = 1e-7, kLeastStep = 1e-9, kBand = 100, kMostChange = 1e3;
  constexpr double kRoundings = 1e3 * std::numeric_limits<double>::epsilon();
  constexpr int kMostTries = 6;
  const Nonsmooth bounds{.box = config_.shared.objective.box};
  const double aim = kRelativeStep * kRelativeStep * std::abs(here.value);
  double excess = 0, terms = std::abs(here.value);  // that may cancel inside the function
  for (Index k = 0; k < here.x.size(); ++k) {
    const auto index = static_cast<std::size_t>(k);
    const double x = here.x[k], unit = start_[k] == 0 ? 1 : std::min(std::abs(start_[k]), 1.0);
    double step = kRelativeStep * std::max(std::abs(x), unit), own_excess = 0;
    square.col(k).setZero();
    for (int tries = 0; tries < kMostTries; ++tries) {
      const double up = std::min(x + step, bounds.most(index)),
                   down = std::max(x - step, bounds.least(index));
      Column moved = here.x;
      moved[k] = up - x >= (x - down) / 2 ? up : down;
      const double s = moved[k] - x;
      if (s == 0) break;
      const Iterate there = at(moved, false);
      if (tries > 0 && !std::isfinite(there.value)) break;
      square.col(k) = (there.gradient - here.gradient) / s;
      const double bend = std::abs(square(k, k)) * s * s;
      const double by_slopes = s * (here.gradient[k] + there.gradient[k]) / 2;
      own_excess = std::abs(there.value - here.value - by_slopes) - kBand * bend -
                   kRoundings * std::abs(by_slopes);
      const double factor = std::clamp(std::sqrt(aim / bend), 1 / kMostChange, kMostChange);
      const double next = std::max(step * factor, kLeastStep * std::abs(x));
      if (aim == 0 || !(next > kBand * step || next < step / kBand)) break;
      step = next;
    }
    excess = std::max(excess, own_excess);
    terms += std::abs(x) * (std::abs(here.gradient[k]) + std::abs(square(k, k) * x));
  }
  if (excess > kRoundings * terms && std::isfinite(excess)) throw RunError(kWrongGradient);
  square = (square + square.transpose()).eval() / 2;
}

std::string OwnLoss::record_of(const Iterate& here) const {
  std::string bytes = constant_part_;
  append(bytes, std::array{here.value});
  for (const Column* part : {&here.x, &here.gradient, &here.hessian}) append(bytes, *part);
  return bytes;
}

Dataset OwnLoss::scaled_like(const Statistics& statistics) const {
  Dataset row = sample_;
  if (row.rows() > 0) scale_like(config_, experiment_, statistics, row);
  return row;
}

}  // namespace starling::contacts
