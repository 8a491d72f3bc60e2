#include "snapshot_save.hpp"

#include <filesystem>
#include <optional>

#include <fmt/format.h>

#include "all_keyspaces.hpp"
#include "commands_backup.hpp"
#include "common/durable_output.hpp"
#include "common/plaintext.hpp"
#include "exit_code.hpp"
#include "progress.hpp"
#include "seal/sealed_file.hpp"
#include "snapshot_input.hpp"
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
      : progress_(io, "snapshot save", 0, "bytes"), key_(std::move(key)), out_(io.out) {
    if (path != "-") file_.emplace(path);
  }

  Status open() { return file_ ? file_->open() : Status(); }

  // Appends the snapshot of the client's keyspace.  After an error, a file has no part of it.
  std::optional<client::Error> add(client::Client& client, const client::ReadOptions& read) {
    start_ = bytes_;
    begin_file();
    Status status;
    const auto saved = client.save_snapshot(read, [&](uint64_t offset, std::string_view bytes) {
      status = write(offset, bytes);
      progress_.update(bytes_);
      return status.ok();
    });
    progress_.finish();
    if (status.ok() && saved) status = reader_->finish();
    if (status.ok() && saved && encrypter_) status = output(encrypter_->finish());
    if (status.ok() && saved) {
      server_ = saved->server;
      return std::nullopt;
    }
    if (file_) discard();
    return status.ok() ? saved.error() : local_error(status.message());
  }
  // These describe the last snapshot.
  const SnapshotFileReader& reader() const { return *reader_; }
  const std::string& server() const { return server_; }

  uint64_t bytes() const { return bytes_; }
  // The first error of the output, after which nothing more is written.
  const Status& status() const { return status_; }

  Status output(Bytes bytes) {
    if (!status_.ok()) return status_;
    bytes_ += bytes.size();
    if (file_) return status_ = file_->write(bytes);
    if (!(out_ << bytes)) status_ = {Code::kIo, "cannot write to standard output"};
    return status_;
  }

  Status finish(const std::string& path, bool replace) {
    return file_ ? file_->commit_as(path, replace) : Status();  // run() checks standard output
  }

 private:
  void begin_file() {
    reader_.emplace();
    if (key_) encrypter_.emplace(key_);
  }

  void discard() {
    if (status_.ok()) status_ = file_->restart(start_);
    bytes_ = start_;
  }

  Status write(uint64_t offset, std::string_view bytes) {
    if (offset == 0 && reader_->bytes() != 0) {
      // The download restarted on another server, whose snapshot is different.
      if (!file_) return {Code::kIo, "the download was interrupted"};
      discard();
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
  Status status_;
};

// Saving would replace such a file.  /dev/stdout is one even if it leads to a regular file.
bool is_special_file(const fs::path& path) {
  std::error_code ignored;
  return fs::exists(path, ignored) && (!fs::is_regular_file(path, ignored) ||
                                       fs::equivalent(path.parent_path(), "/dev", ignored));
}

// One run of the command, after its output has been opened.
class SnapshotSaver {
 public:
  SnapshotSaver(const Options& options, seal::KeyPtr key, Download* download, Io& io)
      : options_(options), key_(std::move(key)), download_(*download), io_(io) {}

  // Returns the exit code.
  int run();

 private:
  client::Result<client::Client> connect(const std::string& name, const std::string& cluster) const;
  std::optional<client::Error> check_encryption(client::Client& client) const;
  std::optional<client::Error> add(const backup::ManifestEntry& keyspace);
  int save_one(client::Client& client);
  // `default_error` is set if `default` is already known to be unreadable.
  int save_all(backup::Manifest manifest, const std::optional<client::Error>& default_error);

  const Options& options_;
  const seal::KeyPtr key_;
  Download& download_;
  Io& io_;
};

client::Result<client::Client> SnapshotSaver::connect(const std::string& name,
                                                      const std::string& cluster) const {
  client::ClientOptions own =
      backup::keyspace_options(options_.client_options(), options_.backup.token_dir, name, cluster);
  if (options_.protocol == Protocol::kGrpc) {
    if (name != "default")
      return local_error("a gRPC port serves one keyspace: use --protocol http");
    own.keyspace.clear();
  }
  return client::Client::create(own);
}

std::optional<client::Error> SnapshotSaver::check_encryption(client::Client& client) const {
  return key_ || options_.allows_plaintext ? std::nullopt : tools::check_plaintext(client);
}

// A node of `default` may not know that the nodes of another keyspace are encrypted.
std::optional<client::Error> SnapshotSaver::add(const backup::ManifestEntry& keyspace) {
  auto client = connect(keyspace.name, keyspace.cluster);
  if (!client) return client.error();
  if (auto error = check_encryption(*client)) return error;
  return download_.add(*client, options_.read);
}

int SnapshotSaver::save_one(client::Client& client) {
  if (const auto error = download_.add(client, options_.read)) return fail(options_, io_, *error);
  if (Status s = download_.finish(options_.file, options_.force); !s.ok())
    return fail_locally(options_, io_, s.message());
  if (options_.file == "-") return kExitDone;
  Json document = document_of(download_.reader());
  document["server"] = download_.server();
  return print_result(options_, io_, document,
                      "OK " + summary_of(download_.reader(), io_.out_is_terminal) + '\n');
}

int SnapshotSaver::save_all(backup::Manifest manifest,
                            const std::optional<client::Error>& default_error) {
  Status status = download_.output(kClusterSnapshotMagic);
  KeyspaceReport report;
  std::optional<client::Error> first;
  std::vector<std::string> problems;
  for (backup::ManifestEntry& keyspace : manifest) {
    const uint64_t start = download_.bytes();
    const auto error = default_error && keyspace.name == "default" ? default_error : add(keyspace);
    if (status = download_.status(); !status.ok())
      return fail_locally(options_, io_, status.message());
    keyspace.bytes = download_.bytes() - start;
    if (error) {
      if (!first) first = error;
      problems.push_back(fmt::format("keyspace '{}': {}", keyspace.name, error->message));
      continue;
    }
    const SnapshotFileReader& reader = download_.reader();
    keyspace.fingerprint = reader.fingerprint();
    report.add(keyspace.name, document_of(reader), summary_of(reader) + '\n');
  }
  if (first) first->message = fmt::to_string(fmt::join(problems, "; "));
  if (first && problems.size() == manifest.size()) return fail(options_, io_, *first);
  // The file that --force would replace may have the only copy of a missing keyspace.
  std::error_code ignored;
  const bool keeps_old = first && fs::exists(options_.file, ignored);
  const std::string path = options_.file + (keeps_old ? ".partial" : "");
  status = download_.output(cluster_snapshot_trailer(manifest, key_));
  if (status.ok()) status = download_.finish(path, options_.force);
  if (!status.ok()) return fail_locally(options_, io_, status.message());
  if (first) {
    first->message += fmt::format("; the other keyspaces were saved to {}",
                                  options_.file == "-" ? "standard output" : path);
    return fail(options_, io_, *first);
  }
  if (options_.file == "-") return kExitDone;
  return print_result(options_, io_, report.document,
                      report.text + "OK " + count_text(manifest.size(), "keyspace") + '\n');
}

int SnapshotSaver::run() {
  const std::string& named =
      options_.protocol == Protocol::kGrpc ? options_.keyspaces.keyspace.name : options_.keyspace;
  auto client = connect(named.empty() ? "default" : named, options_.cluster);
  if (!client) return fail(options_, io_, client.error());
  if (const auto error = check_encryption(*client)) return fail(options_, io_, *error);
  if (!options_.keyspace.empty()) return save_one(*client);
  auto status = client->status();
  if (!status) return fail(options_, io_, status.error());
  const Json described = Json::parse(status->json, nullptr, false);
  // With gRPC, the port of another keyspace is the only way to name that keyspace.
  if (described.contains("group") && !named.empty())
    return fail_locally(options_, io_, "this gRPC port does not serve the keyspace 'default'");
  if (described.contains("group") || !named.empty()) return save_one(*client);

  // A stale snapshot must not wait for a leader.
  const bool is_stale = options_.read.consistency == client::Consistency::kStale;
  const bool has_others = described.contains("other_keyspaces");
  client::Result<backup::Manifest> manifest =
      backup::Manifest{{"default", status->cluster_id, "{}"}};
  if (const auto known = is_stale ? backup::known_manifest(*status) : std::nullopt) {
    manifest = *known;
  } else if (!is_stale || has_others) {
    manifest = backup::fetch_manifest(*client);
  }
  if (manifest && manifest->size() == 1 && !options_.all_keyspaces) return save_one(*client);
  if (manifest) return save_all(std::move(*manifest), std::nullopt);

  client::Error error = manifest.error();
  if (!has_others) return fail(options_, io_, error);
  status = client->status();
  if (auto known = status ? backup::known_manifest(*status) : std::nullopt)
    return save_all(std::move(*known), is_stale ? std::nullopt : std::optional(error));
  error.message = "cannot list the keyspaces, so save each with --keyspace: " + error.message;
  return fail(options_, io_, error);
}

int run_snapshot_save(const Options& options, client::Client&, Io& io) {
  if (Status s = check_snapshot_output(options.file, options.force, io); !s.ok())
    return fail_locally(options, io, s.message());
  const Result<seal::KeyPtr> key = read_key_file(options);
  if (!key) return fail_locally(options, io, key.status().message());
  Download download(io, options.file, *key);
  if (Status s = download.open(); !s.ok()) return fail_locally(options, io, s.message());
  return SnapshotSaver(options, *key, &download, io).run();
}

}  // namespace

std::optional<client::Error> save_snapshot_file(client::Client& client, const std::string& path,
                                                Io& io) {
  Download download(io, path, nullptr);
  if (Status s = download.open(); !s.ok()) return local_error(s.message());
  if (auto error = download.add(client, {})) return error;
  if (Status s = download.finish(path, /*replace=*/false); !s.ok()) return local_error(s.message());
  return std::nullopt;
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

void add_snapshot_save(CLI::App& snapshot, Options& options) {
  CLI::App& save = add_command(snapshot, options, "save", run_snapshot_save,
                               "Download a snapshot of all keyspaces to a file and verify it");
  save.add_option("FILE", options.file, "Output file; - writes to standard output")
      ->required()
      ->type_name("FILE");
  add_backup_key(save, options, "FILE is");
  save.add_flag("--force", options.force, "Overwrite an existing file");
  add_consistency(save, options);
  add_all_keyspaces(save, options, "Save every keyspace, even if KVSTORE_KEYSPACE is set");
  add_copy_options(save, options);
  save.callback([&options] {
    require(!options.all_keyspaces || options.protocol == Protocol::kHttp,
            "--all-keyspaces needs --protocol http");
    require(options.file != "-" || options.format != Format::kJson,
            "--format json cannot be used when FILE is standard output");
    // A gRPC client takes no keyspace, so the command compares this one with that of the port.
    if (options.protocol == Protocol::kGrpc && options.keyspace == "default")
      options.keyspaces.keyspace.name = std::exchange(options.keyspace, "");
  });
}

}  // namespace kvstore::cli
