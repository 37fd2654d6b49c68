#include "node/data/experiment/objective_library.h"

#include <dlfcn.h>

#include <cstddef>
#include <filesystem>
#include <format>
#include <vector>

#include "cuda/starling_cuda.h"
#include "node/cli/error.h"
#include "node/config/device_name.h"
#include "node/config/options.h"

namespace starling::experiment {

namespace {

namespace fs = std::filesystem;

std::vector<fs::path> places() {
  std::error_code ignored;
  const fs::path folder = fs::read_symlink("/proc/self/exe", ignored).parent_path();
  std::vector all{folder / STARLING_CUDA_LIBRARY,
                  folder.parent_path() / "lib" / STARLING_CUDA_LIBRARY};
  // In a user's program, this code is libstarling.so. A build tree has the module in bin.
  if (Dl_info own{}; dladdr(reinterpret_cast<void*>(&places), &own) && own.dli_fname)
    if (const fs::path file = fs::canonical(own.dli_fname, ignored);
        file.filename().string().starts_with("lib"))
      for (const char* place : {".", "../bin", "lib"})
        all.push_back((file.parent_path() / place / STARLING_CUDA_LIBRARY).lexically_normal());
  return all;
}

void* load_function(const std::string& key, const char* name) {
  std::string tried;
  void* library = nullptr;
  for (const fs::path& place : places()) {
    tried += place.string() + ", ";
    std::error_code ignored;
    if (!fs::exists(place, ignored)) continue;
    library = dlopen(place.c_str(), RTLD_NOW | RTLD_LOCAL);
    if (!library) throw ConfigError(key + dlerror());
    break;
  }
  if (!library) library = dlopen(STARLING_CUDA_LIBRARY, RTLD_NOW | RTLD_LOCAL);
  if (!library)
    throw ConfigError(key + STARLING_CUDA_LIBRARY " is missing; searched " + tried +
                      "and the system folders; build Starling with nvcc (docs/cuda.md)");
  void* const function = dlsym(library, name);
  if (!function) throw ConfigError(key + STARLING_CUDA_LIBRARY " has no function " + name);
  return function;
}

const starling_cuda_module& load(const std::string& key) {
  const auto entry = reinterpret_cast<starling_cuda_entry>(load_function(key, STARLING_CUDA_ENTRY));
  const starling_cuda_module& module = *entry();
  if (module.abi != STARLING_OBJECTIVE_ABI)
    throw ConfigError(key + STARLING_CUDA_LIBRARY " was built for version " +
                      std::to_string(module.abi) + " of starling_objective.h; this program needs " +
                      "version " + std::to_string(STARLING_OBJECTIVE_ABI));
  return module;
}

std::uint32_t count_devices(const std::string& key) {
  char why[256] = "";
  const std::uint32_t devices = load(key).devices(why, sizeof why);
  if (devices == 0) throw ConfigError(key + why);
  return devices;
}

}  // namespace

std::string device_for_turn(std::uint32_t turn) {
  return "cuda:" + std::to_string(turn % count_devices(quoted_key(std::string(kDevicesInTurn))));
}

const starling_objective_vtable& objective_on_device(const std::string& device,
                                                     const std::string& kind) {
  const std::string key = quoted_key(device);
  const starling_cuda_module& module = load(key);
  const starling_objective_vtable* const table = module.objective(kind.c_str());
  if (!table)
    throw ConfigError(key + "shared.objective.kind = \"" + kind +
                      "\" has no GPU version; these have one: " + module.kinds);
  const std::uint32_t devices = count_devices(key);
  std::uint32_t index = 0;
  parse_device(device, index);
  if (index >= devices)
    throw ConfigError(
        key + "no such device; this host has " +
        (devices == 1 ? "only cuda:0" : "cuda:0 .. cuda:" + std::to_string(devices - 1)));
  return *table;
}

std::string slow_float64_warning(const std::string& device) {
  constexpr std::uint32_t kLeastGain = 8;  // GPUs that are made for float64 have 2 or 3
  std::uint32_t index = 0;
  parse_device(device, index);
  const std::uint32_t gain = reinterpret_cast<starling_cuda_float32_gain_entry>(
      load_function(quoted_key(device), STARLING_CUDA_FLOAT32_GAIN_ENTRY))(index);
  if (gain < kLeastGain) return "";
  return named_warning(
      "slow_float64",
      std::format("cuda:{} computes {} times faster in float32 than in float64, the default. For "
                  "up to that gain in each gradient, and fewer digits, set shared.precision = "
                  "\"float32\" on all nodes; \"float64\" ends this warning",
                  index, gain));
}

const starling_cuda_staging_table& cuda_staging() {
  return *reinterpret_cast<starling_cuda_staging_entry>(
      load_function("x on a GPU: ", STARLING_CUDA_STAGING_ENTRY))();
}

std::string cuda_module_place() {
  std::error_code ignored;
  for (const fs::path& place : places())
    if (fs::exists(place, ignored)) return place.string();
  return "no";
}

const starling_objective_vtable& load_plugin(const std::string& path) {
  const auto refuse = [&](const std::string& why) -> ConfigError {
    return ConfigError("shared.objective.library = \"" + path + "\": " + why);
  };
  // dlopen() searches a name without a slash in the system folders only.
  const std::string file = std::filesystem::absolute(path).string();
  void* const library = dlopen(file.c_str(), RTLD_NOW | RTLD_LOCAL);
  if (!library) {
    const char* const words = dlerror();
    throw refuse(words ? words : "cannot be loaded");
  }
  const auto entry =
      reinterpret_cast<starling_objective_entry>(dlsym(library, STARLING_OBJECTIVE_ENTRY));
  if (!entry) throw refuse("has no function " STARLING_OBJECTIVE_ENTRY);
  static constexpr starling_host kHost{
      sizeof(starling_host), sizeof(starling_data), sizeof(starling_objective_request),
      sizeof(starling_local_steps), sizeof(starling_objective_vtable)};
  if (void* const announce = dlsym(library, STARLING_OBJECTIVE_HOST_ENTRY))
    reinterpret_cast<starling_objective_host_entry>(announce)(&kHost);
  const starling_objective_vtable* const table = entry();
  if (!table) throw refuse(STARLING_OBJECTIVE_ENTRY " returns null");
  if (table->abi != STARLING_OBJECTIVE_ABI)
    throw refuse("was built for version " + std::to_string(table->abi) +
                 " of starling_objective.h; this program needs version " +
                 std::to_string(STARLING_OBJECTIVE_ABI));
  return *table;
}

bool counts_correct(const starling_objective_vtable& table) {
  constexpr std::size_t end =
      offsetof(starling_objective_vtable, accuracy) + sizeof(starling_objective_vtable::accuracy);
  return table.struct_size >= end && table.accuracy != nullptr;
}

}  // namespace starling::experiment
