#include "etcd/file.hpp"

#include <cerrno>
#include <filesystem>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/codec.hpp"
#include "seal/sha256.hpp"

namespace kvstore::etcd {
namespace {

// A snapshot is a database followed by its SHA-256.  Only its size reveals that.
constexpr uint64_t kSectorBytes = 512;
constexpr size_t kVersionBytesShown = 32;

Status check_digest(int fd, uint64_t data_bytes) {
  seal::Sha256 digest;
  std::string stored;
  Status read = tools::read_all(fd, "cannot read the file", [&](Bytes piece) {
    const Bytes data = piece.substr(0, data_bytes);
    data_bytes -= data.size();
    digest.add(data);
    stored += piece.substr(data.size(), seal::kSha256Bytes - stored.size());
    return Status();
  });
  if (!read.ok()) return read;
  if (stored == digest.finish()) return Status();
  return corrupt("the snapshot is damaged: wrong SHA-256");
}

Status check_schema(const Bolt& bolt) {
  const Result<std::string> version = bolt.get("meta", "storageVersion");
  if (!version) return version.status();
  bool is_known = version->empty();  // etcd writes it from 3.6 on
  for (const Bytes known : {"3.5.", "3.6.", "3.7."}) is_known |= version->starts_with(known);
  if (!is_known) {
    return {Code::kUnsupported,
            "storage version '" + version->substr(0, kVersionBytesShown) +
                "' is unknown: this program reads the files of etcd 3.4 to 3.7"};
  }
  // Otherwise a damaged name could turn auth off.
  for (const std::string name : {"key", "meta", "lease", "auth", "authRoles", "authUsers"}) {
    if (!bolt.has_bucket(name))
      return corrupt("the bucket '" + name + "' is missing: the file is damaged or not from etcd");
  }
  return Status();
}

}  // namespace

std::optional<std::string> find_file(const std::string& path) {
  std::error_code ignored;
  std::string database = std::filesystem::path(path) / "member/snap/db";
  if (std::filesystem::is_regular_file(database, ignored)) return database;
  // Opening and closing a pipe would end its writer.
  if (!std::filesystem::is_regular_file(path, ignored)) return std::nullopt;
  const sdk::Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  return Bolt::has_magic(fd.get()) ? std::optional(path) : std::nullopt;
}

Result<File> File::open(int fd) {
  // Other errors mean that the file system has no locks, so etcd cannot run on it.
  if (::flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    return Status(Code::kBusy,
                  "etcd is using this file: stop etcd, or use a file from 'etcdctl snapshot save'");
  }
  sdk::Fd own(::fcntl(fd, F_DUPFD_CLOEXEC, 0));
  struct stat info {};
  if (own.get() < 0 || ::fstat(fd, &info) != 0) return tools::file_error("cannot open the file");
  const auto bytes = static_cast<uint64_t>(info.st_size);
  const bool is_snapshot = bytes % kSectorBytes == seal::kSha256Bytes;
  const uint64_t data_bytes = bytes - (is_snapshot ? seal::kSha256Bytes : 0);
  Result<Bolt> bolt = Bolt::open(own.get(), data_bytes);
  Status status = bolt.status();
  if (status.ok() && is_snapshot) status = check_digest(fd, data_bytes);
  if (status.ok()) status = check_schema(*bolt);
  if (!status.ok()) return status;
  return File(std::move(own), std::move(*bolt), bytes, is_snapshot);
}

Result<uint64_t> File::applied_index() const {
  const Result<std::string> value = bolt_.get("meta", "consistent_index");
  if (!value) return value.status();
  return value->size() == sizeof(uint64_t) ? read_be64(value->data()) : uint64_t{0};
}

}  // namespace kvstore::etcd
