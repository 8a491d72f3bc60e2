// The parts that the commands for several keyspaces share.
#pragma once

#include "backup/manifest.hpp"
#include "backup_selection.hpp"
#include "commands_backup.hpp"
#include "json_out.hpp"
#include "restore_directory.hpp"

namespace kvstore::cli {

CLI::Option* add_all_keyspaces(CLI::App& command, Options& options, const std::string& help);
// Adds --all-keyspaces, --skip-keyspace and --allow-plaintext to a command that has --as-keyspace.
void add_restore_options(CLI::App& command, Options& options);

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

// Runs a command on the backup of each keyspace, and combines what it prints.  Continues after a
// failure, and finally names the keyspaces that failed.
Status for_each_keyspace(const Options& options, const BackupSelection& selected, Io& io,
                         FunctionRef<Status(const backup::ManifestEntry& keyspace, Io& io)> run);

// Writes the files of one keyspace into `dir`, completes `plan` for them, and reports the result.
using PlaceKeyspace =
    FunctionRef<Status(const backup::ManifestEntry& keyspace, const std::filesystem::path& dir,
                       RestorePlan plan, KeyspaceReport* report)>;

// Prepares --data-dir for a new cluster with the keyspaces of the manifest, and prints the result.
// Requires check_data_dir().  If it fails, an earlier content stays, and the server refuses a new
// directory.  `common` has what the plans of all keyspaces share.
Status restore_all_keyspaces(const Options& options, backup::Manifest manifest,
                             const RestorePlan& common, Io& io, PlaceKeyspace place);

}  // namespace kvstore::cli
