// Checks that a member's database has all writes of its write-ahead log.  etcd acknowledges a write
// once it is in the log, and commits the database up to 100 ms later.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "etcd/archive.hpp"
#include "etcd/file.hpp"

namespace kvstore::etcd {

// These return the files that belong to a database, or nullopt if it was taken out of its data
// directory.  The second is for a zip file.
std::optional<std::vector<NamedFile>> find_wal(const std::string& database);
std::optional<std::vector<NamedFile>> find_wal(std::span<const NamedFile> files,
                                               const std::string& database);

// Fails if the database may lack a write of the log, or if the log is missing or damaged.
Status check_wal(const File& database, std::vector<NamedFile> files);

}  // namespace kvstore::etcd
