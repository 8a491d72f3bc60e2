// Request ids (the Idempotency-Key header), which make a write take effect only once.
#pragma once

#include <string>
#include <string_view>

namespace kvstore::client {

// 128 random bits in hexadecimal.
std::string random_request_id();

// 1..128 characters of visible ASCII.
bool is_request_id(std::string_view text);

// Quotes `text` as an HTTP structured field string.
std::string quoted_string(std::string_view text);

}  // namespace kvstore::client
