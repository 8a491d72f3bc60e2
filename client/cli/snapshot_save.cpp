#include "snapshot_save.hpp"

#include <filesystem>
#include <optional>

#include "all_keyspaces.hpp"
#include "backup/omitted_keyspaces.hpp"
#include "commands_backup.hpp"
#include "common/durable_output.hpp"
#include "exit_code.hpp"
#include "progress.hpp"
#include "seal/sealed_file.hpp"
#include "snapshot_summary.hpp"

namespace kvstore::cli {
namespace {

namespace fs = std::filesystem;
using wire::SnapshotFileReader;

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

// Saving would replace such a file.  /dev/stdout is one even if it leads to a regular file.
bool is_special_file(const fs::path& path) {
  std::error_code ignored;
  return fs::exists(path, ignored) && (!fs::is_regular_file(path, ignored) ||
                                       fs::equivalent(path.parent_path(), "/dev", ignored));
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

}  // namespace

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

void add_snapshot_save(CLI::App& snapshot, Options& options) {
  CLI::App& save = add_command(snapshot, options, "save", run_snapshot_save,
                               "Download a point-in-time snapshot to a file and verify it");
  save.add_option("FILE", options.file, "Output file; - writes to standard output")
      ->required()
      ->type_name("FILE");
  add_backup_key(save, options, "FILE is");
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
}

}  // namespace kvstore::cli
