// The positions in the cursors of lists.  api/cursor.hpp adds the revision.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/sdk/requests.hpp>

namespace kvstore::http {

using sdk::KeyRange;

// A cursor carries the last key delivered and a fingerprint of the range it belongs to, so that it
// cannot be used with another one. Opaque to clients, safe in URLs.
std::string encode_cursor(const KeyRange& range, std::string_view last_key);
// Returns the last key delivered, or nullopt if `text` is not a cursor for this range.
std::optional<std::string> decode_cursor(const KeyRange& range, std::string_view text);

}  // namespace kvstore::http
