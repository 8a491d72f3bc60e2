#include "kv/records/system_records.hpp"

#include <limits>

#include <kvstore/sdk/text/prefix.hpp>

#include "base/codec.hpp"
#include "kv/records/record.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kMachineFormat = 3;
constexpr uint8_t kWatchableMachineFormat = 4;  // the same fields, with compacted_watchable
constexpr uint8_t kUploadFormat = 1;
constexpr uint8_t kOwnedUploadFormat = 2;  // the same fields, and the owner
constexpr uint8_t kRequestFormat = 1;
constexpr uint8_t kDroppedRequestsFormat = 1;
constexpr uint8_t kFeatureFormat = 1;

Status older_version() {
  return Status(Code::kIncompatible,
                "the data was written by an older version of kvstore, and this one cannot read it: "
                "use that version, or start with an empty data directory");
}

}  // namespace

Status scan_system(View& view, Bytes prefix, FunctionRef<Status(Bytes key, Bytes value)> visit) {
  Status visited;
  const Status scanned = view.scan({kTableSystem, std::string(prefix), sdk::end_of_prefix(prefix)},
                                   [&](Bytes k, Bytes v) { return (visited = visit(k, v)).ok(); });
  return scanned.ok() ? visited : scanned;
}

std::string upload_key(uint64_t upload_id) {
  std::string key(kUploadPrefix);
  append_be64(&key, upload_id);
  return key;
}

Result<uint64_t> parse_upload_key(Bytes key) {
  if (!key.starts_with(kUploadPrefix) || key.size() != kUploadPrefix.size() + sizeof(uint64_t))
    return corrupt("upload record key: wrong size");
  uint64_t id = read_be64(key.data() + kUploadPrefix.size());
  if (id == 0) return corrupt("upload record key: id 0");
  return id;
}

std::string part_key(uint64_t upload_id, uint32_t part) {
  std::string key = parts_begin(upload_id);
  append_be32(&key, part);
  return key;
}

std::string parts_begin(uint64_t upload_id) {
  std::string key;
  append_be64(&key, upload_id);
  return key;
}

std::string parts_end(uint64_t upload_id) {
  return upload_id == std::numeric_limits<uint64_t>::max() ? std::string()
                                                           : parts_begin(upload_id + 1);
}

std::string request_key(uint64_t number) {
  std::string key(kRequestPrefix);
  append_be64(&key, number);
  return key;
}

Result<uint64_t> parse_request_key(Bytes key) {
  if (!key.starts_with(kRequestPrefix) || key.size() != kRequestPrefix.size() + sizeof(uint64_t))
    return corrupt("request record key: wrong size");
  uint64_t number = read_be64(key.data() + kRequestPrefix.size());
  if (number == 0 || number == std::numeric_limits<uint64_t>::max())
    return corrupt("request record key: invalid number");
  return number;
}

void MachineRecord::compact(uint64_t upto, bool watchable) {
  if (upto < oldest_watchable()) return;
  compacted_revision = upto;
  compacted_watchable = watchable;
}

std::string encode_machine(const MachineRecord& record) {
  std::string out;
  Encoder e(&out);
  e.u8(record.compacted_watchable ? kWatchableMachineFormat : kMachineFormat);
  e.u64(record.revision);
  e.u64(record.newest_time_ms);
  e.u64(record.compacted_revision);
  e.u64(record.oldest_change);
  e.u64(record.history_bytes);
  return out;
}

Result<MachineRecord> decode_machine(Bytes bytes) {
  Decoder d(bytes);
  const uint8_t format = d.u8();
  if (format != 0 && format < kMachineFormat) return older_version();
  if (format != kMachineFormat && format != kWatchableMachineFormat)
    return corrupt("machine record: unknown format");
  MachineRecord record;
  record.revision = d.u64();
  record.newest_time_ms = d.u64();
  record.compacted_revision = d.u64();
  record.oldest_change = d.u64();
  record.history_bytes = d.u64();
  record.compacted_watchable = format == kWatchableMachineFormat;
  if (!d.done()) return corrupt("machine record: wrong size");
  if (record.compacted_revision > record.revision || record.oldest_change == 0 ||
      record.oldest_change > record.oldest_watchable())
    return corrupt("machine record: invalid revisions");
  return record;
}

std::string encode_upload(const UploadRecord& record) {
  std::string out;
  Encoder e(&out);
  e.u8(record.owner != 0 ? kOwnedUploadFormat : kUploadFormat);
  e.varint(record.bytes);
  e.u32(record.parts);
  e.varint(record.last_time_ms);
  if (record.owner != 0) e.varint(record.owner);
  return out;
}

Result<UploadRecord> decode_upload(Bytes bytes) {
  Decoder d(bytes);
  const uint8_t format = d.u8();
  if (format != kUploadFormat && format != kOwnedUploadFormat)
    return corrupt("upload record: unknown format");
  UploadRecord record;
  record.bytes = d.varint();
  record.parts = d.u32();
  record.last_time_ms = d.varint();
  if (format == kOwnedUploadFormat && (record.owner = d.varint()) == 0) d.fail();
  if (!d.done()) return corrupt("upload record: wrong size");
  if (record.bytes == 0 || part_count(record.bytes) != record.parts)
    return corrupt("upload record: bytes and parts do not agree");
  return record;
}

std::string encode_dropped_requests(uint64_t revision) {
  std::string out;
  Encoder e(&out);
  e.u8(kDroppedRequestsFormat);
  e.varint(revision);
  return out;
}

Result<uint64_t> decode_dropped_requests(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kDroppedRequestsFormat)
    return corrupt("record of dropped requests: unknown format");
  const uint64_t revision = d.varint();
  if (!d.done()) return corrupt("record of dropped requests: wrong size");
  return revision;
}

std::string encode_request(const RequestRecord& record) {
  std::string out;
  Encoder e(&out);
  e.u8(kRequestFormat);
  e.varint(record.time_ms);
  e.u64(record.fingerprint.low);
  e.u64(record.fingerprint.high);
  e.bytes(record.principal);
  e.bytes(record.id);
  e.raw(record.result);
  return out;
}

Result<RequestRecord> decode_request(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kRequestFormat) return corrupt("request record: unknown format");
  RequestRecord record;
  record.time_ms = d.varint();
  record.fingerprint.low = d.u64();
  record.fingerprint.high = d.u64();
  record.principal = d.bytes();
  record.id = d.bytes();
  record.result = d.raw(d.remaining());
  if (!d.ok() || record.result.empty()) return corrupt("request record: truncated");
  if (record.id.empty()) return corrupt("request record: no id");
  return record;
}

std::string encode_feature(uint32_t level) {
  std::string out;
  Encoder e(&out);
  e.u8(kFeatureFormat);
  e.u32(level);
  return out;
}

Result<uint32_t> decode_feature(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kFeatureFormat) return corrupt("feature record: unknown format");
  const uint32_t level = d.u32();
  if (!d.done()) return corrupt("feature record: wrong size");
  // Each version stores the levels above its lowest one.
  if (level > 1 && level < kFeatureLevelMin) return older_version();
  if (level <= kFeatureLevelMin)
    return corrupt("feature record: the lowest level must not be stored");
  return level;
}

}  // namespace kvstore::kv
