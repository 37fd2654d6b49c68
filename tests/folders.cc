#include "tests/folders.h"

namespace starling::tests {

std::string in_source_folder(const std::string& path) { return STARLING_SOURCE_DIR "/" + path; }
std::string in_build_folder(const std::string& path) { return STARLING_BINARY_DIR "/" + path; }
std::string in_data_folder(const std::string& path) { return STARLING_DATA_DIR "/" + path; }

}  // namespace starling::tests
