#include "kv/records/namespace_records.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/range.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kNamespaceFormat = 1;
constexpr uint8_t kEmptyStoreFormat = 2;

}  // namespace

std::string namespace_key(Bytes prefix) {
  return std::string(kNamespacePrefix).append(prefix);
}

std::string encode_namespace(const Namespace& record) {
  std::string out;
  Encoder e(&out);
  e.u8(kNamespaceFormat);
  for (const uint64_t number : {record.keys_max, record.bytes_max, record.keys, record.bytes})
    e.varint(number);
  return out;
}

std::string encode_store_usage(const StoreUsage& record) {
  std::string out = encode_namespace(record.space);
  if (record.stays_empty) out[0] = kEmptyStoreFormat;
  Encoder(&out).varint(record.version);
  return out;
}

Result<StoreUsage> decode_store_usage(Bytes stored) {
  Decoder d(stored);
  const uint8_t format = d.u8();
  StoreUsage record;
  record.space = {"", d.varint(), d.varint(), d.varint(), d.varint()};
  record.version = d.varint();
  record.stays_empty = format == kEmptyStoreFormat;
  if ((format != kNamespaceFormat && !record.stays_empty) || record.version == 0 || !d.done())
    return corrupt("the record of the store's quota is damaged");
  return record;
}

Result<StoreUsage> read_store_usage(View& view) {
  return read_system(view, kStoreUsageKey, decode_store_usage);
}

Status append_namespace(Bytes key, Bytes value, std::vector<Namespace>* all) {
  const Bytes prefix = key.substr(kNamespacePrefix.size());
  Decoder d(value);
  const bool is_valid = d.u8() == kNamespaceFormat && validate_namespace_prefix(prefix).ok() &&
                        (all->empty() || !prefix.starts_with(all->back().prefix));
  all->push_back({std::string(prefix), d.varint(), d.varint(), d.varint(), d.varint()});
  return is_valid && d.done() ? Status() : corrupt("the record of a namespace is damaged");
}

Result<std::vector<Namespace>> read_namespaces(View& view) {
  std::vector<Namespace> all;
  const Status scanned = scan_system(view, kNamespacePrefix, [&](Bytes key, Bytes value) {
    return append_namespace(key, value, &all);
  });
  if (!scanned.ok()) return scanned;
  return all;
}

Status validate_namespace_prefix(Bytes prefix) {
  if (!prefix.empty() && prefix.size() <= kNamespacePrefixBytesMax) return Status();
  return {Code::kInvalid,
          fmt::format("the prefix has {} bytes, but must have 1 to {}", prefix.size(),
                      kNamespacePrefixBytesMax),
          Reason::kInvalidArgument};
}

Status namespace_not_found(Bytes prefix) {
  return {Code::kNotFound, fmt::format("there is no namespace '{}'", prefix),
          Reason::kNamespaceNotFound};
}

}  // namespace kvstore::kv
