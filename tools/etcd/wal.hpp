// Checks that a member's database has all writes of its write-ahead log.  etcd acknowledges a write
// once it is in the log, and commits the database up to 100 ms later.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "etcd/archive.hpp"
#include "etcd/file.hpp"

namespace kvstore::etcd {

// A file in member/wal.
struct WalFile {
  std::string name;
  std::function<Status(tools::ByteSink)> read;
};

// These return the files that belong to a database, or nullopt if it was taken out of its data
// directory.  The second is for a zip file, and duplicates `fd`.
std::optional<std::vector<WalFile>> find_wal(const std::string& database);
std::optional<std::vector<WalFile>> find_wal(int fd, std::span<const ArchivedFile> files,
                                             const ArchivedFile& database);

// Fails if the database may lack a write of the log, or if the log is missing or damaged.
Status check_wal(const File& database, std::vector<WalFile> files);

}  // namespace kvstore::etcd
