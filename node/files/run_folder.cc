#include "node/files/run_folder.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>
#include <system_error>

#include <utility>
#include "node/cli/forks.h"
#include "node/files/figures.h"
#include "node/files/file.h"
#include "node/files/result_file.h"
#include "node/files/safetensors.h"
#include "topology/files/graph_file.h"
#include "topology/files/schedule_file.h"
#include "topology/text.h"

namespace starling::files {

namespace {

std::string joined(const std::string& folder, std::string_view name) {
  return (std::filesystem::path(folder) / name).string();
}

std::string with_newline(std::string_view json) {
  std::string text(json);
  if (!text.ends_with('\n')) text += '\n';
  return text;
}

// Distinguishes the configuration of a run folder from one that a user wrote.
constexpr std::string_view kConfigHeader = "# Written by Starling: the configuration of this run.";

constexpr std::uint64_t kMostLines = 1'000'000;  // of a schedule file

std::string directed_text(const DirectedMatrix& matrix) {
  std::vector<double> weights;
  for (const Arc& arc : matrix.graph.arc_list()) {
    const auto sources = matrix.graph.sources(arc.to);
    const auto k = std::lower_bound(sources.begin(), sources.end(), arc.from) - sources.begin();
    weights.push_back(matrix.row(arc.to)[static_cast<std::size_t>(k)]);
  }
  return write_edge_list(matrix.graph, &weights);
}

std::string topology_text(const Graph& graph, const Schedule* schedule) {
  if (!schedule) return write_edge_list(graph);
  const auto period = schedule->period();
  if (!period)
    return write_edge_list(graph, nullptr, "the links of all rounds of a random schedule");
  if (*period == 1) return directed_text(schedule->round(0));
  std::uint64_t lines = 0;
  for (std::uint64_t t = 0; t < *period && lines <= kMostLines; ++t)
    lines += 1 + schedule->round(t).graph.arcs();
  if (lines > kMostLines)
    return write_edge_list(graph, nullptr,
                           "the links of all " + std::to_string(*period) + " rounds of a schedule");
  return write_schedule(*schedule, *period);
}

// What write_file_atomically() leaves behind when its process is killed: NAME.NUMBER.tmp.
void remove_unfinished_files(const std::string& folder) {
  std::error_code ignored;  // such a file only wastes space
  for (const auto& entry : std::filesystem::directory_iterator(folder, ignored)) {
    const std::string process = entry.path().stem().extension().string();
    if (entry.path().extension() == ".tmp" && !process.empty() &&
        number_in<std::uint64_t>(process.substr(1)))
      std::filesystem::remove(entry.path(), ignored);
  }
}

}  // namespace

FolderLock::FolderLock(const std::string& folder)
    : folder_(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {
  if (folder_ < 0) return;
  if (flock(folder_, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) {
    keep_from_children(folder_);
    return;
  }
  close(folder_);
  throw ConfigError("--out: another process is using " + printable(folder) +
                    "; choose another folder");
}

FolderLock::~FolderLock() {
  if (folder_ >= 0) close_kept(folder_);
}

namespace {

bool has_mark(const std::filesystem::path& file, std::string_view mark) {
  constexpr std::size_t kMarkedBytes = 1 << 20;
  if (std::error_code absent; !std::filesystem::is_regular_file(file, absent)) return false;
  std::string start(kMarkedBytes, '\0');
  std::ifstream(file, std::ios::binary).read(start.data(), kMarkedBytes);
  return start.contains(mark);
}

// A node that was started by hand writes only its own folder.
bool is_node_folder(const std::filesystem::path& folder) {
  const std::string name = folder.filename().string();
  if (!name.starts_with("node-") || !number_in<std::uint32_t>(name.substr(name.find('-') + 1)))
    return false;
  const auto is_checkpoint = [](const auto& file) { return has_mark(file, R"("scalars":")"); };
  std::error_code absent;
  return has_mark(folder / "model.safetensors", R"("starling_model":")") ||
         (has_mark(folder / "config.toml", "\n[shared.membership]\n") &&
          std::filesystem::exists(folder / "metrics.jsonl", absent)) ||
         std::ranges::any_of(std::filesystem::directory_iterator(folder / "checkpoints", absent),
                             is_checkpoint);
}

// By what only Starling writes, and not by names. tools/launcher/run_folder.py has the same rule.
bool is_run_folder(const std::string& path) {
  return has_mark(joined(path, "config.toml"), kConfigHeader) ||
         std::ranges::any_of(std::filesystem::directory_iterator(path), is_node_folder);
}

bool is_empty(const std::string& path) {
  const std::filesystem::directory_iterator entries(path);
  return std::all_of(begin(entries), end(entries), [](const auto& entry) {
    return entry.path().filename().string().starts_with(".");
  });
}

}  // namespace

RunFolder::RunFolder(std::string path) : path_(std::move(path)) { create_private_folder(path_); }

RunFolder RunFolder::claim(const std::string& path) {
  RunFolder folder(path);
  if (!is_empty(path) && !is_run_folder(path))
    throw ConfigError("--out: " + printable(path) +
                      " has files and is no run folder; choose a new folder");
  folder.lock_ = std::make_shared<const FolderLock>(path);
  return folder;
}

void RunFolder::write_config(std::string_view toml) const {
  write_result(joined(path_, "config.toml"), std::string(kConfigHeader) + "\n" + std::string(toml));
}

void RunFolder::write_topology(const Graph& graph, const Schedule* schedule) const {
  write_result(joined(path_, "topology.edges"), topology_text(graph, schedule));
}

void RunFolder::write_summary(std::string_view json) const {
  write_result(joined(path_, "summary.json"), with_newline(json));
}

NodeFolder::NodeFolder(const std::string& run_path, std::uint32_t node, Metrics metrics,
                       std::unique_ptr<FolderLock> lock)
    : path_(joined(run_path, "node-" + std::to_string(node))),
      metrics_path_(joined(path_, "metrics.jsonl")) {
  create_private_folder(path_);
  lock_ = lock ? std::move(lock) : std::make_unique<FolderLock>(path_);
  for (const std::string& folder : {path_, file("checkpoints")}) remove_unfinished_files(folder);
  if (metrics == Metrics::replace) replace_metrics();
  if (metrics == Metrics::append) open_metrics();
}

void NodeFolder::replace_metrics() {
  set_aside(file("events"));
  set_aside(metrics_path_);
  open_metrics();
}

void NodeFolder::keep_results() {
  keeps_results_ = true;
  open_metrics();
}

void NodeFolder::continue_at(std::uint64_t step) {
  try_to([&] { set_aside(file("summary.json")); });
  if (!std::exchange(keeps_results_, false)) return;
  std::uint64_t bytes = 0;
  std::ifstream lines(metrics_path_);
  // A power failure may have left a part of a line.
  for (std::string line; std::getline(lines, line) && !lines.eof();) {
    const auto figures = nlohmann::json::parse(line, nullptr, false);
    if (!figures.contains("step") || !(figures["step"] < step)) break;
    bytes += line.size() + 1;
    last_kept_metrics_ = line;
  }
  try_to([&] {
    if (bytes == 0) return replace_metrics();
    set_aside(file("events"));
    if (ftruncate(metrics_, static_cast<off_t>(bytes)) != 0)
      throw_write_error(metrics_path_, errno);
    metrics_bytes_ = bytes;
  });
}

std::string NodeFolder::text_in_summary(const std::string& key) const {
  const auto summary = nlohmann::json::parse(std::ifstream(file("summary.json")), nullptr, false);
  return summary.contains(key) && summary[key].is_string() ? summary[key].get<std::string>() : "";
}

void NodeFolder::open_metrics() {
  if (metrics_ >= 0) close(metrics_);
  metrics_ = open(metrics_path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
  if (metrics_ < 0) throw_write_error(metrics_path_, errno);
  struct stat status {};
  metrics_bytes_ = fstat(metrics_, &status) == 0 ? static_cast<std::uint64_t>(status.st_size) : 0;
}

NodeFolder::~NodeFolder() { close(metrics_); }

void NodeFolder::try_to(const std::function<void()>& write) const try {
  write();
} catch (const RunError& error) {
  if (!on_failure) throw;
  on_failure(error.what());
}

void NodeFolder::append_metrics(std::string_view json) {
  const std::string line = with_newline(json);
  try_to([&] {
    try {
      write_all(metrics_, std::as_bytes(std::span(line)), metrics_path_);
    } catch (const RunError&) {  // a part of a line would spoil the next one
      std::ignore = ftruncate(metrics_, static_cast<off_t>(metrics_bytes_));
      throw;
    }
    metrics_bytes_ += line.size();
    if (metrics_bytes_ > kMostMetrics) thin_metrics();
  });
}

// Line by line, so that the memory of a node does not grow with the file.
void NodeFolder::thin_metrics() {
  const std::string thinned = temporary_name(metrics_path_);
  std::ifstream all(metrics_path_);
  std::ofstream half(thinned);
  for (std::string line; std::getline(all, line); std::getline(all, line)) half << line << '\n';
  half.close();
  if (!half || chmod(thinned.c_str(), 0640) != 0 ||
      std::rename(thinned.c_str(), metrics_path_.c_str()) != 0) {
    const int error = errno;
    unlink(thinned.c_str());
    throw_write_error(metrics_path_, error);
  }
  open_metrics();
}

void NodeFolder::append_events(std::string_view events) const {
  try_to([&] {
    const std::string path = file("events");
    int descriptor = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
    if (descriptor < 0) throw_write_error(path, errno);
    const std::unique_ptr<int, void (*)(int*)> closer(&descriptor, [](int* d) { close(*d); });
    if (lseek(descriptor, 0, SEEK_END) >= kMostEvents || std::exchange(lacks_events_, true)) return;
    write_all(descriptor, std::as_bytes(std::span(events)), path);
    lacks_events_ = false;
  });
}

void NodeFolder::write_samples(std::span<const std::uint64_t> rows) const {
  std::string text;
  std::array<char, 24> digits{};
  for (const std::uint64_t row : rows)
    text.append(digits.data(), std::to_chars(digits.begin(), digits.end(), row).ptr) += '\n';
  try_to([&] {
    if (has_written_samples_)
      return write_file_atomically(file("samples"), text);  // rows have moved
    write_result(file("samples"), text);
    has_written_samples_ = true;
  });
}

void NodeFolder::write_summary(std::string_view json) const {
  try_to([&] { write_result(file("summary.json"), with_newline(json)); });
}

// The folder may have been deleted during the run, and the result still needs a place.
std::string NodeFolder::file(std::string_view name) const {
  try {
    create_private_folder(path_);
  } catch (const RunError&) {
    return joined(path_, name);  // the write reports it
  }
  return joined(path_, name);
}

namespace {

TensorView table(const std::string& name, const std::vector<double>& values, std::uint64_t rows) {
  TensorView view = TensorView::of(name, values);
  view.shape = {rows, rows ? values.size() / rows : 0};
  return view;
}

}  // namespace

void write_contraction(const std::string& path,
                       const std::vector<ContractionRecorder::Record>& records) {
  // push_diging mixes vectors of different lengths. Shorter ones are filled with zeros: a
  // coordinate that is zero on every node adds nothing to a disagreement.
  std::size_t width = 0;
  for (const auto& record : records)
    if (record.finished) width = std::max<std::size_t>(width, record.coordinates);
  std::vector<double> streams, before, after;
  const auto append = [width](std::vector<double>& rows, const auto& values, std::size_t count) {
    rows.insert(rows.end(), values.data(), values.data() + count);
    rows.resize(rows.size() + width - count);
  };
  for (const auto& record : records) {
    if (!record.finished) continue;  // the run ended during this mix
    streams.push_back(record.stream);
    append(before, record.before, record.coordinates);
    append(after, record.after, record.coordinates);
  }
  const TensorView tensors[] = {TensorView::of("stream", streams),
                                table("before", before, streams.size()),
                                table("after", after, streams.size())};
  write_result(path, [&](const std::string& to) { write_safetensors(to, {}, tensors); });
}

std::vector<ContractionRecorder::Record> read_contraction(const std::string& path) {
  const Safetensors file = read_safetensors(path);
  const auto streams = file.tensor("stream").values();
  const auto before = file.tensor("before").values(), after = file.tensor("after").values();
  if (before.size() != after.size() ||
      (streams.empty() ? !before.empty() : before.size() % streams.size() != 0))
    throw RunError(path +
                   ": the shapes of the tensors stream, before and after do not fit together");
  std::vector<ContractionRecorder::Record> records(streams.size());
  const std::size_t width = streams.empty() ? 0 : before.size() / streams.size();
  if (width > ContractionRecorder::kCoordinates)
    throw RunError(path + ": more than " + std::to_string(ContractionRecorder::kCoordinates) +
                   " coordinates per mix");
  for (std::size_t r = 0; r < records.size(); ++r) {
    records[r].stream = static_cast<std::uint32_t>(streams[r]);
    records[r].coordinates = static_cast<std::uint32_t>(width);
    records[r].finished = true;
    std::copy_n(before.data() + r * width, width, records[r].before.begin());
    std::copy_n(after.data() + r * width, width, records[r].after.begin());
  }
  return records;
}

nlohmann::ordered_json mixing_json(const MixingReport& mixing) {
  using Json = nlohmann::ordered_json;
  Json json{{"steps", mixing.steps},
            {"step_size", mixing.step_size},
            {"contraction_measured",
             mixing.contraction_measured < 0 ? Json(nullptr) : Json(mixing.contraction_measured)},
            {"contraction_promised",
             mixing.contraction_promised < 0 ? Json(nullptr) : Json(mixing.contraction_promised)}};
  json["interval"] = Json::array({mixing.interval.lambda_n, mixing.interval.lambda_2()});
  json["mismatches"] = Json::array();
  for (const Mismatch& mismatch : mixing.mismatches)
    json["mismatches"].push_back({{"step", mismatch.step}, {"what", mismatch.what}});
  if (!mixing.route.empty())
    json["sums"] = {{"count", mixing.sums}, {"route", mixing.route}, {"masked", mixing.masked}};
  if (mixing.remedies > 0) json["remedies"] = mixing.remedies;
  if (mixing.aggregator != "none") {
    Json neighbors = Json::array();
    for (const NeighborTally& t : mixing.neighbors)
      neighbors.push_back({{"id", t.neighbor},
                           {"steps", t.steps},
                           {"refused", t.refused},
                           {"dropped", t.dropped},
                           {"clipped", t.clipped},
                           {"trimmed_coordinates", t.trimmed_coordinates}});
    json["aggregation"] = Json{{"rule", mixing.aggregator},
                               {"tolerated", mixing.max_byzantine_neighbors},
                               {"neighbors", std::move(neighbors)}};
  }
  if (!mixing.estimate) return json;
  const SpectrumEstimate& e = *mixing.estimate;
  json["spectrum"] =
      Json{{"method", "gossip"},         {"lambda_2", e.lambda_2},        {"lambda_n", e.lambda_n},
           {"residual_2", e.residual_2}, {"residual_n", e.residual_n},    {"diameter", e.diameter},
           {"iterations", e.iterations}, {"gossip_steps", e.gossip_steps}};
  return json;
}

void add_check(nlohmann::ordered_json& summary, const Progress& progress) {
  summary["confirmed"] = progress.is_confirmed;
  if (const Progress::Check& check = progress.check; check.sums > 0)
    summary["check"] = {{"sums", check.sums}, {"objective_before", check.value_before}};
  if (progress.path) summary["penalty"] = json_of(*progress.path);
  if (progress.test) summary["test"] = json_of(*progress.test);
}

}  // namespace starling::files
