// Options and functions that the backup commands share.
#pragma once

#include "backup/store.hpp"
#include "command.hpp"

namespace kvstore::cli {

// Adds --from, which sets options.backup.destination.
void add_backup_source(CLI::App& command, Options& options);
// Adds --key-file, which sets options.key_file.  `subject` begins its help.
void add_backup_key(CLI::App& command, Options& options,
                    const std::string& subject = "The backups are");
void add_allow_plaintext(CLI::App& command, Options& options, const std::string& help);
void add_token_dir(CLI::App& command, Options& options);
// Adds --allow-plaintext, and --token-dir, to a command that copies a cluster.
void add_copy_options(CLI::App& command, Options& options);

// Returns null without --key-file.
Result<seal::KeyPtr> read_key_file(const Options& options);

// Returns the cluster id, followed by the keyspace if it is known.
std::string cluster_text(const backup::Catalog& catalog);

}  // namespace kvstore::cli
