#include "kv/records/lease_records.hpp"

#include "base/codec.hpp"
#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kLeaseFormat = 1;
constexpr uint8_t kLeaseTimeFormat = 1;
constexpr uint8_t kEnding = 1, kOwned = 2, kShared = 4;
constexpr int kNumberBits = 16;  // enough for kTxnChangesMax

}  // namespace

uint64_t private_lease_id(uint64_t revision, uint64_t number) {
  static_assert(kTxnChangesMax < (1u << kNumberBits));
  static_assert(kBumpRevisionMax << 1 <= uint64_t{1} << (63 - kNumberBits));
  KVS_ASSERT(number < (1u << kNumberBits));
  return uint64_t{1} << 63 | revision << kNumberBits | number;
}

std::string lease_key(uint64_t id) {
  std::string key(kLeasePrefix);
  append_be64(&key, id);
  return key;
}

Result<uint64_t> parse_lease_key(Bytes key) {
  if (!key.starts_with(kLeasePrefix) || key.size() != kLeasePrefix.size() + sizeof(uint64_t))
    return corrupt("lease key: wrong size");
  const uint64_t id = read_be64(key.data() + kLeasePrefix.size());
  if (id == 0) return corrupt("lease key: invalid id");
  return id;
}

std::string encode_lease(const LeaseRecord& record) {
  std::string out;
  Encoder e(&out);
  e.u8(kLeaseFormat);
  e.u8(static_cast<uint8_t>((record.ending ? kEnding : 0) | (record.owner != 0 ? kOwned : 0) |
                            (record.shared ? kShared : 0)));
  e.varint(record.ttl_ms);
  e.varint(record.generation);
  if (record.owner != 0) e.varint(record.owner);
  return out;
}

Result<LeaseRecord> decode_lease(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kLeaseFormat) return corrupt("lease: unknown format");
  const uint8_t flags = d.u8();
  LeaseRecord record;
  record.ending = (flags & kEnding) != 0;
  record.shared = (flags & kShared) != 0;
  record.ttl_ms = d.varint();
  record.generation = d.varint();
  if ((flags & kOwned) != 0 && (record.owner = d.varint()) == 0) d.fail();
  if (!d.done() || (flags & ~(kEnding | kOwned | kShared)) != 0) return corrupt("lease: malformed");
  if (record.ttl_ms < kTtlMsMin || record.ttl_ms > kLeaseTtlMsMax || record.generation == 0)
    return corrupt("lease: invalid values");
  return record;
}

std::string lease_time_key(uint64_t id) {
  std::string key(kLeaseTimePrefix);
  append_be64(&key, id);
  return key;
}

std::string encode_lease_time(uint64_t time_ms) {
  std::string out;
  Encoder e(&out);
  e.u8(kLeaseTimeFormat);
  e.varint(time_ms);
  return out;
}

Result<LeaseTime> decode_lease_time(Bytes key, Bytes value) {
  Decoder d(value);
  if (d.u8() != kLeaseTimeFormat) return corrupt("lease time: unknown format");
  const uint64_t time_ms = d.varint();
  if (!d.done() || key.size() != kLeaseTimePrefix.size() + sizeof(uint64_t))
    return corrupt("lease time: malformed");
  return LeaseTime{read_be64(key.data() + kLeaseTimePrefix.size()), time_ms};
}

std::string lease_keys_begin(uint64_t id) {
  std::string key(kLeaseIndexPrefix);
  append_be64(&key, id);
  return key;
}

std::string lease_keys_end(uint64_t id) {
  return sdk::end_of_prefix(lease_keys_begin(id));
}

std::string lease_index_key(uint64_t id, Bytes key) {
  return lease_keys_begin(id).append(key);
}

Bytes key_of_lease_index(Bytes index_key) {
  return index_key.substr(kLeaseIndexPrefix.size() + sizeof(uint64_t));
}

}  // namespace kvstore::kv
