#include "options.hpp"

#include <kvstore/sdk/options.hpp>

namespace kvstore::log_file {

const char kConfigSchema[] = R"json({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "segment_bytes": {
      "type": "integer", "minimum": 65536, "maximum": 1073741824, "default": 67108864,
      "description": "Size of a segment file. Log compaction frees disk space in whole segments."
    }
  }
})json";

uint64_t parse_segment_bytes(const kvs_slice& config_json) {
  sdk::Options in(config_json, kConfigSchema);
  const uint64_t bytes = in.number("segment_bytes");
  in.reject_unknown();
  return bytes;
}

}  // namespace kvstore::log_file
