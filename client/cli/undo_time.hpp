// Converts the TIME of `undo` to a revision.
#pragma once

#include <kvstore/client/client.hpp>

namespace kvstore::cli {

// Returns a revision up to `newest` at which `range` was as it was at `time_ms`.  Fails if the
// retained history does not prove it.
client::Result<uint64_t> revision_at_time(client::Client& client, const client::KeyRange& range,
                                          uint64_t time_ms, uint64_t newest);

}  // namespace kvstore::cli
