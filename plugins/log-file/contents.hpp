// The record format, and the in-memory index that is built from the records.
#pragma once

#include <cstdint>
#include <deque>
#include <string_view>

#include <kvstore/abi/log.h>

namespace kvstore::log_file {

enum class RecordKind : uint8_t {
  kHardState = 1,  // term, index: voted_for, data: commit in 8 bytes
  kTruncate = 2,   // index: the first entry to remove
  kEntry = 3,      // all fields
  kBase = 4,       // term, index: the last entry that was compacted away
  kReset = 5       // term, index: the new base; all entries are removed
};

// Precedes the data of each record.  The layout is the same on disk and in memory.
struct RecordHeader {
  RecordKind kind;
  uint8_t group;  // 0; other numbers are reserved for logs that share their files
  uint16_t reserved;
  uint32_t entry_kind;
  uint32_t entry_crc32c;
  uint32_t data_bytes;
  uint64_t term;
  uint64_t index;
};
static_assert(sizeof(RecordHeader) == 32);

// The location of an entry's record.  Segment 0 means that the record is gone or damaged.  Term 0
// means that its term is unknown too.
struct Place {
  uint64_t term;
  uint32_t segment;
  uint32_t offset;
  uint32_t data_bytes;
};

// The state of the log after the records applied so far.
struct Contents {
  kvs_hard_state hard{};
  kvs_log_id base{};
  std::deque<Place> places;  // for entries base.index + 1, base.index + 2, ...

  kvs_log_id last() const;
  // `index` must be in base.index..last().index.
  uint64_t term(uint64_t index) const;
  const Place& place(uint64_t index) const { return places[index - base.index - 1]; }
  // Returns false, and changes nothing, if the record is inconsistent with the log.
  bool apply(const RecordHeader& record, std::string_view data, uint32_t segment, uint32_t offset);
  // Forgets where the entries are, and makes `end` the last one.
  void make_unreadable(const kvs_log_id& end);

  // After a damaged frame, any record may have been missed.  Later records show the state again.
  bool lacks_hard = false, lacks_end = false;

 private:
  bool apply_after_gap(const RecordHeader& record);
};

}  // namespace kvstore::log_file
