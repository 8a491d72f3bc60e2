// The FILE of snapshot status, restore and convert.
#pragma once

#include <istream>
#include <memory>
#include <optional>
#include <string>

#include "backup/manifest.hpp"
#include "etcd/wal.hpp"
#include "progress.hpp"
#include "seal/cipher.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::cli {

// A snapshot of all keyspaces is this magic, a snapshot file for each, and this trailer.
// tools/backup/README.md has the format.
inline constexpr Bytes kClusterSnapshotMagic = "KVSCLST\n";
std::string cluster_snapshot_trailer(const backup::Manifest& manifest, const seal::KeyPtr& key);

// A snapshot of kvstore or a file of etcd, which may be compressed or come from a pipe.  Where
// needed, it is copied to a temporary file.
class SnapshotInput {
 public:
  // "-" is standard input.  Without `is_read_twice`, read() may be called only once.  Errors name
  // the file.
  static Result<SnapshotInput> open(const std::string& path, Io& io, bool is_read_twice = false);

  // Like open(), for FILE.  In a snapshot of all keyspaces, it reads the manifest, and selects
  // --keyspace if that is given.
  static Result<SnapshotInput> open(const Options& options, const seal::KeyPtr& key, Io& io,
                                    bool is_read_twice = false);

  // True for a snapshot of all keyspaces, until one is selected.
  bool needs_selection() const { return head_.starts_with(kClusterSnapshotMagic) && !part_; }
  const backup::Manifest& manifest() const { return manifest_; }
  // Makes read() deliver this keyspace.  Fails if the file lacks it.
  Status select(const std::string& keyspace);
  // Returns those of the selected keyspace, or "" if the file has none.
  std::string settings() const { return part_ ? part_->settings : ""; }

  bool is_etcd() const { return etcd::Bolt::has_magic(head_); }
  // Requires is_etcd().
  Result<etcd::File> open_etcd() const { return etcd::File::open(fd()); }
  // The write-ahead log, if the content is the database in a data directory of etcd.
  const std::optional<std::vector<etcd::NamedFile>>& etcd_wal() const { return etcd_wal_; }
  // Decrypts a whole snapshot of kvstore and feeds it to `reader`.  Also passes the encrypted bytes
  // to `sink`, if set.  Errors other than those of `sink` name the file.
  Status read(const seal::KeyPtr& key, Progress* progress, wire::SnapshotFileReader* reader,
              const std::function<Status(Bytes)>& sink = {});

  // Prefixes the message of an error with the name of the file.
  Status named(const Status& status) const;

 private:
  Status open_source(const std::string& path, Io& io);
  Status read_stream(tools::ByteSink sink);
  Status copy_from(FunctionRef<Status(tools::ByteSink)> source);
  Status unpack();
  Status read_trailer(const seal::KeyPtr& key);
  Status read_part(tools::ByteSink sink);
  int fd() const { return copy_ ? copy_->fd() : file_.get(); }

  std::string name_;
  std::string head_;    // the first bytes of the content
  uint64_t bytes_ = 0;  // 0 for a stream
  sdk::Fd file_;
  std::optional<tools::ScratchFile> copy_;
  std::unique_ptr<std::istream> stream_;  // the bytes after head_, unless there is a file
  std::optional<std::vector<etcd::NamedFile>> etcd_wal_;
  backup::Manifest manifest_;
  std::optional<backup::ManifestEntry> part_;  // the selected keyspace
  uint64_t part_offset_ = 0;
};

}  // namespace kvstore::cli
