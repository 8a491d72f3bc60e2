// Marks a data directory that was found damaged at run time, so that it is never used again.
// Otherwise the node would vote and serve as if it still had data that may be lost.
#pragma once

#include <string>

#include "base/status.hpp"

namespace kvstore::node::runtime {

// Writes the reason to the file DAMAGED in the directory. Best effort: the disk may have failed.
void mark_damaged(const std::string& data_dir, const Status& why);

// CORRUPT (kMarkedDamaged) with the cause and the remedy when the directory is marked.
Status check_not_damaged(const std::string& data_dir);

// Returns instructions for the operator of a damaged directory.
std::string rebuild_advice(const std::string& data_dir);

}  // namespace kvstore::node::runtime
