// The key range in the query of GET /kv and DELETE /kv.
#pragma once

#include "context.hpp"
#include "text/key_range.hpp"

namespace kvstore::http {

// Parses `prefix`, or `start` and `end`. The default is all keys. Throws ApiError(400).
KeyRange parse_range(const Context& context, const Params& params);

}  // namespace kvstore::http
