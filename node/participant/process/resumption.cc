#include "node/participant/process/resumption.h"

#include <filesystem>

#include "node/config/kept_settings.h"
#include "node/config/open_job.h"
#include "node/config/released_settings.h"
#include "node/discovery/token.h"
#include "node/experiment/experiment.h"
#include "node/files/file.h"
#include "node/files/program_snapshot.h"
#include "node/transport/curve.h"

namespace starling::participant {

namespace {

// Of a program. It is stored as automatic, so that checkpoints without it fit, too.
const std::string kStartSetting = "program.start";

std::map<std::string, std::string> values_of_node(const Config& config, std::uint32_t id) {
  auto values = shared_values(config);
  values[kNodeSetting] = std::to_string(id);
  if (config.local.data.empty()) return values;
  values["local.data"] = data_digest(own_data_file(config, id), "local.data");
  if (const std::string& labels = config.local.labels; !labels.empty())
    values["local.labels"] =
        labels.starts_with("label=") ? labels : data_digest(with_id(labels, id), "local.labels");
  return values;
}

[[noreturn]] void refuse_checkpoint(const FoundCheckpoint& file, const std::string& why,
                                    const std::string& key = {}) {
  throw ConfigError(
      "cannot resume from " + file.path + ": " + why +
      (key == "shared.topology.nodes" || key == kRemovedSetting
           ? "; an address book can only gain nodes or mark them as removed"
           : "") +
      "; to start fresh, use another --out, or remove the folder checkpoints of every node");
}

// If the digest of format 1 does not fit, a configuration in the run folder may tell why.
StoredSettings settings_of_file(const FoundCheckpoint& file, const Config& config,
                                const Resumption& resumption, std::uint32_t id) {
  if (file.record) return file.record->settings;
  if (auto settings = settings_behind(file.digest, config, resumption.values, file.states))
    return *settings;
  for (const char* saved : {"/../config.toml", "/../../config.toml"}) {
    ConfigSources sources;
    sources.file = resumption.folder + saved;
    sources.program = config.sources.program;
    sources.quiet = true;
    try {
      const Config then = load_config(sources);
      if (auto settings = settings_behind(file.digest, then, values_of_node(then, id), file.states))
        return *settings;
    } catch (const std::runtime_error&) {
      continue;  // the file or its data are gone
    }
  }
  std::string keys;
  for (const auto& [key, value] : settings_to_store(config, resumption.values))
    if (!value.automatic && !may_change(key)) keys += key + ", ";
  refuse_checkpoint(
      file,
      "an earlier release stored only a digest of its settings, and one of these has changed: " +
          keys + "or a key that is no longer set");
}

Book book_of_checkpoint(const StoredSettings& stored) {
  std::map<std::string, std::string> values;
  for (const auto& [key, value] : stored) values[key] = value.text;
  return book_in(values);
}

// A checkpoint of an earlier address book gives only its model. So only what the user has set, and
// what gives x its meaning, must be the same.
void move_to_book(StoredSettings& stored, const StoredSettings& now) {
  const auto follows_book = [](const std::string& key) {
    return key.starts_with("shared.topology.") || key == kRemovedSetting;
  };
  std::erase_if(stored, [&](const auto& entry) { return follows_book(entry.first); });
  for (const auto& [key, value] : now) {
    const auto then = stored.find(key);
    const bool is_choice = value.automatic && then != stored.end() && then->second.automatic &&
                           !key.starts_with("shared.objective.") && key != "shared.precision";
    if (follows_book(key) || is_choice) stored[key] = value;
  }
}

// One kept value may change what "auto" gives for another key, so this repeats until all agree.
void keep_values(Config& config, const StoredSettings& stored, const FoundCheckpoint& file,
                 Resumption& resumption) {
  for (;;) {
    const StoredSettings now = settings_to_store(config, resumption.values);
    const SettingsFit fit = fit_settings(stored, now);
    if (!fit.conflict.empty()) refuse_checkpoint(file, fit.conflict, fit.conflicting_key);
    ConfigSources sources = config.sources;
    for (const auto& [key, text] : fit.kept) {
      if (!sources.kept.emplace(key, text).second)
        refuse_checkpoint(file, "this program cannot keep the value of " + key);
      resumption.warnings.push_back("keeping " + key + " = " + printable(text) +
                                    " from the checkpoint; a new run would use " +
                                    now.at(key).text);
    }
    if (fit.kept.empty()) return;
    const std::string checksum = config.shared.checksum;  // check_meeting() has completed it
    try {
      config = load_config(sources);
    } catch (const ConfigError& error) {
      refuse_checkpoint(file, error.what());
    }
    config.shared.checksum = checksum;
  }
}

void name_checkpoints_before_growth(Resumption& resumption, std::uint32_t most_nodes) {
  for (std::uint32_t nodes = most_nodes; nodes > 0; --nodes) {
    const std::string folder = resumption.folder + "-of-" + std::to_string(nodes) + "-nodes";
    if (std::filesystem::exists(folder))
      return resumption.warnings.push_back(
          folder + " is not used, so a restart of all nodes begins at step 0; to resume from it, " +
          "rename it to checkpoints");
  }
}

}  // namespace

Resumption pin_stored_choices(Config& config, const std::string& run_folder, std::uint32_t id,
                              const std::string& start, bool has_grown) {
  Resumption resumption;
  resumption.start = start;
  if (config.shared.membership.checkpoint_every == 0) return resumption;
  resumption.folder = run_folder + "/node-" + std::to_string(id) + "/checkpoints";
  resumption.found = find_checkpoints(resumption.folder);
  resumption.values = values_of_node(config, id);
  if (resumption.found.empty() && !has_grown)
    name_checkpoints_before_growth(resumption, config.shared.topology.nodes);
  const Config given = config;
  for (FoundCheckpoint& file : resumption.found) {
    if (!file.damage.empty()) {
      resumption.warnings.push_back("checkpoint " + file.path + " refused: " + file.damage);
      continue;
    }
    StoredSettings stored = settings_of_file(file, given, resumption, id);
    // In an open job, this is only the number of a folder.
    if (is_open(config)) stored[kNodeSetting] = {std::to_string(id)};
    if (const Book then = book_of_checkpoint(stored); book_of(config).follows(then)) {
      move_to_book(stored, settings_to_store(config, resumption.values));
      file.held.view = kModelOnly;
      file.earlier_book = then.listed();
    } else if (then.ids == given.shared.topology.nodes && then != book_of(config)) {
      refuse_checkpoint(file, std::string(kRemovedSetting) + " had further nodes", kRemovedSetting);
    }
    if (const auto then = stored.find(kStartSetting);
        then != stored.end() && then->second.text != start)
      refuse_checkpoint(file, "this checkpoint belongs to a job that began with other values of x");
    if (!resumption.resumes) keep_values(config, stored, file, resumption);
    resumption.resumes = true;
    // The nodes may agree on any of the files.
    const SettingsFit fit = fit_settings(stored, settings_to_store(config, resumption.values));
    if (!fit.conflict.empty()) refuse_checkpoint(file, fit.conflict, fit.conflicting_key);
    for (const auto& [key, text] : fit.kept)
      if (!may_change(key)) refuse_checkpoint(file, "a newer checkpoint has another " + key);
    if (file.held.step > config.shared.stop.steps)
      refuse_checkpoint(
          file, "it is beyond shared.stop.steps = " + std::to_string(config.shared.stop.steps));
  }
  return resumption;
}

std::uint64_t token_fingerprint(const Config& config) {
  return secure_word("the job of " + keys_of_token(config.local.token_file).public_key);
}

Claim claim_of_folder(Config config, const std::string& run_folder, std::uint32_t id) try {
  const Resumption found = pin_stored_choices(config, run_folder, id);
  if (!found.resumes) return {};
  const auto disk = open_checkpoints(found, config);
  const Snapshot newest = disk->read(disk->held().back());
  const std::uint64_t progress = progress_in(newest, 1);
  const Descent descent = descent_in(newest, token_fingerprint(config));
  return {.has_model = true,
          .progress = progress - std::min(progress, descent.inherited),
          .tie_breakers = {progress}};
} catch (const std::runtime_error&) {
  return {};  // if the process takes this folder after all, it gets the error again
}

std::shared_ptr<Checkpoints> open_checkpoints(const Resumption& resumption, const Config& config) {
  if (resumption.folder.empty()) return nullptr;
  StoredSettings settings = settings_to_store(config, resumption.values);
  if (!resumption.start.empty()) settings[kStartSetting] = {resumption.start, true};
  return std::make_shared<CheckpointFolder>(resumption.folder, resumption.found, settings,
                                            config.shared.precision);
}

}  // namespace starling::participant
