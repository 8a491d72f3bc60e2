#include "kv/records/namespace_records.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

constexpr Bytes kNamespacePrefix = "ns/";
constexpr uint8_t kNamespaceFormat = 1;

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

Result<std::vector<Namespace>> read_namespaces(View& view) {
  std::vector<Namespace> all;
  bool is_valid = true;
  const ScanOptions options{kTableSystem, namespace_key(""), sdk::end_of_prefix(kNamespacePrefix)};
  const Status scanned = view.scan(options, [&](Bytes key, Bytes value) {
    const Bytes prefix = key.substr(kNamespacePrefix.size());
    Decoder d(value);
    is_valid = d.u8() == kNamespaceFormat && validate_namespace_prefix(prefix).ok() &&
               (all.empty() || !prefix.starts_with(all.back().prefix));
    all.push_back({std::string(prefix), d.varint(), d.varint(), d.varint(), d.varint()});
    is_valid = is_valid && d.done();
    return is_valid;
  });
  if (!scanned.ok()) return scanned;
  if (!is_valid) return corrupt("the record of a namespace is damaged");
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
