// Keys of the state's database.
//
//   table(1 byte, < 16) key   a pair of the state machine
//   0x10 "A"                  applied mark: term, index (be64 each)
//   0x10 "M"                  the core's meta blob
//   0x10 "R"                  redo record: a large write in progress (state_batch.hpp)
//   0x10 "V"                  the marker, then for each value file: number, synced size (be64 each)
//
// The value of a pair is stored as it is, or from format 2 as a reference to a value file:
//
//   marker(8 bytes) file(be64) offset, stored size, size, crc32c (be32 each) head
//
// The value is the head followed by the body at that position.  If the sizes differ, the body is
// compressed.  The checksum covers the stored bytes.
//
// Format 1 has no byte that could tell the two apart, so each database chooses a random marker.  A
// later value that begins with the marker is always stored by reference.  An earlier one does so
// with a probability of 2^-64, which is far below that of damage that a checksum misses.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include "log_format.hpp"

namespace kvstore::storage_leveldb {

constexpr std::string_view kAppliedKey =
    "\x10"
    "A";
constexpr std::string_view kMetaKey =
    "\x10"
    "M";
constexpr std::string_view kRedoKey =
    "\x10"
    "R";

constexpr uint32_t kOwnTable = 0x10;
constexpr std::string_view kValueListKey = "V";  // in kOwnTable

inline sdk::Error corrupt_state(const std::string& what) {
  return sdk::Error(KVS_E_CORRUPT, "leveldb state: " + what);
}

// Prefixes `key` with its table.  The result points into `out`, a reusable buffer.
inline std::string_view table_key(uint32_t table, std::string_view key, std::string* out) {
  out->assign(1, static_cast<char>(table));
  out->append(key);
  return *out;
}

// The exclusive upper end of a range of `table`: an empty end means the end of the table.
inline std::string range_end(uint32_t table, std::string_view end) {
  std::string out(1, static_cast<char>(end.empty() ? table + 1 : table));
  return out.append(end);
}

inline std::string encode_applied(const kvs_log_id& at) {
  return encode_be(at.term, at.index);
}
inline bool decode_applied(std::string_view value, kvs_log_id* at) {
  return decode_be(value, &at->term, &at->index);
}

}  // namespace kvstore::storage_leveldb
