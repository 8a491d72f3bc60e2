// The key range in a query.
#pragma once

#include "context.hpp"
#include "text/key_range.hpp"

namespace kvstore::http {

// Parses `prefix`, or `start` and `end`. The default is all keys. Throws ApiError(400).
KeyRange parse_range(const Params& params);

// A single key or a range.
struct Target {
  std::string key;
  KeyRange range;
  bool single = false;

  kvs_range to_abi() const { return single ? sdk::one_key(key) : range.to_abi(); }
};

// Like parse_range(), but also accepts `key`, and applies max_key_bytes.
Target parse_target(const Context& context, const Params& params);

}  // namespace kvstore::http
