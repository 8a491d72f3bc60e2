// Helpers shared by the key-value handlers.
#pragma once

#include <string>
#include <string_view>

#include "context.hpp"

namespace kvstore::http {

using sdk::Reader;

// Decodes a part of the path. Throws ApiError(400) about `subject`, such as "the key".
std::string decode_path(std::string_view part, const char* subject);

// Returns the key in the path. Throws ApiError(400) if it is empty or malformed.
std::string key_of(const Request& request);

// Returns the node name in the path. Throws ApiError(400) if it is empty, malformed or not UTF-8.
std::string node_in_path(const Request& request);

// Returns the Idempotency-Key, or an empty string if there is none. When used as
// kvs_call::request_id, the string must stay valid until the call returns. Throws ApiError(400).
std::string request_id_of(const Request& request);

// True when the value is not in the item and must be read with value_read().
inline bool is_value_external(const kvs_item& item) {
  return item.value.len == 0 && item.value_bytes != 0;
}

// Appends `,"create_revision":...,"mod_revision":...,"version":...` and, if there is one, the
// lease or the key's own TTL.
void append_versions(const kvs_item& item, std::string* out);

// Appends the item as a JSON object. If the item does not contain its value, "value" is null and
// "value_bytes" holds the size. Omits "value" unless `with_value` is true.
void append_item(const kvs_item& item, bool with_value, std::string* out);
// Like append_item(), but without the braces.
void append_item_members(const kvs_item& item, bool with_value, std::string* out);

// The largest lease id. The smallest is 1.
inline constexpr uint64_t kLeaseIdMax = (uint64_t{1} << 63) - 1;

// Sets the revision and term of `response`. Adds Idempotency-Replayed if the result is a replay.
void describe(const kvs_result& result, Response* response);

}  // namespace kvstore::http
