#include "node/participant/embedded_node.h"

#include <xxhash.h>

#include <cmath>
#include <csignal>
#include <cstring>
#include <limits>
#include <nlohmann/json.hpp>

#include "node/discovery/meeting_folder.h"
#include "node/participant/node_report.h"

namespace starling::participant {

namespace {

using std::chrono::milliseconds;

// The first value that is not finite, or nothing. The first loop has no branch, so it is fast.
template <class Real>
std::optional<std::uint64_t> find_infinite(const void* vector, std::uint64_t size) {
  const Real* const x = static_cast<const Real*>(vector);
  unsigned found = 0;
  for (std::uint64_t k = 0; k < size; ++k)
    found |= !(std::abs(x[k]) <= std::numeric_limits<Real>::max());
  for (std::uint64_t k = 0; found && k < size; ++k)
    if (!std::isfinite(x[k])) return k;
  return std::nullopt;
}

// x -= steps * share * shift
template <class Real>
void subtract_shift(const starling_local_steps& steps, std::uint64_t size, void* vector) {
  if (!steps.shift) return;
  Real* const x = static_cast<Real*>(vector);
  const Real* const shift = static_cast<const Real*>(steps.shift);
  const Real share = static_cast<Real>(static_cast<double>(steps.steps) * steps.share);
  for (std::uint64_t k = 0; k < size; ++k) x[k] -= share * shift[k];
}

EmbeddedNode* node_of(starling_objective* objective) {
  return reinterpret_cast<EmbeddedNode*>(objective);
}

}  // namespace

// Every instance of the objective is the node itself.
struct EmbeddedNode::Functions {
  static int local_steps(starling_objective* o, const starling_local_steps* steps, void* x,
                         double* value) {
    if (!steps) return 0;
    *value = 0;  // only the program knows it
    return node_of(o)->take_steps(*steps, x);
  }
  static int gradient(starling_objective* o, const void* x, void* gradient, double* value) {
    return node_of(o)->take_gradient(x, gradient, value);
  }
  static int constants(starling_objective* o, double* smoothness, double* strong_convexity) {
    const Options& options = node_of(o)->options_;
    // A program that makes its own steps needs no step size. Any constant will do.
    *smoothness = options.smoothness > 0 ? options.smoothness : 1;
    *strong_convexity = options.convexity;
    return 0;
  }
  static starling_objective_vtable table(bool has_function) {
    starling_objective_vtable table{};
    table.abi = STARLING_OBJECTIVE_ABI;
    table.struct_size = sizeof table;
    table.name = "program";
    table.create = [](const starling_objective_request* request, char*, std::size_t) {
      return static_cast<starling_objective*>(static_cast<const ProgramRequest*>(request)->program);
    };
    table.destroy = [](starling_objective*) {};
    table.dimension = [](const starling_objective* o) {
      return node_of(const_cast<starling_objective*>(o))->options_.dimension;
    };
    table.gradient = gradient;
    table.constants = constants;
    table.error = [](const starling_objective*) { return "the program has closed its node"; };
    table.initial = [](starling_objective* o, void* x) {
      std::memcpy(x, node_of(o)->start_.data(), node_of(o)->bytes());
      return 0;
    };
    if (!has_function) table.local_steps = local_steps;
    return table;
  }
};

EmbeddedNode::EmbeddedNode(Options options, const void* x) : options_(std::move(options)) {
  const auto* const first = static_cast<const std::byte*>(x);
  start_.assign(first, first + bytes());
  // Signals belong to the threads of the program, except for faults of this thread.
  sigset_t others, before;
  sigfillset(&others);
  for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP}) sigdelset(&others, fault);
  pthread_sigmask(SIG_SETMASK, &others, &before);
  thread_ = std::thread([this] { run(); });
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

EmbeddedNode::~EmbeddedNode() {
  signal_ = SIGKILL;
  slot_.close();
  thread_.join();
}

// --- on the thread of the program

EmbeddedNode::Status EmbeddedNode::refuse(const std::string& why) {
  error_ = why;
  return Status::refused;
}

EmbeddedNode::Status EmbeddedNode::end_status() {
  error_ = closing_ ? "the program has closed this node" : end_reason_;
  return closing_ ? Status::ended : end_status_;
}

EmbeddedNode::Status EmbeddedNode::wait(void* x, milliseconds limit) {
  if (closing_) return end_status();
  if (!pending_ && !slot_.ended()) return refuse("there is no mix in flight: start one first");
  if (!slot_.wait(limit)) return Status::busy;
  const bool ended = slot_.ended(), had_result = !std::exchange(pending_, false);
  if (had_result || !slot_.shown()) return end_status();
  std::memcpy(x, slot_.shown(), bytes());
  return ended && has_function() ? end_status() : Status::ok;
}

EmbeddedNode::Status EmbeddedNode::start(const void* x) {
  if (has_function()) return refuse("this node has a function: answer with its gradient");
  if (pending_) return refuse("a mix is in flight: wait for its result first");
  if (closing_ || slot_.ended()) return end_status();
  const auto infinite = options_.precision == STARLING_FLOAT32
                            ? find_infinite<float>(x, options_.dimension)
                            : find_infinite<double>(x, options_.dimension);
  if (infinite)
    return refuse("x[" + std::to_string(*infinite) +
                  "] is not finite; a mix would spread it to all nodes");
  slot_.answer({x, 0});
  pending_ = true;
  return Status::ok;
}

EmbeddedNode::Status EmbeddedNode::answer(double value, const void* gradient) {
  if (!has_function()) return refuse("this node has no function: start a mix instead");
  if (pending_) return refuse("the node asks for no gradient now: wait first");
  if (closing_ || slot_.ended()) return end_status();
  slot_.answer({gradient, value});
  pending_ = true;
  return Status::ok;
}

// Without its function, the node can make no further step.
EmbeddedNode::Status EmbeddedNode::close(bool leave, milliseconds limit) {
  if (!std::exchange(closing_, true)) {
    signal_ = has_function() ? SIGKILL : leave ? SIGTERM : SIGINT;
    slot_.close();
  }
  return slot_.wait_for_finish(limit) ? Status::ok : Status::busy;
}

EmbeddedNode::Figures EmbeddedNode::figures() const {
  const std::lock_guard lock(mutex_);
  return figures_;
}

std::string EmbeddedNode::stats() const {
  const Figures now = figures();
  nlohmann::ordered_json json = progress_json(now.id, now.report);
  json["step"] = now.step;
  json["status"] = now.status;
  if (!now.warning.empty()) json["warning"] = now.warning;
  return json.dump();
}

// --- on the thread of the node

Config EmbeddedNode::load() const {
  const std::string precision = options_.precision == STARLING_FLOAT32 ? "float32" : "float64";
  ConfigSources sources;
  sources.file = options_.config;
  sources.set = options_.set;
  sources.environment = environment_of_process();
  if (!options_.id) sources.size = find_identity().size;
  const bool searches =
      std::isinf(options_.smoothness);  // without L, only a line search finds steps
  sources.program = !has_function()           ? "program"
                    : searches                ? "smooth_function"
                    : options_.convexity == 0 ? "function"
                                              : "strongly_convex_function";
  sources.program_defaults = {{"shared.precision", precision}};
  sources.program_defaults["local.stall_limit"] = "0";  // a program may pause as long as it likes
  if (has_function() && !searches)
    sources.program_defaults["shared.stop.gradient_norm"] =
        options_.precision == STARLING_FLOAT32 ? "1e-4" : "1e-8";
  Config config = load_config(sources);
  if (const ConfigValue& given = config.values.at("shared.precision"); given.text != precision)
    throw ConfigError(given.origin + ": shared.precision = " + given.toml +
                      ": the values of x are " + precision + "; remove this key");
  check_meeting(config, options_.meet);
  return config;
}

HostProgram EmbeddedNode::host() {
  static const starling_objective_vtable tables[] = {Functions::table(false),
                                                     Functions::table(true)};
  HostProgram host;
  host.objective = {&tables[has_function()], this};
  char digest[20];
  std::snprintf(digest, sizeof digest, "%016llx",
                static_cast<unsigned long long>(XXH3_64bits(start_.data(), start_.size())));
  host.start = std::to_string(options_.dimension) + " values with digest " + digest;
  host.on_view_start = [this](const ViewStart& start) {
    view_began_ = true;
    const std::lock_guard lock(mutex_);
    figures_.members = start.view.members;
    figures_.step = start.step;
    figures_.status = "running";
  };
  host.on_report = [this](const ParticipantReport& report) {
    const std::lock_guard lock(mutex_);
    figures_.report = report;
    figures_.report.mismatches = {};
    figures_.report.estimate = nullptr;
    if (has_function()) figures_.step = report.progress.step;
  };
  host.on_end = [this](std::span<const std::byte> x, const ParticipantResult& result) {
    on_end(x, result);
  };
  return host;
}

void EmbeddedNode::run() {
  NodeEnd end;
  try {
    const Config config = load();
    const std::uint32_t nodes = config.shared.topology.nodes;
    const Identity::Value id =
        require_id(options_.id, options_.id ? Identity{} : find_identity(), nodes);
    {
      const std::lock_guard lock(mutex_);
      figures_.id = id.number;
      figures_.size = nodes;
    }
    const HostProgram program = host();
    LiveNodeOptions live;
    live.id = id.number;
    live.id_source = id.source;
    live.meet = options_.meet;
    live.out = options_.out.empty() ? "runs/" + config.shared.name : options_.out;
    live.signal = [this] { return signal_.load(); };
    live.reload = [this] { return load(); };
    live.reload_requested = [this] { return reload_.exchange(false); };
    live.program = &program;
    end = run_live_node(config, live);
  } catch (const std::exception& error) {
    end = {cli::exit_code(exit_code_of(error)), error.what()};
  }
  exit_code_ = end.exit_code;
  if (!slot_.ended()) {
    end_status_ = end.exit_code == 2   ? Status::refused
                  : end.exit_code == 4 ? Status::lost
                                       : Status::failed;
    end_reason_ = end.reason;
    slot_.end(nullptr);
  }
  slot_.finish();
}

// The program continues with the last result, while the node says goodbye to its neighbors.
void EmbeddedNode::on_end(std::span<const std::byte> x, const ParticipantResult& result) {
  {
    const std::lock_guard lock(mutex_);
    figures_.status = to_string(result.status);
    figures_.warning = result.warning;
    figures_.report.progress = result.progress;
    figures_.step = result.steps;
    figures_.report.elapsed_s = result.wall_seconds;
  }
  if (result.status == RunStatus::failed) return;  // run() gives the reason
  // A neighbor that ends early interrupts the last mix. Then x is the value before it.
  if (!result.ended_by_neighbor || has_function()) final_.assign(x.begin(), x.end());
  slot_.end(final_.empty() ? nullptr : final_.data());
}

int EmbeddedNode::take_steps(const starling_local_steps& steps, void* x) {
  start_ = std::vector<std::byte>();
  if (!std::exchange(view_began_, false)) {  // the last mix is complete
    submitted_ = nullptr;
    const std::lock_guard lock(mutex_);
    ++figures_.step;
  }
  if (!submitted_) submitted_ = slot_.ask(x).vector;
  if (signal_ == SIGKILL) return 1;
  // After close(), the node mixes without steps of its own until all nodes have agreed to end.
  if (submitted_) std::memcpy(x, submitted_, bytes());
  if (options_.precision == STARLING_FLOAT32)
    subtract_shift<float>(steps, options_.dimension, x);
  else
    subtract_shift<double>(steps, options_.dimension, x);
  return 0;
}

int EmbeddedNode::take_gradient(const void* x, void* gradient, double* value) {
  start_ = std::vector<std::byte>();
  const Slot::Answer answer = slot_.ask(x);
  if (!answer.vector) return 1;
  *value = answer.value;
  if (gradient) std::memcpy(gradient, answer.vector, bytes());
  return 0;
}

}  // namespace starling::participant
