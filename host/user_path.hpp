// The rule for paths that the server and the client get from their users.
#pragma once

#include <string>
#include <vector>

#include "base/status.hpp"

namespace kvstore::host {

// Returns true if `path` exists, as written or below the home directory for "~/".
bool path_exists(const std::string& path);

// Replaces a leading "~" with the home directory, and drops the final CR of a line from Windows.
// Refuses "~user" and "$VARIABLE".  A path that exists as written is kept, with a warning, because
// it may hold data.
Result<std::string> resolve_path(std::string path, std::vector<std::string>* warnings);

}  // namespace kvstore::host
