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
      "x-memory-divisor": 64,
      "description": "Size of a memtable. Up to two exist at a time. The state also has two change buffers of half this size."
    },
    "block_cache_bytes": {
      "type": "integer", "minimum": 65536, "maximum": 68719476736,
      "x-defaults": {"log": 8388608, "state": 67108864},
      "x-memory-divisor": 32,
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
      "x-memory-divisor": 1048576,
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

Options parse_options(const kvs_slice& config_json, Role role, uint32_t cache_percent) {
  sdk::Options in(config_json, kConfigSchema, role == Role::kState ? "state" : "log");
  Options out{};
  out.role = role;
  out.write_buffer_bytes = in.share("write_buffer_bytes", cache_percent);
  out.block_cache_bytes = in.share("block_cache_bytes", cache_percent);
  out.max_file_bytes = in.number("max_file_bytes");
  out.block_bytes = in.number("block_bytes");
  out.open_files_max = in.share("open_files_max", cache_percent);
  out.bloom_bits = in.number("bloom_bits");
  const std::string compression = in.text("compression");
  in.reject_unknown();
  if (compression != "none" && compression != "snappy") {
    throw sdk::Error(KVS_E_INVALID, "/compression: must be none or snappy, got " + compression);
  }
  out.compression = compression == "snappy";
  return out;
}

}  // namespace kvstore::storage_leveldb
