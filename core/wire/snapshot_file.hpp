// The snapshot file, which users download as a backup and restore a cluster from.  It consists of a
// header followed by a snapshot stream (snapshot_stream.hpp).  The stream's checksum chain starts
// from the header's checksum, which binds the two together.
//
// A file saved through etcd's API has a suffix: zeros up to a multiple of 512 bytes, and a SHA-256.
// The reader does not verify this digest, because the checksums already cover all data.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "kv/types.hpp"
#include "raft/types.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::wire {

// The highest revision at which a restored state can begin.
inline constexpr uint64_t kRestoredRevisionMax = kv::kBumpRevisionMax;

// A member of the original cluster.  For information only: a restored cluster starts with a single
// new member.
struct SnapshotFileMember {
  uint64_t id = 0;
  std::string name;
  std::string address;
  bool voter = false;
  bool operator==(const SnapshotFileMember&) const = default;
};

struct SnapshotFileHeader {
  std::array<uint8_t, 16> cluster{};
  uint64_t node = 0;  // the node that took the snapshot
  std::string node_name;
  bool is_node_encrypted = false;  // it has encryption at rest; versions before 0.4.0 do not tell
  uint64_t created_ms = 0;         // since 1970, by that node's clock
  raft::LogId last;                // last applied entry
  uint64_t revision = 0;
  uint64_t compacted_revision = 0;  // oldest readable revision
  std::vector<SnapshotFileMember> members;
  bool operator==(const SnapshotFileHeader&) const = default;
};

inline constexpr uint32_t kSnapshotFileFormat = 1;
inline constexpr size_t kSnapshotFileHeaderBytesMax = 1 << 20;

using kv::kRevisionGap;

std::string encode_snapshot_file_header(const SnapshotFileHeader& header);
// Returns the initial checksum for the stream that follows this encoded header.
uint32_t snapshot_file_chain(Bytes encoded_header);

// Reads and verifies a snapshot file in pieces of any size, and delivers its pairs in order.
// Buffers at most one frame.
// Lifecycle: feed() each piece, then finish().  After an error every call returns it again.
class SnapshotFileReader {
 public:
  // The optional `sink` receives the pairs.
  explicit SnapshotFileReader(SnapshotReader::Sink sink = {}) : sink_(std::move(sink)) {}
  SnapshotFileReader(const SnapshotFileReader&) = delete;
  SnapshotFileReader& operator=(const SnapshotFileReader&) = delete;

  // CORRUPT if the input is damaged or not a snapshot file; UNSUPPORTED for a newer format.
  Status feed(Bytes piece);
  // CORRUPT unless the file was complete.
  Status finish();

  // Null until the header has been read.
  const SnapshotFileHeader* header() const { return header_ ? &*header_ : nullptr; }
  // The header's checksum, which identifies the file. 0 until the header has been read.
  uint32_t fingerprint() const { return fingerprint_; }
  uint64_t keys() const { return keys_; }  // user keys at the latest revision
  // True if the cluster has had other keyspaces.  The file never has their data.
  bool has_catalog() const { return has_catalog_; }
  // Call after finish().  UNSUPPORTED if the data requires another version of kvstore.
  Status check_feature_level() const;
  uint64_t pairs() const { return stream_ ? stream_->pairs() : 0; }
  uint64_t bytes() const { return bytes_; }  // bytes fed so far

 private:
  Status take_header(Bytes* piece);
  Status take_suffix(Bytes piece);
  uint64_t padding_bytes() const;
  Status take_pairs(std::span<const SnapshotPair> pairs);

  SnapshotReader::Sink sink_;
  std::string buffer_;  // the incomplete header
  std::optional<SnapshotFileHeader> header_;
  std::optional<SnapshotReader> stream_;
  Status status_;
  uint32_t fingerprint_ = 0;
  uint64_t keys_ = 0;
  uint32_t feature_level_ = kv::kFeatureLevelMin;
  bool has_known_records_ = true;
  bool has_catalog_ = false;
  uint64_t bytes_ = 0;
  uint64_t suffix_bytes_ = 0;  // included in bytes_
};

}  // namespace kvstore::wire
