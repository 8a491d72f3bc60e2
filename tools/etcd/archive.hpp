// Reads gzip and zip files, in which k3s, RKE and backup scripts keep snapshots.
// Errors: CORRUPT, UNSUPPORTED, and those of the file system and the sink.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/scratch_file.hpp"

namespace kvstore::etcd {

// This many bytes reveal the format of a file.
inline constexpr size_t kHeadBytes = 512;

struct NamedFile {
  std::string name;
  // Delivers the content.  In an archive, it then verifies the checksum.
  std::function<Status(tools::ByteSink)> read;
};

bool is_archive(Bytes head);
// `fd` is a regular file with this head, and may be closed afterwards.
Result<std::vector<NamedFile>> open_archive(int fd, Bytes head);

}  // namespace kvstore::etcd
