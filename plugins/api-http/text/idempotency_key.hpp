// Parses the Idempotency-Key header.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace kvstore::http {

inline constexpr size_t kIdempotencyKeyBytesMax = 128;

// Accepts an HTTP structured-field string ("..." with \" and \\ escaped), as the IETF draft
// specifies, or the unquoted form that most clients send. The key must have 1..128 visible ASCII
// characters; spaces are allowed only within quotes. Returns nullopt for anything else.
std::optional<std::string> parse_idempotency_key(std::string_view header);

}  // namespace kvstore::http
