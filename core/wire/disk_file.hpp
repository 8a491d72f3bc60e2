// The file in which a node records its disk reserve, and how much of each replica is not new.
#pragma once

namespace kvstore::wire {

// {"format": 1, "reserve_bytes": N, "old_bytes": {FOLDER: N}}.  The folders are relative to the
// data directory.  The file is only a hint, so it is not synced, and readers ignore a damaged one.
inline constexpr const char* kDiskFileName = "disk.json";

}  // namespace kvstore::wire
