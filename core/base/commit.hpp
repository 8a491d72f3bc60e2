// The Git commit that a program was built from.  Link kvstore_commit (cmake/KvsCommit.cmake).
#pragma once

#include <string>

namespace kvstore {

// Returns the full hash, or "unknown" for a source tree that is neither a checkout nor an archive.
const char* source_commit();

// Returns a line for --version.  The commit comes last, so that the other words keep their places.
inline std::string with_commit(const std::string& version) {
  return version + " (commit " + source_commit() + ")";
}

}  // namespace kvstore
