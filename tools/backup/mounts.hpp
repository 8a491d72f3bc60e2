// Tells whether a folder is on the file system that it belongs on.
#pragma once

#include <string>

#include "base/status.hpp"

namespace kvstore::backup {

// Returns the mount point of the file system that has `path`, which need not exist.
std::string mount_point_of(const std::string& path);

// Fails if `path` is below `expected` or below a mount point in /etc/fstab, and nothing is mounted
// there.  `expected` may be empty.
Status check_mounted(const std::string& path, const std::string& expected);

}  // namespace kvstore::backup
