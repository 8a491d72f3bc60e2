// snapshot status, restore, convert.
#include <filesystem>
#include <optional>

#include "all_keyspaces.hpp"
#include "commands_backup.hpp"
#include "common/durable_output.hpp"
#include "data_dir/layout.hpp"
#include "display.hpp"
#include "etcd_snapshot.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "restore_directory.hpp"
#include "seal/sealed_file.hpp"
#include "set_aside.hpp"
#include "snapshot_convert.hpp"
#include "snapshot_save.hpp"
#include "snapshot_summary.hpp"
#include "wire/handshake.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::cli {
namespace {

namespace fs = std::filesystem;
using wire::SnapshotFileReader;

void print_member_table(const wire::SnapshotFileHeader& header, Io& io) {
  Table table({"NAME", "ROLE", "ADDRESS"});
  for (const auto& member : header.members) {
    table.add(
        {{escape(member.name)}, {member.voter ? "voter" : "learner"}, {escape(member.address)}});
  }
  table.print(io.out, io.colours);
}

// KVSTORE_CLUSTER may already name the cluster that replaces the file's, so only the flag counts.
Status check_cluster(const Options& options, const SnapshotInput& source,
                     const SnapshotFileReader& reader) {
  const std::string own = wire::cluster_id_text(reader.header()->cluster);
  const auto is_named = [&](const backup::ManifestEntry& e) {
    return e.cluster == options.cluster;
  };
  if (std::ranges::count(options.given_flags, "cluster") == 0 || options.cluster == own ||
      std::ranges::any_of(source.manifest(), is_named))
    return Status();
  return source.named(
      invalid("it is of the cluster " + own + ", not of --cluster " + options.cluster));
}

Status show_all_keyspaces(const Options& options, SnapshotInput* source, const seal::KeyPtr& key,
                          Io& io) {
  KeyspaceReport report;
  for (const backup::ManifestEntry& keyspace : source->manifest()) {
    SnapshotFileReader reader;
    Progress progress(io, "snapshot status");
    Status status = source->select(keyspace.name);
    if (status.ok()) status = source->read(key, &progress, &reader);
    if (status.ok()) status = reader.check_feature_level();
    if (!status.ok()) return in_keyspace(keyspace.name, status);
    if (Status s = check_cluster(options, *source, reader); !s.ok()) return s;
    Json document = document_of(reader);
    document["settings"] = Json::parse(keyspace.settings);
    report.add(keyspace.name, document,
               summary_of(reader) + ", taken " + time_text(reader.header()->created_ms) + '\n');
  }
  print_result(options, io, report.document, report.text);
  return Status();
}

Status run_snapshot_status(const Options& options, Io& io) {
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return key.status();
  Result<SnapshotInput> source = SnapshotInput::open(options, *key, io);
  if (!source) return source.status();
  if (source->is_etcd()) return show_etcd_file(options, *source, io);
  if (source->needs_selection()) return show_all_keyspaces(options, &*source, *key, io);
  SnapshotFileReader reader;
  Progress progress(io, "snapshot status");
  if (Status s = source->read(*key, &progress, &reader); !s.ok()) return s;
  if (Status s = check_cluster(options, *source, reader); !s.ok()) return s;
  if (Status s = reader.check_feature_level(); !s.ok()) {  // intact, but not for this version
    io.err << "kvstore-client: " << escape(options.file)
           << " cannot be restored: " << escape(s.message()) << '\n';
  }
  if (options.format == Format::kJson) {
    print_json(document_of(reader), io.out);
    return Status();
  }
  const wire::SnapshotFileHeader& header = *reader.header();
  const auto line = [&](const char* title, const std::string& text) {
    io.out << paint({title, Colour::kStrong}, io.colours) << escape(text) << '\n';
  };
  line("cluster   ", wire::cluster_id_text(header.cluster));
  line("taken     ", time_text(header.created_ms) + " by " + header.node_name);
  line("revision  ", std::to_string(header.revision) + ", readable from " +
                         std::to_string(header.compacted_revision) + " on");
  line("log       ", "index " + std::to_string(header.last.index.value) + ", term " +
                         std::to_string(header.last.term.value));
  line("keys      ", std::to_string(reader.keys()));
  line("size      ",
       format_bytes(reader.bytes()) + ", " + std::to_string(reader.pairs()) + " records");
  io.out << '\n';
  print_member_table(header, io);
  return Status();
}

// Copies the snapshot through `reader` into `dir`, and returns the first new revision.
Result<uint64_t> place_snapshot(const Options& options, SnapshotInput* source,
                                const seal::KeyPtr& key, const fs::path& dir, RestorePlan plan,
                                SnapshotFileReader* reader, Io& io) {
  Progress progress(io, "snapshot restore");
  // Verify the whole file before copying it, so that an invalid file changes nothing.
  SnapshotFileReader first([&plan](std::span<const wire::SnapshotPair> pairs) {
    for (const wire::SnapshotPair& pair : pairs) {
      if (Status s = take_quota(pair, &plan); !s.ok()) return s;
    }
    return Status();
  });
  if (Status s = source->read(key, &progress, &first); !s.ok()) return s;
  if (Status s = check_cluster(options, *source, first); !s.ok()) return s;
  if (Status s = first.check_feature_level(); !s.ok())
    return invalid(options.file + ": " + s.message());
  // Only the keyspace `default` has a catalog.
  if (source->manifest().empty() && first.has_catalog()) {
    if (options.all_keyspaces)
      return source->named(
          invalid("it has only one keyspace of its cluster: omit --all-keyspaces"));
    if (options.keyspace.empty()) {
      io.err << "The file has only the keyspace 'default' of its cluster.\n";
    } else if (options.keyspace != "default") {
      return source->named(
          invalid("it has only the keyspace 'default': omit --keyspace and KVSTORE_KEYSPACE"));
    }
  }
  if (Status s = check_encryption(plan, dir, key, first.header()->is_node_encrypted); !s.ok())
    return s;
  const Result<uint64_t> revision =
      new_revision(options, first.header()->revision, first.header()->created_ms);
  if (Status s = revision ? tools::make_folders(dir) : revision.status(); !s.ok()) return s;
  plan.fingerprint = first.fingerprint();
  plan.revision = *revision;
  if (Status s = write_plan(dir, plan); !s.ok()) return s;
  tools::DurableOutput copy = restore_output(dir, layout::kRestoreSnapshot);
  if (Status s = copy.open(); !s.ok()) return s;
  const auto write = [&](std::string_view bytes) { return copy.write(bytes); };
  if (Status s = source->read(key, &progress, reader, write); !s.ok()) return s;
  if (Status s = copy.commit(options.force); !s.ok()) return s;
  return plan.revision;
}

Status restore_whole_snapshot(const Options& options, SnapshotInput* source,
                              const seal::KeyPtr& key, Io& io) {
  const auto place = [&](const backup::ManifestEntry& keyspace, const fs::path& dir,
                         RestorePlan plan, KeyspaceReport* report) -> Status {
    if (Status s = source->select(keyspace.name); !s.ok()) return s;
    plan.settings = keyspace.settings;
    SnapshotFileReader reader;
    const auto revision = place_snapshot(options, source, key, dir, std::move(plan), &reader, io);
    if (!revision) return revision.status();
    Json document = document_of(reader);
    document["new_revision"] = *revision;
    report->add(keyspace.name, document, summary_of(reader) + '\n');
    return Status();
  };
  const RestorePlan common{.allows_plaintext = options.allows_plaintext};
  return restore_all_keyspaces(options, source->manifest(), common, io, place);
}

Status run_snapshot_restore(const Options& options, Io& io) {
  const fs::path dir = options.data_dir;
  const std::string path = (dir / layout::kRestoreSnapshot).string();
  if (Status s = check_data_dir(options); !s.ok()) return s;
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return key.status();
  Result<SnapshotInput> source = SnapshotInput::open(options, *key, io, /*is_read_twice=*/true);
  if (!source) return source.status();
  if (source->needs_selection() && options.as_keyspace.empty())
    return restore_whole_snapshot(options, &*source, *key, io);
  if (!options.restore.skipped_keyspaces.empty())
    return invalid("only one keyspace is restored: omit --skip-keyspace");
  if (source->is_etcd()) return restore_etcd_file(options, *source, *key, io);
  SnapshotFileReader reader;
  RestoreTarget target(options);
  const RestorePlan plan{.settings = source->settings(),
                         .allows_plaintext = options.allows_plaintext};
  const auto revision = place_snapshot(options, &*source, *key, target.path(), plan, &reader, io);
  if (!revision) return revision.status();
  if (Status s = target.commit(io); !s.ok()) return s;
  if (options.format == Format::kJson) {
    Json document = document_of(reader);
    document["path"] = path;
    document["new_revision"] = *revision;
    print_json(document, io.out);
  } else {
    io.out << "OK " << summary_of(reader, io.out_is_terminal) << " in " << escape(path) << '\n'
           << next_step(options, *revision, kStartAfterRestore) << key_advice(options);
  }
  return Status();
}

Status run_snapshot_convert(const Options& options, Io& io) {
  std::error_code ignored;
  if (fs::equivalent(options.file, options.output, ignored))
    return invalid("FILE and OUTPUT are the same file: name another OUTPUT");
  if (Status s = check_snapshot_output(options.output, options.force, io); !s.ok()) return s;
  const Result<seal::KeyPtr> key = read_key_file(options);
  return key ? convert_to_etcd(options, *key, io) : key.status();
}

void add_convert_options(CLI::App& convert, Options& options) {
  convert.add_option("OUTPUT", options.output, "Output file; - writes to standard output")
      ->required()
      ->type_name("FILE");
  convert.add_option("--to", "The format of OUTPUT")
      ->required()
      ->check(CLI::IsMember({"etcd"}))
      ->type_name("NAME");
  convert
      .add_option("--root-password-file", options.auth.new_password_file,
                  "Give root the password in this file, or - for standard input. Needed if auth is "
                  "on and root's password was set in kvstore")
      ->type_name("PATH");
  convert.add_flag("--force", options.force, "Overwrite an existing file");
  add_allow_plaintext(convert, options,
                      "Convert an encrypted FILE, although etcd has no encryption");
  convert.callback([&options] {
    require(options.output != "-" || options.format != Format::kJson,
            "--format json cannot be used when OUTPUT is standard output");
    require(options.file != "-" || options.auth.new_password_file != "-",
            "FILE and --root-password-file cannot both be standard input");
  });
}

}  // namespace

void add_snapshot_commands(CLI::App& app, Options& options) {
  CLI::App& snapshot =
      add_group(app, "snapshot", "Back up a cluster, or create a new one from a backup");
  const auto add_file = [&](CLI::App& command, const char* text) {
    command.add_option("FILE", options.file, text)->required()->type_name("FILE");
    add_backup_key(command, options, "FILE is");
  };
  add_snapshot_save(snapshot, options);
  const auto add_source = [&](CLI::App& command) {
    add_file(command,
             "The snapshot file, or a snapshot, database or data directory of etcd; may be a gzip "
             "or zip file; - reads standard input");
    command.add_flag("--from-etcd", options.from_etcd,
                     "With --key-file: accept a file of etcd, although it is not encrypted");
  };
  add_source(add_command(snapshot, options, "status", offline<run_snapshot_status>,
                         "Verify a snapshot file and show a summary (offline)"));
  CLI::App& restore = add_command(snapshot, options, "restore", offline<run_snapshot_restore>,
                                  "Verify a snapshot file and prepare a data directory for "
                                  "a new cluster (offline)");
  add_source(restore);
  restore
      .add_option("--data-dir", options.data_dir,
                  "Data directory of the new cluster's first node; must be new or empty")
      ->required()
      ->type_name("DIR");
  restore.add_flag("--force", options.force, "Overwrite the snapshot left by an earlier restore");
  CLI::Option* gap =
      add_number(restore, "--revision-gap", options.revision_gap,
                 "Start at least N revisions above the snapshot (default: 1000000000). A "
                 "smaller N is exact, and can reuse revisions");
  restore
      .add_flag("--keep-revisions", options.keep_revisions,
                "Continue from the snapshot's revision. Use only for a planned migration with no "
                "writes after the snapshot")
      ->excludes(gap);
  add_restore_target(restore, options);
  add_restore_options(restore, options);
  CLI::App& convert = add_command(snapshot, options, "convert", offline<run_snapshot_convert>,
                                  "Convert a snapshot file for etcdutl snapshot restore (offline)");
  add_source(convert);
  add_convert_options(convert, options);
  for (CLI::App* command : {&restore, &convert}) {
    command->add_flag("--allow-outdated", options.restore.allows_outdated,
                      "Accept a database of etcd that may lack its newest writes");
  }
}

}  // namespace kvstore::cli
