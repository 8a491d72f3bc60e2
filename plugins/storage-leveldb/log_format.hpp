// Keys and values of the log's database.
//
//   "B"                          base:  term, index, epoch
//   "H"                          hard state: term, voted_for, commit
//   "e" epoch(be32) index(be64)  entry: term, kind, crc32c, data
//
// log.reset() starts a new epoch instead of deleting every entry in one batch.  Entries of older
// epochs, and entries at or below the base, are garbage.  Later writes delete them incrementally.
#pragma once

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/abi/log.h>

namespace kvstore::storage_leveldb {

constexpr std::string_view kBaseKey = "B";
constexpr std::string_view kHardStateKey = "H";
constexpr char kEntryPrefix = 'e';
constexpr size_t kEntryKeyBytes = 13;
constexpr size_t kEntryHeaderBytes = 16;

template <typename Int>
void put_be(char* out, Int v) {
  for (size_t i = sizeof v; i-- > 0; v = static_cast<Int>(v >> 8)) {
    out[i] = static_cast<char>(v & 0xFFu);
  }
}
template <typename Int>
Int get_be(const char* in) {
  Int v = 0;
  for (size_t i = 0; i < sizeof v; ++i) {
    v = static_cast<Int>(v << 8) | static_cast<unsigned char>(in[i]);
  }
  return v;
}

// The type of each number decides its width on disk.
template <typename... Ints>
void append_be(std::string* out, Ints... numbers) {
  char bytes[(sizeof(Ints) + ...)];
  char* at = bytes;
  ((put_be(at, numbers), at += sizeof(Ints)), ...);
  out->append(bytes, sizeof bytes);
}
template <typename... Ints>
std::string encode_be(Ints... numbers) {
  std::string out;
  append_be(&out, numbers...);
  return out;
}
// Returns false, and changes nothing, unless `in` has exactly the size of the numbers.
template <typename... Ints>
bool decode_be(std::string_view in, Ints*... numbers) {
  if (in.size() != (sizeof(Ints) + ...)) return false;
  const char* at = in.data();
  ((*numbers = get_be<Ints>(at), at += sizeof(Ints)), ...);
  return true;
}

struct EntryKey {
  EntryKey(uint32_t epoch, uint64_t index) {
    bytes[0] = kEntryPrefix;
    put_be(bytes + 1, epoch);
    put_be(bytes + 5, index);
  }
  std::string_view view() const { return {bytes, sizeof bytes}; }
  char bytes[kEntryKeyBytes];
};

struct EntryPosition {
  uint32_t epoch;
  uint64_t index;
};
// Returns nullopt if `key` is not an entry key.
inline std::optional<EntryPosition> parse_entry_key(std::string_view key) {
  if (key.size() != kEntryKeyBytes || key[0] != kEntryPrefix) return std::nullopt;
  return EntryPosition{get_be<uint32_t>(key.data() + 1), get_be<uint64_t>(key.data() + 5)};
}

inline void encode_entry(const kvs_entry& e, std::string* out) {
  out->clear();
  append_be(out, e.id.term, e.kind, e.crc32c);
  if (e.data.len > 0) out->append(reinterpret_cast<const char*>(e.data.data), e.data.len);
}
// Returns false if `value` is too short.  The entry's data points into `value`.
inline bool decode_entry(std::string_view value, uint64_t index, kvs_entry* e) {
  if (value.size() < kEntryHeaderBytes) return false;
  e->id = {get_be<uint64_t>(value.data()), index};
  e->kind = get_be<uint32_t>(value.data() + 8);
  e->crc32c = get_be<uint32_t>(value.data() + 12);
  e->data = {reinterpret_cast<const uint8_t*>(value.data()) + kEntryHeaderBytes,
             value.size() - kEntryHeaderBytes};
  return true;
}

struct Base {
  kvs_log_id id{};
  uint32_t epoch = 0;
};
inline std::string encode_base(const Base& base) {
  return encode_be(base.id.term, base.id.index, base.epoch);
}
inline bool decode_base(std::string_view value, Base* base) {
  return decode_be(value, &base->id.term, &base->id.index, &base->epoch);
}

inline std::string encode_hard_state(const kvs_hard_state& hard) {
  return encode_be(hard.term, hard.voted_for, hard.commit);
}
inline bool decode_hard_state(std::string_view value, kvs_hard_state* hard) {
  return decode_be(value, &hard->term, &hard->voted_for, &hard->commit);
}

}  // namespace kvstore::storage_leveldb
