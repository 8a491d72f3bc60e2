// Encodes a view of the state as a snapshot file.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "kv/store.hpp"
#include "node/outgoing_snapshot.hpp"

namespace kvstore::node::runtime {

// Returns the header of the file.  `frames` then delivers the rest, and borrows `view`.
Result<std::string> begin_snapshot_file(kv::View* view, const Identity& node, bool is_encrypted,
                                        uint64_t wall_ms,
                                        std::optional<wire::SnapshotFrames>* frames);

// Passes the whole file to `sink`.  An error of the sink ends it.
Status export_snapshot_file(kv::View* view, const Identity& node, bool is_encrypted,
                            uint64_t wall_ms, const std::function<Status(Bytes)>& sink);

}  // namespace kvstore::node::runtime
