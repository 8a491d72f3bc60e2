// The options default_consistency and default_max_staleness of an API instance.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/options.hpp>

namespace kvstore::api {

// Returns the KVS_READ_* for "linearizable", "lease" or "stale".
std::optional<uint32_t> parse_consistency(std::string_view name);

// Returns the options for reads of keys that name no consistency.  Throws sdk::Error(KVS_E_INVALID)
// naming the option.
kvs_read_options parse_default_read(sdk::Options* options);

}  // namespace kvstore::api
