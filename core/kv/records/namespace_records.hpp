// The stored namespaces: key prefixes with a quota and their current usage.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Key "ns/" + prefix in table 1.
struct Namespace {
  std::string prefix;
  uint64_t keys_max = 0;   // 0: no limit
  uint64_t bytes_max = 0;  // 0: no limit
  uint64_t keys = 0;
  uint64_t bytes = 0;  // of the keys and their current values
  bool operator==(const Namespace&) const = default;
};
inline constexpr Bytes kNamespacePrefix = "ns/";

// Key "quota": the quota and the usage of the whole store.
struct StoreUsage {
  uint64_t version = 0;  // of the last StoreQuota; 0: there was none, so nothing is counted
  Namespace space;       // without a prefix
  bool stays_empty = false;
};
inline constexpr Bytes kStoreUsageKey = "quota";

std::string encode_store_usage(const StoreUsage& record);
// These return CORRUPT if the record is malformed.
Result<StoreUsage> decode_store_usage(Bytes stored);
Result<StoreUsage> read_store_usage(View& view);

std::string namespace_key(Bytes prefix);
std::string encode_namespace(const Namespace& record);

// Decodes a record and appends it.  CORRUPT if it is malformed or overlaps the last of `all`.
Status append_namespace(Bytes key, Bytes value, std::vector<Namespace>* all);
// Returns all namespaces, ordered by prefix.  CORRUPT if a record is malformed or two overlap.
Result<std::vector<Namespace>> read_namespaces(View& view);

// INVALID unless the prefix has 1..kNamespacePrefixBytesMax bytes.
Status validate_namespace_prefix(Bytes prefix);
Status namespace_not_found(Bytes prefix);

}  // namespace kvstore::kv
