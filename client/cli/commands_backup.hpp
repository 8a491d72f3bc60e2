// Options and functions that the backup commands share.
#pragma once

#include <memory>

#include "backup/store.hpp"
#include "command.hpp"

namespace kvstore::cli {

// Adds --from, which sets options.backup.destination.
void add_backup_source(CLI::App& command, Options& options);
// Adds --key-file, which sets options.key_file.
void add_backup_key(CLI::App& command, Options& options);

// Returns null without --key-file.
Result<seal::KeyPtr> read_key_file(const Options& options);

struct BackupSource {
  std::unique_ptr<backup::Destination> destination;
  backup::Catalog catalog;
  std::vector<std::string> skipped_clusters;
};

// Lists --from, and selects --cluster or else the only cluster.  NOT_FOUND if it has no backups.
// Of several clusters, `backup verify` gets the one with the newest base, so that its timer
// follows the agent to a restored cluster.
Result<BackupSource> open_backup(const Options& options);

}  // namespace kvstore::cli
