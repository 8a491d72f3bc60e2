// Reads gzip and zip files, in which k3s, RKE and backup scripts keep snapshots.
// Errors: CORRUPT, UNSUPPORTED, and those of the file system and the sink.
#pragma once

#include <string>
#include <vector>

#include "common/scratch_file.hpp"
#include "etcd/bolt.hpp"

namespace kvstore::etcd {

// This many bytes reveal the format of a file.
inline constexpr size_t kHeadBytes = 512;

// Returns "gzip", "zip", "zstd", "tar" and so on, or "" for a file of another kind.
Bytes archive_format(Bytes head);

struct ArchivedFile {
  enum class Method { kStored, kDeflate, kGzip };
  Method method = Method::kGzip;
  Extent data;
  uint32_t crc32 = 0;  // gzip has its own in the data
  std::string name = {};
};

// `fd` is a regular file of this size.
Result<std::vector<ArchivedFile>> list_zip(int fd, uint64_t bytes);
// Delivers the content, and then verifies its checksum.
Status extract(int fd, const ArchivedFile& file, tools::ByteSink sink);

}  // namespace kvstore::etcd
