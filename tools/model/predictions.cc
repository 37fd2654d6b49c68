#include "tools/model/predictions.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string>

#include "consensus/kernels/team.h"
#include "node/cli/error.h"

namespace starling::tools {

namespace {

constexpr std::size_t kPredictionsPerBlock = 1 << 18;

[[noreturn]] void refuse_temporary_file() {
  throw RunError(std::string("cannot keep the predictions in a temporary file: ") +
                 std::strerror(errno) + "; set TMPDIR to a folder with 8 bytes of room for each");
}

}  // namespace

Predictions::Predictions(const Model& model)
    : width_(Predictor::width_of(model)),
      block_rows_(std::max<std::size_t>(kPredictionsPerBlock / width_, 1)) {
  while (predictors_.size() < Team::size()) predictors_.emplace_back(model);
}

void Predictions::add(const Dataset& rows) {
  for (std::uint64_t first = 0; first < rows.rows(); first += block_rows_) {
    if (values_.size() >= kPredictionsPerBlock) move_to_file();
    const std::uint64_t count = std::min<std::uint64_t>(block_rows_, rows.rows() - first);
    values_.resize(values_.size() + count * width_);
    double* const added = values_.data() + values_.size() - count * width_;
    const std::size_t parts = std::min<std::uint64_t>(predictors_.size(), count);
    in_parts(parts, [&](std::size_t part) {
      for (std::uint64_t k = count * part / parts; k < count * (part + 1) / parts; ++k)
        std::ranges::copy(predictors_[part].predict(rows, first + k), added + k * width_);
    });
  }
}

void Predictions::move_to_file() {
  if (!file_) {
    const char* const folder = std::getenv("TMPDIR");
    std::string name = std::string(folder && *folder ? folder : "/tmp") + "/starling-XXXXXX";
    const int descriptor = mkstemp(name.data());
    if (descriptor < 0) refuse_temporary_file();
    unlink(name.c_str());
    file_.reset(fdopen(descriptor, "w+"));
  }
  if (!file_ ||
      std::fwrite(values_.data(), sizeof(double), values_.size(), file_.get()) != values_.size() ||
      std::fflush(file_.get()) != 0)
    refuse_temporary_file();
  values_.clear();
}

std::span<const double> Predictions::next_block() {
  const bool is_first = !std::exchange(is_read_, true);
  if (!file_) return is_first ? values_ : std::span<const double>();
  if (is_first) {
    move_to_file();
    if (std::fseek(file_.get(), 0, SEEK_SET) != 0) refuse_temporary_file();
  }
  values_.resize(block_rows_ * width_);
  values_.resize(std::fread(values_.data(), sizeof(double), values_.size(), file_.get()));
  if (std::ferror(file_.get())) refuse_temporary_file();
  return values_;
}

std::span<const double> Predictions::next_row() {
  if (left_.empty()) left_ = next_block();
  if (left_.empty()) throw std::logic_error("each label has a prediction");
  return std::exchange(left_, left_.subspan(width_)).first(width_);
}

}  // namespace starling::tools
