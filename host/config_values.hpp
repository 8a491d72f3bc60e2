// Converts values of the configuration as people write them: "24h", "1GiB" and "~/kv".
#pragma once

#include <string>
#include <vector>

#include "base/status.hpp"
#include "host/json_check.hpp"

namespace kvstore::host {

// Replaces each string with a number where `schema` asks for an integer and the key has the word
// "ms" or "bytes".  An error begins with the value's JSON pointer, below `pointer`.
Status read_units(const Json& schema, const std::string& pointer, Json* value);

// Applies resolve_path() to each path: the values of "plugin", of keys that end with the word "dir"
// or "file", and the sources of encryption keys.
Status expand_paths(const std::string& pointer, Json* value, std::vector<std::string>* warnings);

}  // namespace kvstore::host
