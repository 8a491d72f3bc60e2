// The SYNCED file records a position up to which the log is known to be durable.
//
// A last frame with a zeroed sector is either an interrupted write or an acknowledged write that
// was damaged later.  Recovery uses this file to distinguish the two.
#pragma once

#include <cstdint>
#include <string>

#include <kvstore/sdk/file.hpp>

namespace kvstore::log_file {

// Concurrency: used only by the log's writer.
// Errors: only a write that fails with EIO throws.  The log works with a missing or outdated file,
// but may then mistake damage to the last frame for an interrupted write.
class SyncedMark {
 public:
  static constexpr const char* kName = "SYNCED";

  SyncedMark() = default;
  // Opens or creates the file.
  explicit SyncedMark(const std::string& dir);

  // Returns true if a log that ends at offset `end` of `segment` contains all synced frames.
  bool is_reached(uint64_t log_id, uint32_t segment, uint64_t end) const;
  uint64_t end() const { return found_.end; }

  // Records that the frames up to this position are durable.  The file is not synced.  After a
  // power failure it may hold an older position, which is still a valid lower bound.
  void set(uint64_t log_id, uint32_t segment, uint64_t end);

 private:
  // The layout is the same on disk and in memory.
  struct Record {
    uint64_t log_id;
    uint64_t end;
    uint32_t segment;
    uint32_t crc32c;  // covers the preceding fields
  };

  sdk::Fd fd_;
  Record found_{};
};

}  // namespace kvstore::log_file
