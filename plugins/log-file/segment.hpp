// A segment is one file of the log: a header block, followed by frames.  A frame holds the records
// of one disk write.  Recovery keeps or discards a frame as a whole.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/abi/log.h>
#include <kvstore/sdk/crc32c.hpp>

#include "block_file.hpp"
#include "contents.hpp"

namespace kvstore::log_file {

// Numbers are little-endian.  Structs have the same layout on disk and in memory.
struct SegmentHeader {
  uint64_t magic;
  uint64_t log_id;        // random, the same in all segments of a log
  uint32_t number;        // starts at 1
  uint32_t is_continued;  // 1: another segment follows
  uint64_t end;           // end offset of the frames; 0 while the segment is open
  kvs_hard_state hard;    // hard, base, last: the state of the log before the first frame
  kvs_log_id base;
  kvs_log_id last;
  uint32_t reserved;
  uint32_t crc32c;  // covers the preceding fields
};
static_assert(sizeof(SegmentHeader) == 96);

// Frames are aligned to the size of this header, so that it never crosses a sector boundary.
struct FrameHeader {
  uint64_t log_id;
  uint32_t segment;
  uint32_t offset;
  uint64_t records_bytes;
  uint32_t records_crc32c;
  uint32_t crc32c;  // covers the preceding fields
};
static_assert(sizeof(FrameHeader) == 32);

constexpr uint64_t kFrameUnit = sizeof(FrameHeader);

using sdk::crc32c;

// A buffered file reader with read-ahead.
class Window {
 public:
  explicit Window(const BlockFile& file) : file_(&file) {}
  // Returns `bytes` bytes at offset `at`, valid until the next call.  `ahead` is the number of
  // further bytes that the caller expects to read.
  const char* get(uint64_t at, size_t bytes, size_t ahead);

 private:
  const BlockFile* file_;
  uint64_t begin_ = 0;
  BlockBuffer buffer_;
};

class Segment {
 public:
  // Creates a segment whose header describes `contents`.  File and name are durable on return.
  Segment(const std::string& dir, uint64_t log_id, uint32_t number, const Contents& contents);
  // Opens an existing segment.  Throws CORRUPT if its header is damaged.
  Segment(const std::string& dir, uint32_t number);

  static std::string name(uint32_t number);

  const SegmentHeader& header() const { return header_; }
  BlockFile& file() { return file_; }

  // Records the end offset of the frames in the header.
  void close(uint64_t end, bool is_continued);

  // Prepares the last segment for appending.  `end` is the result of replay().  Returns the last
  // partial block.
  BlockBuffer reopen(uint64_t end);

  // Applies every record to `contents`, and returns the end offset of the frames.  Ignores a
  // partially written last frame.  Describes the first other damage in `damage`, if that is empty,
  // and goes on with the next intact frame unless `stops`.
  uint64_t replay(Contents* contents, bool stops, std::string* damage);

 private:
  void write_header();
  bool is_frame_header(const FrameHeader& frame, uint64_t at) const;
  // Returns 0 if there is none.
  uint64_t next_frame_after(uint64_t at) const;
  void apply_frame(uint64_t at, std::string_view records, Contents* contents) const;

  BlockFile file_;
  SegmentHeader header_{};
  uint64_t last_frame_ = kBlockBytes;  // offset of the last frame that replay() found
};

}  // namespace kvstore::log_file
