#include "kv/records/record.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/version_links.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kRecordFormat = 3;
constexpr uint8_t kOriginRecordFormat = 4;
constexpr uint8_t kParts = 1;
constexpr uint8_t kTtl = 2;
constexpr size_t kHeadBytesMax = 80;  // without links
constexpr size_t kKeyBytesShown = 64;

Status corrupt_record(const char* what) {
  return Status(Code::kCorrupt, std::string("stored record: ") + what);
}

// Returns the start of the key with unprintable bytes escaped.
std::string printable(Bytes key) {
  std::string out;
  for (char c : key.substr(0, kKeyBytesShown)) {
    if (c >= ' ' && c <= '~' && c != '\\')
      out.push_back(c);
    else
      out += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
  }
  return key.size() > kKeyBytesShown ? out + "..." : out;
}

}  // namespace

std::string encode_record(const Record& record) {
  std::string out;
  out.reserve(kHeadBytesMax + record.links.size() + record.value.size());
  Encoder e(&out);
  const bool has_origin = record.origin.time_ms != 0 || record.origin.user != 0;
  e.u8(has_origin ? kOriginRecordFormat : kRecordFormat);
  e.u8(static_cast<uint8_t>((record.in_parts() ? kParts : 0) | (record.ttl_ms != 0 ? kTtl : 0)));
  e.varint(record.create_revision);
  e.varint(record.mod_revision - record.create_revision);
  e.varint(record.version);
  e.varint(record.lease);
  if (record.ttl_ms != 0) e.varint(record.ttl_ms);
  e.varint(record.change);
  if (has_origin) {
    e.varint(record.origin.time_ms);
    e.varint(record.origin.user);
  }
  e.raw(record.links);
  if (record.in_parts()) {
    e.u64(record.upload_id);
    e.varint(record.value_bytes);
  } else {
    e.raw(record.value);
  }
  return out;
}

Result<Record> decode_record(Bytes bytes) {
  Decoder d(bytes);
  uint8_t format = d.u8();
  if (!d.ok()) return corrupt_record("empty");
  if (format != kRecordFormat && format != kOriginRecordFormat)
    return corrupt_record("unknown format");
  uint8_t kind = d.u8();
  if ((kind & ~(kParts | kTtl)) != 0) return corrupt_record("unknown kind");
  const bool has_ttl = (kind & kTtl) != 0;
  Record r;
  r.create_revision = d.varint();
  uint64_t changed_after = d.varint();
  r.mod_revision = r.create_revision + changed_after;
  r.version = d.varint();
  r.lease = d.varint();
  if (has_ttl) r.ttl_ms = d.varint();
  const uint64_t change = d.varint();
  r.change = static_cast<uint32_t>(change);
  if (format == kOriginRecordFormat) r.origin = {d.varint(), d.varint()};
  if (!d.ok()) return corrupt_record("truncated");
  if (format == kOriginRecordFormat && r.origin == Origin()) return corrupt_record("empty origin");
  if (r.create_revision == 0 || r.mod_revision < r.create_revision || r.version == 0 ||
      r.change != change)
    return corrupt_record("invalid revisions");
  decode_links(&d, &r);
  if (!d.ok()) return corrupt_record("bad links to older versions");
  if ((kind & kParts) != 0) {
    r.upload_id = d.u64();
    r.value_bytes = d.varint();
    if (!d.done() || r.upload_id == 0 || r.value_bytes == 0)
      return corrupt_record("bad reference to parts");
  } else {
    r.value = d.raw(d.remaining());
    r.value_bytes = r.value.size();
    if (r.value_bytes > kPartBytes) return corrupt_record("inline value too large");
  }
  if (has_ttl != (r.ttl_ms != 0) || has_ttl != is_private_lease(r.lease))
    return corrupt_record("lease and TTL do not agree");
  return r;
}

std::optional<Record> decode_record_head(const Head& head) {
  // The value comes last, so the head decodes as a record with a shorter one.
  Result<Record> record = decode_record(head.bytes);
  if (!record || (record->in_parts() && head.missing != 0)) return std::nullopt;
  record->value = Bytes();
  record->value_bytes += head.missing;
  if (!record->in_parts() && record->value_bytes > kPartBytes) return std::nullopt;
  return *record;
}

Result<Record> decode_record_of(Bytes key, Bytes bytes) {
  auto record = decode_record(bytes);
  if (record) return record;
  Status s = record.status();
  return Status(s.code(), fmt::format("key \"{}\": {}", printable(key), s.message()));
}

}  // namespace kvstore::kv
