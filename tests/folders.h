#pragma once

#include <string>

namespace starling::tests {

// Only folders.cc knows these paths, so ccache can reuse all other objects in another clone.
std::string in_source_folder(const std::string& path);
std::string in_build_folder(const std::string& path);
std::string in_data_folder(const std::string& path);  // STARLING_DATA_DIR

}  // namespace starling::tests
