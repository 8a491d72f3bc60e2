// The parts that the commands with --all-keyspaces share.
#pragma once

#include "backup/manifest.hpp"
#include "commands_backup.hpp"
#include "json_out.hpp"
#include "restore_directory.hpp"

namespace kvstore::cli {

CLI::Option* add_all_keyspaces(CLI::App& command, Options& options, const std::string& help);
void add_token_dir(CLI::App& command, Options& options);
// Adds --all-keyspaces and --skip-keyspace to a command that has --as-keyspace.
CLI::Option* add_restore_of_all(CLI::App& command, Options& options);

// Adds the name of the keyspace to an error.
Status in_keyspace(const std::string& name, const Status& status);
// Like in_keyspace(), for the error of a restore.  Mentions --skip-keyspace.
Status not_restored(const std::string& name, const Status& error);

// The result of a command, with one part for each keyspace.
struct KeyspaceReport {
  void add(const std::string& name, const Json& fields, const std::string& line);

  Json document{{"keyspaces", Json::array()}};
  std::string text;
};

struct ClusterBackup {
  backup::Contents contents;
  backup::Manifest manifest;
};

// Lists --from, and reads the manifest for --until, or the newest one.  Selects the cluster as
// open_backup() does.
Result<ClusterBackup> open_cluster_backup(const Options& options, Io& io);

// Fails if the backup of the keyspace ends long before the newest one.  The agent may have lost
// access to it, or have missed its deletion.
Status check_backup_age(const ClusterBackup& found, const backup::ManifestEntry& keyspace);

// Runs a command on the backup of each keyspace, and combines what it prints.  Continues after a
// failure, and finally names the keyspaces that failed.
Status for_each_backup(const Options& options, Io& io,
                       FunctionRef<Status(BackupSource source, Io& io)> run);

// Writes the files of one keyspace into `dir`, completes `plan` for them, and reports the result.
using PlaceKeyspace =
    FunctionRef<Status(const backup::ManifestEntry& keyspace, const std::filesystem::path& dir,
                       RestorePlan plan, KeyspaceReport* report)>;

// Prepares --data-dir for a new cluster with the keyspaces of the manifest, and prints the result.
// Requires check_data_dir().  If it fails, the server refuses the directory until it is repeated.
Status restore_all_keyspaces(const Options& options, backup::Manifest manifest, Io& io,
                             PlaceKeyspace place);

}  // namespace kvstore::cli
