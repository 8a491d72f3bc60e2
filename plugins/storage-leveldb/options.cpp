#include "options.hpp"

#include <string>

#include <kvstore/sdk/options.hpp>

namespace kvstore::storage_leveldb {

const char kConfigSchema[] = R"json({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "write_buffer_bytes": {
      "type": "integer", "minimum": 65536, "maximum": 1073741824, "default": 33554432,
      "description": "Size of a memtable. Up to two exist at a time. The state also has two change buffers of half this size."
    },
    "block_cache_bytes": {
      "type": "integer", "minimum": 65536, "maximum": 68719476736,
      "x-defaults": {"log": 8388608, "state": 67108864},
      "description": "Size of the block cache. The state also caches the keys that it writes, in half this size."
    },
    "max_file_bytes": {
      "type": "integer", "minimum": 1048576, "maximum": 1073741824, "default": 2097152,
      "description": "Size of one table file. LevelDB may compact 25 files at a time, and needs that much free space. Larger files need fewer descriptors, but each sync can rewrite ten of them."
    },
    "block_bytes": {
      "type": "integer", "minimum": 1024, "maximum": 1048576, "default": 4096,
      "description": "Size of one table block before compression."
    },
    "open_files_max": {
      "type": "integer", "minimum": 32, "maximum": 50000, "default": 1000, "x-descriptors": 2,
      "description": "Maximum number of open table files, but LevelDB allows itself 64. As many descriptors again are set aside for value files."
    },
    "bloom_bits": {
      "type": "integer", "minimum": 0, "maximum": 32, "x-defaults": {"log": 0, "state": 10},
      "description": "Bloom filter bits per key, 0 for none."
    },
    "compression": {
      "enum": ["none", "snappy"], "x-defaults": {"log": "none", "state": "snappy"},
      "description": "Compression of table blocks and of large values."
    }
  }
})json";

Options parse_options(const kvs_slice& config_json, Role role) {
  constexpr uint64_t kKiB = 1024;
  constexpr uint64_t kMiB = 1024 * kKiB;
  constexpr uint64_t kGiB = 1024 * kMiB;
  const bool state = role == Role::kState;
  sdk::Options in(config_json);
  Options out{};
  out.write_buffer_bytes = in.unsigned_integer("write_buffer_bytes", 32 * kMiB, 64 * kKiB, kGiB);
  out.block_cache_bytes =
      in.unsigned_integer("block_cache_bytes", (state ? 64 : 8) * kMiB, 64 * kKiB, 64 * kGiB);
  out.max_file_bytes = in.unsigned_integer("max_file_bytes", 2 * kMiB, kMiB, kGiB);
  out.block_bytes = in.unsigned_integer("block_bytes", 4 * kKiB, kKiB, kMiB);
  out.open_files_max = in.unsigned_integer("open_files_max", 1000, 32, 50000);
  out.bloom_bits = in.unsigned_integer("bloom_bits", state ? 10 : 0, 0, 32);
  const std::string compression = in.string("compression", state ? "snappy" : "none");
  in.reject_unknown();
  if (compression != "none" && compression != "snappy") {
    throw sdk::Error(KVS_E_INVALID, "/compression: must be none or snappy, got " + compression);
  }
  out.compression = compression == "snappy";
  return out;
}

}  // namespace kvstore::storage_leveldb
