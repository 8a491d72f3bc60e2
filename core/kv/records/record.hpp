// The value of a user key in table 0: its revisions, and its data or a reference to its parts.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// `value` and `links` borrow from the buffer that was decoded, or from the data to be encoded.
struct Record {
  uint64_t create_revision = 0;
  uint64_t mod_revision = 0;
  uint64_t version = 0;
  uint64_t lease = 0;        // 0: none; a private lease if ttl_ms is set (lease_records.hpp)
  uint64_t value_bytes = 0;  // full size
  uint64_t upload_id = 0;    // not 0: the value is in the parts of this upload
  Bytes value;               // inline values only
  uint64_t ttl_ms = 0;       // the key's TTL; 0: none
  uint32_t change = 0;       // the number of the change that wrote it, within mod_revision
  Bytes links = {};          // to older versions, see version_links.hpp
  Origin origin = {};        // empty below kVersionOriginLevel; never `expired`

  bool in_parts() const { return upload_id != 0; }
  // The lease as clients see it: 0 for a private lease.
  uint64_t granted_lease() const { return ttl_ms == 0 ? lease : 0; }
};

std::string encode_record(const Record& record);
// CORRUPT for anything that encode_record() does not write.
Result<Record> decode_record(Bytes bytes);

// Decodes a record without its value, which stays empty.  Returns nullopt if the head is too short
// or damaged; decoding the whole record then tells which.
std::optional<Record> decode_record_head(const Head& head);

// Like decode_record(), but errors name the key.
Result<Record> decode_record_of(Bytes key, Bytes bytes);

// How many parts a value of this size has, and how long the one numbered `part` is.
inline uint64_t part_count(uint64_t value_bytes) {
  return value_bytes / kPartBytes + (value_bytes % kPartBytes != 0 ? 1 : 0);
}
inline uint64_t part_size(uint64_t value_bytes, uint64_t part) {
  uint64_t left = value_bytes - part * kPartBytes;
  return left < kPartBytes ? left : kPartBytes;
}

}  // namespace kvstore::kv
