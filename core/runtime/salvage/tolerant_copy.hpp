// Copies files from a disk that may not return all their blocks.
#pragma once

#include <initializer_list>
#include <string>

#include "base/status.hpp"

namespace kvstore::node::runtime {

// Copies those of the files and folders that `from` has.  The copies are writable.  A block that
// cannot be read becomes zeros, which the checksums of the stores then reject.
Status copy_entries(const std::string& from, const std::string& to,
                    std::initializer_list<const char*> names);

}  // namespace kvstore::node::runtime
