// Waits for the moves and restores of keyspaces, and shows their progress.
#pragma once

#include <optional>
#include <string>

#include "command.hpp"

namespace kvstore::cli {

// Returns a text such as "node1, node2 (joining, lag 7)".
std::string replicas_text(const client::Keyspace& keyspace);
client::Error lost_quorum_error(const std::string& problem);

// Waits for the moves of this keyspace, or of all if `name` is empty.  That includes the moves of
// an earlier command, so that this one can be repeated.
std::optional<client::Error> await_moves(const Options& options, client::Client& client, Io& io,
                                         const std::string& name);
// Returns the keyspace once it has a leader, or the node that restores it has failed.
client::Result<client::Keyspace> await_restore(const Options& options, client::Client& client,
                                               Io& io, const std::string& name,
                                               const std::string& founder);

}  // namespace kvstore::cli
