#include "node/participant/process.h"

#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include <cstdio>
#include <filesystem>
#include <random>

#include "node/config/open_job.h"
#include "node/participant/node_log.h"
#include "node/participant/node_report.h"

namespace starling::participant {

namespace {

// The ids of an open job change, so its processes on one machine number their folders by
// themselves: each takes the first one that is not in use. A process that starts again thus finds
// its checkpoints.
std::uint32_t take_folder(const Config& config, const LiveNodeOptions& options,
                          std::optional<NodeFolder>& folder) {
  const std::uint32_t last = is_open(config) ? kSlots : options.id;
  for (std::uint32_t number = options.id;; ++number) {
    try {
      folder.emplace(options.out, number, NodeFolder::Metrics::later);
      return number;
    } catch (const ConfigError&) {  // another process has it
      if (number == last) throw;
    }
  }
}

}  // namespace

Process::Process(Config given, LiveNodeOptions how)
    : config(std::move(given)),
      options(std::move(how)),
      folder_id(take_folder(config, options, folder)) {
  control.emplace(config, options.id, folder->path(), options.signal);
}

Process::~Process() {
  control.reset();
  std::error_code is_not_empty;
  if (!log) std::filesystem::remove(folder->path(), is_not_empty);
}

void Process::begin_log(const std::string& name, bool owns_stderr, std::ostream* warnings) {
  if (log) return;
  folder->replace_metrics();
  const bool on_terminal = owns_stderr && !options.progress_lines && NodeReport::on_terminal();
  log = make_log(*folder, name, on_terminal, owns_stderr);
  if (warnings) {
    auto& sink =
        log->sinks().emplace_back(std::make_shared<spdlog::sinks::ostream_sink_mt>(*warnings));
    sink->set_level(spdlog::level::warn);
    sink->set_pattern("%v");
  }
  control->use_log(*log);
}

std::string random_instance() {
  std::random_device device;
  char text[33];
  std::snprintf(text, sizeof text, "%08x%08x%08x%08x", device(), device(), device(), device());
  return text;
}

}  // namespace starling::participant
