// The plugin's options.
#pragma once

#include <cstdint>

#include <kvstore/sdk/options.hpp>
#include <kvstore/sdk/storage.hpp>

namespace lmdb {

constexpr const char* kConfigSchema = R"({
  "type": "object", "additionalProperties": false, "properties": {
    "map_bytes": {"type": "integer", "minimum": 1048576, "maximum": 17592186044416,
      "default": 68719476736,
      "description": "Maximum size of a database. Reserves address space, not memory or disk space."}
  }})";

inline uint64_t map_bytes(const kvstore::sdk::StorageOptions& storage) {
  kvstore::sdk::Options options(storage.config_json);
  const uint64_t bytes = options.unsigned_integer("map_bytes", 64ull << 30, 1 << 20, 16ull << 40);
  options.reject_unknown();
  return bytes;
}

}  // namespace lmdb
