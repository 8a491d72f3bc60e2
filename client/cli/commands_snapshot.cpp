// snapshot save, status, restore, convert.
#include <algorithm>
#include <filesystem>
#include <optional>

#include "all_keyspaces.hpp"
#include "backup/omitted_keyspaces.hpp"
#include "base/utc.hpp"
#include "commands_backup.hpp"
#include "common/durable_output.hpp"
#include "display.hpp"
#include "etcd_snapshot.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "restore_directory.hpp"
#include "seal/sealed_file.hpp"
#include "set_aside.hpp"
#include "snapshot_convert.hpp"
#include "wire/handshake.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::cli {
namespace {

namespace fs = std::filesystem;
using wire::SnapshotFileReader;

std::string time_text(uint64_t ms) {
  return format_utc(static_cast<int64_t>(ms / 1000)).value_or(std::to_string(ms) + " ms");
}

Json document_of(const SnapshotFileReader& reader) {
  const wire::SnapshotFileHeader& header = *reader.header();
  Json members = Json::array();
  for (const auto& member : header.members) {
    members.push_back({{"node_id", member.name},
                       {"address", member.address},
                       {"role", member.voter ? "voter" : "learner"}});
  }
  return {{"cluster_id", wire::cluster_id_text(header.cluster)},
          {"node_id", header.node_name},
          {"created", time_text(header.created_ms)},
          {"created_ms", header.created_ms},
          {"revision", header.revision},
          {"compacted_revision", header.compacted_revision},
          {"index", header.last.index.value},
          {"term", header.last.term.value},
          {"keys", reader.keys()},
          {"pairs", reader.pairs()},
          {"bytes", reader.bytes()},
          {"members", std::move(members)}};
}

std::string summary_of(const SnapshotFileReader& reader, bool has_singular = true) {
  return "revision " + std::to_string(reader.header()->revision) + ", " +
         count_text(reader.keys(), "key", has_singular) + ", " + format_bytes(reader.bytes());
}

// Verifies a snapshot download while writing it to a file or stream.  With a key, it encrypts the
// data before writing it.
class Download {
 public:
  Download(Io& io, const std::string& path, seal::KeyPtr key)
      : progress_(io, "snapshot save"), key_(std::move(key)), out_(io.out) {
    progress_.set_total(0, "bytes");
    if (path != "-") file_.emplace(path);
  }

  Status open() { return file_ ? file_->open() : Status(); }

  // Appends the snapshot of the client's keyspace, and returns its size in the output.
  client::Result<uint64_t> add(client::Client& client, const client::ReadOptions& read) {
    start_ = bytes_;
    begin_file();
    Status status;
    const auto saved = client.save_snapshot(read, [&](uint64_t offset, std::string_view bytes) {
      status = write(offset, bytes);
      progress_.update(bytes_);
      return status.ok();
    });
    progress_.finish();
    if (status.ok() && !saved) return saved.error();
    if (status.ok()) status = reader_->finish();
    if (status.ok() && encrypter_) status = output(encrypter_->finish());
    if (!status.ok()) return local_error(status.message());
    server_ = saved->server;
    return bytes_ - start_;
  }
  // These describe the last snapshot.
  const SnapshotFileReader& reader() const { return *reader_; }
  const std::string& server() const { return server_; }

  Status output(Bytes bytes) {
    bytes_ += bytes.size();
    if (file_) return file_->write(bytes);
    return out_ << bytes ? Status() : Status(Code::kIo, "cannot write to standard output");
  }

  Status finish(bool replace) {
    return file_ ? file_->commit(replace) : Status();  // run() checks standard output
  }

 private:
  void begin_file() {
    reader_.emplace();
    if (key_) encrypter_.emplace(key_);
  }

  Status write(uint64_t offset, std::string_view bytes) {
    if (offset == 0 && reader_->bytes() != 0) {
      // The download restarted on another server, whose snapshot is different.
      if (!file_) return {Code::kIo, "the download was interrupted"};
      if (Status s = file_->restart(start_); !s.ok()) return s;
      bytes_ = start_;
      begin_file();
    }
    if (Status s = reader_->feed(bytes); !s.ok()) return s;
    return output(encrypter_ ? encrypter_->feed(bytes) : bytes);
  }

  Progress progress_;
  const seal::KeyPtr key_;
  std::optional<seal::FileWriter> encrypter_;
  std::optional<SnapshotFileReader> reader_;
  std::ostream& out_;  // used if there is no file
  std::optional<tools::DurableOutput> file_;
  uint64_t bytes_ = 0;  // of the output
  uint64_t start_ = 0;  // of the last snapshot in it
  std::string server_;
};

void print_member_table(const wire::SnapshotFileHeader& header, Io& io) {
  Table table({"NAME", "ROLE", "ADDRESS"});
  for (const auto& member : header.members) {
    table.add(
        {{escape(member.name)}, {member.voter ? "voter" : "learner"}, {escape(member.address)}});
  }
  table.print(io.out, io.colours);
}

// Saving would replace such a file.  /dev/stdout is one even if it leads to a regular file.
bool is_special_file(const fs::path& path) {
  std::error_code ignored;
  return fs::exists(path, ignored) && (!fs::is_regular_file(path, ignored) ||
                                       fs::equivalent(path.parent_path(), "/dev", ignored));
}

Status check_snapshot_output(const std::string& path, bool force, const Io& io) {
  if (path == "-") {
    if (!io.out_is_terminal) return Status();
    return invalid("standard output is a terminal: redirect it, or name a file");
  }
  if (is_special_file(path))
    return invalid(path + " is not a regular file; use - for standard output");
  std::error_code ignored;
  if (!force && fs::exists(path, ignored))
    return invalid(path + " already exists; use --force to replace it");
  return Status();
}

void warn_of_omitted_keyspaces(const Options& options, client::Client& client, Io& io) {
  // A stale snapshot must not wait for a leader.
  const bool is_stale = options.read.consistency == client::Consistency::kStale;
  const std::string omitted =
      is_stale ? backup::kUnnamedKeyspaces : backup::omitted_keyspaces(client);
  if (omitted.empty()) return;
  io.err << "Warning: the snapshot has only the keyspace 'default', not " << escape(omitted)
         << ". To save them too, pass --all-keyspaces.\n";
}

int save_all_keyspaces(const Options& options, const seal::KeyPtr& key, Download* download,
                       Io& io) {
  const auto connect = [&](const std::string& name, const std::string& cluster) {
    return client::Client::create(backup::keyspace_options(
        options.client_options(), options.backup.token_dir, name, cluster));
  };
  auto lister = connect("default", options.cluster);
  auto manifest = lister ? backup::fetch_manifest(*lister) : lister.error();
  if (!manifest) return fail(options, io, manifest.error());
  if (Status s = download->output(kClusterSnapshotMagic); !s.ok())
    return fail_locally(options, io, s.message());
  KeyspaceReport report;
  for (backup::ManifestEntry& keyspace : *manifest) {
    auto client = connect(keyspace.name, keyspace.cluster);
    const auto bytes = client ? download->add(*client, options.read) : client.error();
    if (!bytes) {
      client::Error error = bytes.error();
      error.message = "keyspace '" + keyspace.name + "': " + error.message;
      return fail(options, io, error);
    }
    const SnapshotFileReader& reader = download->reader();
    keyspace.bytes = *bytes;
    keyspace.fingerprint = reader.fingerprint();
    report.add(keyspace.name, document_of(reader), summary_of(reader) + '\n');
  }
  Status status = download->output(cluster_snapshot_trailer(*manifest, key));
  if (status.ok()) status = download->finish(options.force);
  if (!status.ok()) return fail_locally(options, io, status.message());
  if (options.file == "-") return kExitDone;
  return print_result(options, io, report.document,
                      report.text + "OK " + count_text(manifest->size(), "keyspace") + '\n');
}

int run_snapshot_save(const Options& options, client::Client& client, Io& io) {
  const bool to_file = options.file != "-";
  if (Status s = check_snapshot_output(options.file, options.force, io); !s.ok())
    return fail_locally(options, io, s.message());
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return fail_locally(options, io, key.status().message());
  Download download(io, options.file, *key);
  if (Status s = download.open(); !s.ok()) return fail_locally(options, io, s.message());
  if (options.all_keyspaces) return save_all_keyspaces(options, *key, &download, io);
  const auto saved = download.add(client, options.read);
  if (!saved) return fail(options, io, saved.error());
  if (Status s = download.finish(options.force); !s.ok())
    return fail_locally(options, io, s.message());
  if (download.reader().has_catalog() && options.keyspace.empty())
    warn_of_omitted_keyspaces(options, client, io);
  if (!to_file) return kExitDone;
  Json document = document_of(download.reader());
  document["server"] = download.server();
  return print_result(options, io, document,
                      "OK " + summary_of(download.reader(), io.out_is_terminal) + '\n');
}

Status read_keyspace_part(SnapshotInput* source, const std::string& name, const seal::KeyPtr& key,
                          Progress* progress, SnapshotFileReader* reader) {
  Status status = source->select(name);
  if (status.ok()) status = source->read(key, progress, reader);
  return status.ok() ? reader->check_feature_level() : status;
}

Status show_all_keyspaces(const Options& options, SnapshotInput* source, const seal::KeyPtr& key,
                          Io& io) {
  KeyspaceReport report;
  for (const backup::ManifestEntry& keyspace : source->manifest()) {
    SnapshotFileReader reader;
    Progress progress(io, "snapshot status");
    const Status status = read_keyspace_part(source, keyspace.name, key, &progress, &reader);
    if (!status.ok()) return in_keyspace(keyspace.name, status);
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
  SnapshotFileReader first;
  if (Status s = source->read(key, &progress, &first); !s.ok()) return s;
  if (Status s = first.check_feature_level(); !s.ok())
    return invalid(options.file + ": " + s.message());
  const Result<uint64_t> revision = new_revision(options, first.header()->revision);
  if (Status s = revision ? tools::make_folders(dir) : revision.status(); !s.ok()) return s;
  plan.fingerprint = first.fingerprint();
  plan.revision = *revision;
  if (Status s = write_plan(dir, plan); !s.ok()) return s;
  tools::DurableOutput copy = restore_output(dir, wire::kRestoreFileName);
  if (Status s = copy.open(); !s.ok()) return s;
  const auto write = [&](std::string_view bytes) { return copy.write(bytes); };
  if (Status s = source->read(key, &progress, reader, write); !s.ok()) return s;
  if (Status s = copy.commit(options.force); !s.ok()) return s;
  return plan.revision;
}

Status restore_whole_snapshot(const Options& options, SnapshotInput* source,
                              const seal::KeyPtr& key, Io& io) {
  // A damaged file must not destroy the earlier restore that --force replaces.
  for (const backup::ManifestEntry& keyspace : source->manifest()) {
    if (!options.force || std::ranges::count(options.restore.skipped_keyspaces, keyspace.name) != 0)
      continue;
    SnapshotFileReader reader;
    Progress progress(io, "snapshot restore");
    const Status status = read_keyspace_part(source, keyspace.name, key, &progress, &reader);
    if (!status.ok()) return not_restored(keyspace.name, status);
  }
  const auto place = [&](const backup::ManifestEntry& keyspace, const fs::path& dir,
                         RestorePlan plan, KeyspaceReport* report) -> Status {
    if (Status s = source->select(keyspace.name); !s.ok()) return s;
    SnapshotFileReader reader;
    const auto revision = place_snapshot(options, source, key, dir, std::move(plan), &reader, io);
    if (!revision) return revision.status();
    Json document = document_of(reader);
    document["new_revision"] = *revision;
    report->add(keyspace.name, document, summary_of(reader) + '\n');
    return Status();
  };
  return restore_all_keyspaces(options, source->manifest(), io, place);
}

Status run_snapshot_restore(const Options& options, Io& io) {
  const fs::path dir = options.data_dir;
  const std::string path = (dir / wire::kRestoreFileName).string();
  if (Status s = check_data_dir(options, /*has_keyspaces=*/true); !s.ok()) return s;
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return key.status();
  Result<SnapshotInput> source = SnapshotInput::open(options, *key, io, /*is_read_twice=*/true);
  if (!source) return source.status();
  if (source->needs_selection() && options.as_keyspace.empty())
    return restore_whole_snapshot(options, &*source, *key, io);
  if (options.all_keyspaces) return source->named(invalid("it was saved without --all-keyspaces"));
  if (Status s = check_data_dir(options, /*has_keyspaces=*/false); !s.ok()) return s;
  if (source->is_etcd()) return restore_etcd_file(options, *source, *key, io);
  SnapshotFileReader reader;
  RestoreTarget target(options);
  const auto revision = place_snapshot(options, &*source, *key, target.path(), {}, &reader, io);
  if (!revision) return revision.status();
  if (Status s = target.commit(io); !s.ok()) return s;
  if (options.format == Format::kJson) {
    Json document = document_of(reader);
    document["path"] = path;
    document["new_revision"] = *revision;
    print_json(document, io.out);
  } else {
    io.out << "OK " << summary_of(reader, io.out_is_terminal) << " in " << escape(path) << '\n'
           << next_step(options, *revision, kStartAfterRestore)
           << "Then take a new backup: restoring this one again needs a larger --revision-gap.\n";
    if (*key) io.out << "The copy is encrypted: set encryption.restore_key to its key.\n";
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
  convert.callback([&options] {
    require(!options.output.empty(), "OUTPUT is empty");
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
  CLI::App& save = add_command(snapshot, options, "save", run_snapshot_save,
                               "Download a point-in-time snapshot to a file and verify it");
  add_file(save, "Output file; - writes to standard output");
  save.add_flag("--force", options.force, "Overwrite an existing file");
  add_consistency(save, options);
  add_all_keyspaces(save, options, "Save every keyspace with its settings");
  add_token_dir(save, options);
  save.callback([&options] {
    require(!options.all_keyspaces || options.protocol == Protocol::kHttp,
            "--all-keyspaces needs --protocol http");
    require(options.file != "-" || options.format != Format::kJson,
            "--format json cannot be used when FILE is standard output");
  });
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
                 "Advance the revision by N, to avoid reusing revisions that the old cluster "
                 "created after the snapshot (default: 1000000000; for a file of etcd: 0)");
  restore
      .add_flag("--keep-revisions", options.keep_revisions,
                "Continue from the snapshot's revision. Use only for a planned migration with no "
                "writes after the snapshot")
      ->excludes(gap);
  add_restore_target(restore, options);
  add_restore_of_all(restore, options);
  CLI::App& convert = add_command(snapshot, options, "convert", offline<run_snapshot_convert>,
                                  "Convert a snapshot file for etcdutl snapshot restore (offline)");
  add_source(convert);
  add_convert_options(convert, options);
}

}  // namespace kvstore::cli
