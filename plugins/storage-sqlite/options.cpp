#include "options.hpp"

#include <kvstore/sdk/options.hpp>

namespace kvstore::storage_sqlite {

const char kConfigSchema[] = R"json({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "cache_bytes": {
      "type": "integer", "minimum": 262144, "maximum": 68719476736,
      "x-defaults": {"log": 8388608, "state": 67108864},
      "x-memory-divisor": 16,
      "description": "Page cache size of the writer."
    },
    "reader_cache_bytes": {
      "type": "integer", "minimum": 65536, "maximum": 1073741824, "default": 2097152,
      "x-memory-divisor": 1024,
      "description": "Page cache size of each reader connection."
    },
    "readers_idle": {
      "type": "integer", "minimum": 1, "maximum": 1024, "default": 8,
      "description": "Maximum number of idle reader connections."
    },
    "readers_max": {
      "type": "integer", "minimum": 1, "maximum": 1024, "default": 64, "x-descriptors": 2,
      "description": "Maximum number of reader connections. Each view needs one; further views fail with BUSY."
    },
    "page_bytes": {
      "enum": [4096, 8192, 16384, 32768], "default": 4096,
      "description": "Page size of a new database."
    },
    "wal_checkpoint_bytes": {
      "type": "integer", "minimum": 65536, "maximum": 1073741824,
      "x-defaults": {"log": 4194304, "state": 16777216},
      "description": "Size of the write-ahead file that triggers a checkpoint."
    },
    "wal_bytes_max": {
      "type": "integer", "minimum": 1048576, "maximum": 17179869184, "default": 134217728,
      "description": "Size of the write-ahead file at which new views are blocked briefly, so that the file can be truncated."
    }
  }
})json";

Options parse_options(const kvs_slice& config_json, Role role, uint32_t cache_percent) {
  sdk::Options in(config_json, kConfigSchema, role == Role::kState ? "state" : "log");
  Options out{};
  out.cache_bytes = in.share("cache_bytes", cache_percent);
  out.reader_cache_bytes = in.share("reader_cache_bytes", cache_percent);
  out.readers_idle = in.number("readers_idle");
  out.readers_max = in.number("readers_max");
  out.page_bytes = in.unsigned_integer("page_bytes", 4096, 4096, 32768);
  out.wal_checkpoint_bytes = in.number("wal_checkpoint_bytes");
  out.wal_bytes_max = in.number("wal_bytes_max");
  in.reject_unknown();
  if ((out.page_bytes & (out.page_bytes - 1)) != 0) {
    throw sdk::Error(KVS_E_INVALID, "/page_bytes: must be 4096, 8192, 16384 or 32768");
  }
  return out;
}

}  // namespace kvstore::storage_sqlite
