#pragma once

#include <string>

#include "consensus/objectives/starling_objective.h"
#include "cuda/starling_cuda.h"

namespace starling::experiment {

// The functions of an objective that computes on a CUDA device. They come from libstarling_cuda.so,
// which the first call loads and which stays loaded. No program links this library.
//
// Errors  ConfigError with local.device and what is missing: the library, with the folders that
//         were searched; a driver; this device; or a GPU version of this kind of objective.
const starling_objective_vtable& objective_on_device(const std::string& device,
                                                     const std::string& kind);

// "cuda:N" for the node with this turn on its host. The GPUs begin again when all have a node.
// Errors  as above.
std::string device_for_turn(std::uint32_t turn);

// The warning for a device that is far slower in float64 than in float32, or an empty text.
// Errors  as above.
std::string slow_float64_warning(const std::string& device);

// The functions of that library for programs with x on a GPU.
// Errors  ConfigError if it is missing or too old.
const starling_cuda_staging_table& cuda_staging();

// The path of libstarling_cuda.so, or "no", for --version. Does not load the library.
std::string cuda_module_place();

// Loads an objective of the user: a shared library that exports STARLING_OBJECTIVE_ENTRY. It stays
// loaded until the process ends.
//
// Errors  ConfigError with shared.objective.library, the path and the reason: the message of the
//         loader, a missing function, or another ABI version.
const starling_objective_vtable& load_plugin(const std::string& path);

// Whether the objective counts correct predictions, so that it has classes.
bool counts_correct(const starling_objective_vtable& table);

}  // namespace starling::experiment
