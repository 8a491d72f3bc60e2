// The folders that kvstore-client creates when it sets the content of a data directory aside.
#pragma once

namespace kvstore::wire {

// With a number from 1: the former content, which the server ignores.
inline constexpr const char* kOldDataPrefix = "old-data-";
// That folder until it has all files.
inline constexpr const char* kPartialOldDataName = "old-data.tmp";
// The files of a restore, until the former content has been set aside.
inline constexpr const char* kNewDataName = "new-data.tmp";

// Follows the advice to empty a data directory.
inline constexpr const char* kHowToEmpty = " (to empty it: kvstore-client data-dir set-aside DIR)";

}  // namespace kvstore::wire
