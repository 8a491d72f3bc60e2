// Reads a view of which some pairs are unreadable.
#pragma once

#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "kv/store.hpp"

namespace kvstore::kv {

// Returns true if a read has failed because of the files, and not for a lack of resources.
inline bool is_damage(const Status& status) {
  return status.code() == Code::kCorrupt || status.code() == Code::kIo;
}

// Returns the smallest key after `key`.
inline std::string key_after(Bytes key) {
  return std::string(key) + '\0';
}

// Like View::scan(), but an error does not cost the pairs that were read in advance.  It narrows
// `range` to what it has not delivered.
Status scan_up_to_damage(View& view, ScanOptions* range, const ScanSink& sink);

// Keys that cannot be read.
struct Gap {
  std::string lower;  // inclusive
  std::string upper;  // exclusive; empty: the end of the table
  // It is exactly one key that exists.  Otherwise the store cannot tell if there are any.
  bool is_key = false;
};

// Passes each readable pair of the range to `sink`, in no particular order, and the rest to
// `on_gap`.  An error of either ends it.  It finds more with KVS_STORAGE_SALVAGE.
Status scan_around_damage(View& view, const ScanOptions& range,
                          FunctionRef<Status(Bytes key, Bytes value)> sink,
                          FunctionRef<Status(Gap)> on_gap);

}  // namespace kvstore::kv
