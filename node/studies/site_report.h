#pragma once

#include <string>

#include "modules.h"

namespace starling::tools {

// Writes report.html into the folder of a node that has ended, through `starling collect --site`.
// If that cannot run, a line on stderr says so; the results of the node are complete without it.
void write_site_report(const std::string& folder);

}  // namespace starling::tools
