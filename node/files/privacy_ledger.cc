#include "node/files/privacy_ledger.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "node/cli/error.h"
#include "node/files/file.h"

namespace starling::files {

PrivacyLedger::PrivacyLedger(const Settings& settings, std::uint64_t rows)
    : settings_(settings), rows_(rows) {}

void PrivacyLedger::open(std::string path) {
  constexpr std::uint64_t kMaxBytes = 1 << 26;
  const std::lock_guard lock(mutex_);
  path_ = std::move(path);
  if (!std::filesystem::exists(path_)) return;
  bool valid = false;
  try {
    const auto json = nlohmann::json::parse(read_text_file(path_, "--out", kMaxBytes));
    valid = json.at("starling_privacy") == 1;
    json.at("finished").get_to(finished_);
    json.at("complete").get_to(complete_);
    for (const auto& part : json.at("spent")) {
      const auto count = [&](const char* key) {
        valid = valid && part.at(key).is_number_unsigned();
        return valid ? part.at(key).get<std::uint64_t>() : 0;
      };
      spent_.push_back(
          {part.at("noise").get<double>(), count("batch"), count("rows"), count("gradients")});
      valid = valid && spent_.back().noise > 0 && spent_.back().batch > 0;
    }
  } catch (const nlohmann::json::exception&) {
    valid = false;
  }
  if (!valid)
    throw RunError(path_ +
                   " is damaged or of a newer Starling, so epsilon would be unknown; restore the "
                   "file, or use another --out to start fresh");
}

void PrivacyLedger::begin_at(std::uint64_t step) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(begun_, true)) return;
  if (std::exchange(finished_, false) && step == 0 && settings_.objective.start.empty()) {
    spent_.clear();
    complete_ = true;
  }
  PrivacySpending own{settings_.privacy.noise, settings_.algorithm.batch, rows_, 0};
  if (spent_.empty() && step > 0) {
    complete_ = false;
    own.gradients = step * static_cast<std::uint64_t>(settings_.algorithm.local_steps);
  }
  spent_.push_back(own);
  write(0);
}

void PrivacyLedger::count_gradient() {
  constexpr std::uint64_t kLeastAdvance = 16, kShare = 100;  // each write waits for the disk
  const std::lock_guard lock(mutex_);
  if (!begun_) throw std::logic_error("a private gradient before the first view");
  const std::uint64_t count = ++spent_.back().gradients;
  if (count > written_) write(std::max(kLeastAdvance, count / kShare));
}

double PrivacyLedger::close(std::uint64_t step) {
  const std::lock_guard lock(mutex_);
  finished_ = step >= settings_.stop.steps;
  write(0);
  return privacy_epsilon(spent_, settings_.privacy.delta);
}

bool PrivacyLedger::complete() const {
  const std::lock_guard lock(mutex_);
  return complete_;
}

void PrivacyLedger::write(std::uint64_t in_advance) {
  nlohmann::json json{{"starling_privacy", 1}, {"finished", finished_}, {"complete", complete_}};
  for (const PrivacySpending& part : spent_)
    json["spent"].push_back({{"noise", part.noise},
                             {"batch", part.batch},
                             {"rows", part.rows},
                             {"gradients", part.gradients}});
  const std::uint64_t count = spent_.back().gradients + in_advance;
  json["spent"].back()["gradients"] = count;
  write_file_atomically(path_, json.dump() + "\n");
  written_ = count;
}

}  // namespace starling::files
