// The plugin's options.
#pragma once

#include <cstdint>

#include <kvstore/abi/base.h>

namespace kvstore::log_file {

// JSON Schema of the options, published in the manifest.
extern const char kConfigSchema[];

// Throws sdk::Error(INVALID) that names the offending option as a JSON pointer.
uint64_t parse_segment_bytes(const kvs_slice& config_json);

}  // namespace kvstore::log_file
