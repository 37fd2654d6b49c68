#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <filesystem>

#include "consensus/robust/aggregator.h"
#include "tools/sim/seeds.h"

namespace starling::tools {
namespace {

// The table of the examples, beside an installed program or above the build folder.
std::string example_data() {
  namespace fs = std::filesystem;
  const fs::path programs = fs::read_symlink("/proc/self/exe").parent_path();
  for (const fs::path& root :
       {fs::path("."), programs / "../share/starling", programs / "../../.."})
    if (const fs::path file = root / "data/heart_scale.libsvm"; fs::exists(file))
      return file.lexically_normal();
  throw RunError("--soak needs data/heart_scale.libsvm; start it in the folder of Starling");
}

// Everything that decides one simulated run.
struct SoakCase {
  std::uint64_t seed = 0;
  std::vector<std::string> problem, settings;  // for --set; a case may fail with fewer settings
  std::string preset;
  std::vector<std::string> faults;  // beside the delays of the seed; empty: those of the preset

  Config config() const {
    ConfigSources sources;
    sources.set = problem;
    sources.set.insert(sources.set.end(), settings.begin(), settings.end());
    return load_config(sources);
  }
  bool valid() const try {
    return make_cluster(config()) != nullptr;
  } catch (const std::runtime_error&) {
    return false;
  }
  std::string fault_list() const {
    std::string list;
    for (const std::string& fault : faults) list += (list.empty() ? "" : "; ") + fault;
    return list;
  }
  JudgedSeed run(const volatile std::sig_atomic_t* signal) const try {
    const Config loaded = config();
    SeedsOptions options;
    options.configure = [&](NodeId) { return loaded; };
    options.nodes = {loaded.shared.topology.nodes, loaded.shared.topology.nodes};
    options.recipe = find_fault_recipe(preset);
    if (!faults.empty()) options.faults = fault_list();
    options.first = options.last = seed;
    options.signal = signal;
    return judge_seed(options);
  } catch (const std::exception& error) {
    return {{}, {{std::string("error: ") + error.what()}}};
  }
  std::string command() const {
    std::string text = "starling-sim --executor network --seeds " + std::to_string(seed) +
                       " --faults '" + (faults.empty() ? preset : fault_list()) + "'";
    for (const auto* list : {&problem, &settings})
      for (const std::string& setting : *list)
        text += " --set " + (setting.find(' ') == setting.npos ? setting : "'" + setting + "'");
    return text;
  }
};

// Adds one random setting after the other, if Starling accepts it together with the earlier ones.
SoakCase draw_case(std::uint64_t seed, const std::string& data) {
  RandomStream draw(seed, Purpose::simulation, 0, UINT32_MAX);
  using Values = std::vector<std::string>;
  const auto one_of = [&](const Values& values) { return values[draw.below(values.size())]; };
  const auto names = [](auto entries) {
    Values all;
    for (const auto& entry : entries) all.emplace_back(entry.name);
    return all;
  };
  SoakCase c;
  c.seed = seed;
  c.preset = one_of({"cuts", "crashes", "crashes", "outages", "switches", "mixed", "mixed", "lies",
                     "swizzles", "broken", "firewalls", "distant"});
  if (draw.below(2) == 0)
    c.problem = {"shared.objective.kind=reference_quadratic", "shared.objective.kappa=3",
                 "shared.objective.dimension=20"};
  else
    c.problem = {"shared.objective.data=" + data, "shared.objective.l2=0.5",
                 "shared.objective.intercept=false"};
  c.problem.push_back("shared.topology.nodes=" + std::to_string(3 + draw.below(6)));
  c.problem.push_back("shared.stop.steps=" + std::to_string(20 + draw.below(60)));
  const auto maybe = [&](double probability, const std::string& key, const Values& values) {
    if (draw.uniform() >= probability) return;
    c.settings.push_back(key + "=" + one_of(values));
    if (!c.valid()) c.settings.pop_back();
  };
  maybe(0.9, "shared.topology.kind",
        {"path", "star", "complete", "exponential", "tree", "grid", "barbell", "base_graph",
         "one_peer_exponential", "directed_exponential"});
  maybe(0.3, "shared.synchrony.mode", {"ssp", "ssp", "async"});
  maybe(0.1, "shared.mixing.aggregator", names(all_aggregators()));
  maybe(0.15, "shared.compression.codec", names(all_codecs()));
  maybe(0.9, "shared.algorithm.kind", names(all_algorithms()));
  maybe(0.1, "shared.algorithm.kind", {"newton", "lbfgs"});
  maybe(0.2, "shared.mixing.acceleration", {"relay"});
  maybe(0.6, "shared.mixing.steps", {"1", "2", "3"});
  maybe(0.3, "shared.algorithm.batch", {"8"});
  maybe(0.3, "shared.algorithm.local_steps", {"3"});
  maybe(0.2, "shared.optimizer.kind", {"momentum", "adam"});
  maybe(0.3, "shared.outer.kind", {"nesterov"});
  maybe(0.3, "shared.precision", {"float32"});
  maybe(0.6, "shared.stop.gradient_norm", {"1e-2", "1e-3"});
  maybe(0.5, "shared.membership.on_death", {"adopt", "adopt", "wait"});
  maybe(0.5, "shared.membership.checkpoint_every", {"3", "10"});
  maybe(0.3, "shared.chunk", {"64"});
  maybe(0.5, "local.link_window", {"64", "256"});
  maybe(0.3, "local.grace", {"1.5", "2"});
  maybe(0.2, "shared.synchrony.balance", {"speed"});
  maybe(0.1, "shared.objective.l1", {"0.01"});
  maybe(0.1, "shared.step_schedule.kind", names(step_schedules()));
  maybe(0.1, "shared.topology.spectrum", {"gossip"});
  maybe(0.1, "shared.membership.resume", {"exact"});
  return c;
}

// Removes faults and settings, one at a time, while the same rule stays broken.
void shrink(SoakCase& c, JudgedSeed& judged, const volatile std::sig_atomic_t* signal) {
  const std::string first = judged.verdict.violations[0], rule = first.substr(0, first.find(':'));
  const auto still_fails = [&](const SoakCase& smaller) {
    JudgedSeed again = smaller.run(signal);
    if (again.verdict.violations.empty() || !again.verdict.violations[0].starts_with(rule))
      return false;
    c = smaller;
    judged = std::move(again);
    return true;
  };
  SoakCase listed = c;
  listed.preset = "delays";
  for (const Fault& fault : judged.faults) listed.faults.push_back(describe(fault));
  still_fails(listed);
  for (const auto list : {&SoakCase::faults, &SoakCase::settings, &SoakCase::faults})
    for (std::size_t k = (c.*list).size(); k-- > 0;) {
      SoakCase smaller = c;
      (smaller.*list).erase((smaller.*list).begin() + static_cast<std::ptrdiff_t>(k));
      if (smaller.valid()) still_fails(smaller);
    }
}

}  // namespace

int soak(const SeedsOptions& options, double minutes) {
  const std::string data = example_data();
  const auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(60 * minutes);
  const bool progress = isatty(STDERR_FILENO) != 0;
  std::size_t runs = 0, faults = 0, compared = 0;
  Json failures = Json::array();
  for (std::uint64_t seed = options.first;
       seed <= options.last && std::chrono::steady_clock::now() < end; ++seed) {
    if (progress) std::fprintf(stderr, "%zu configurations, %zu failed", runs, failures.size());
    SoakCase c = draw_case(seed, data);
    JudgedSeed judged = c.run(options.signal);
    if (progress) std::fputs("\r\033[K", stderr);
    if (*options.signal) break;
    ++runs;
    faults += judged.faults.size();
    compared += judged.verdict.compared;
    if (judged.verdict.violations.empty()) continue;
    shrink(c, judged, options.signal);
    failures.push_back(
        {{"seed", seed}, {"violations", judged.verdict.violations}, {"replay", c.command()}});
    if (!options.json)
      std::printf("%s\n  replay: %s\n", judged.verdict.violations[0].c_str(), c.command().c_str());
    std::fflush(stdout);
    if (options.first_failure) break;
  }
  if (options.json)
    std::puts(Json{{"configurations", runs},
                   {"faults", faults},
                   {"compared", compared},
                   {"failures", failures}}
                  .dump(2)
                  .c_str());
  else
    std::printf(
        "%zu configurations with %zu faults: %zu failed; %zu models compared with lockstep\n", runs,
        faults, failures.size(), compared);
  if (!failures.empty()) return exit_code(ExitCode::failed);
  return *options.signal ? signal_exit_code(*options.signal) : exit_code(ExitCode::done);
}

}  // namespace starling::tools
