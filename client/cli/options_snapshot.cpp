// Command-line options for snapshots.
#include "options_parser.hpp"

namespace kvstore::cli {

void add_snapshot_commands(CLI::App& app, Parsed& parsed) {
  Options& options = parsed.options;
  CLI::App* snapshot =
      app.add_subcommand("snapshot", "Back up a cluster, or create a new one from a backup");
  snapshot->fallthrough()->require_subcommand(1);
  const auto add_file = [&](CLI::App& command, const char* text) {
    command.add_option("FILE", options.file, text)->required()->type_name("FILE");
  };
  CLI::App& save = add_command(*snapshot, parsed, Command::kSnapshotSave, "save",
                               "Download a point-in-time snapshot to a file and verify it");
  add_file(save, "Output file; - writes to standard output");
  save.add_flag("--force", options.force, "Overwrite an existing file");
  add_consistency(save, parsed);
  add_file(add_command(*snapshot, parsed, Command::kSnapshotStatus, "status",
                       "Verify a snapshot file and show a summary (offline)"),
           "The snapshot file");
  CLI::App& restore = add_command(*snapshot, parsed, Command::kSnapshotRestore, "restore",
                                  "Verify a snapshot file and prepare a data directory for "
                                  "kvstore-server --bootstrap (offline)");
  add_file(restore, "The snapshot file");
  restore
      .add_option("--data-dir", options.data_dir,
                  "Data directory of the new cluster's first node; must be new or empty")
      ->required()
      ->type_name("DIR");
  restore.add_flag("--force", options.force, "Overwrite the snapshot left by an earlier restore");
  CLI::Option* gap =
      restore
          .add_option("--revision-gap", options.revision_gap,
                      "Advance the revision by N, to avoid reusing revisions that the old cluster "
                      "created after the snapshot (default: 1000000000)")
          ->type_name("N")
          ->check(check_whole_number);
  restore
      .add_flag("--keep-revisions", options.keep_revisions,
                "Continue from the snapshot's revision. Use only for a planned migration with no "
                "writes after the snapshot")
      ->excludes(gap);
}

std::string check_snapshot(const Options& options) {
  if (options.command == Command::kSnapshotSave && options.file == "-" &&
      options.format == Format::kJson) {
    return "snapshot save: --format json cannot be used when FILE is standard output";
  }
  if (options.command == Command::kSnapshotRestore && options.data_dir.empty()) {
    return "snapshot restore: --data-dir is empty";
  }
  return {};
}

}  // namespace kvstore::cli
