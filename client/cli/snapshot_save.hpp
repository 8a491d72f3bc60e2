// The command snapshot save.
#pragma once

#include "command.hpp"

namespace kvstore::cli {

void add_snapshot_save(CLI::App& snapshot, Options& options);

// Saves the client's keyspace without encryption, in a new file.
std::optional<client::Error> save_snapshot_file(client::Client& client, const std::string& path,
                                                Io& io);

// Fails unless a snapshot may be written to `path`.  "-" is standard output.
Status check_snapshot_output(const std::string& path, bool force, const Io& io);

}  // namespace kvstore::cli
