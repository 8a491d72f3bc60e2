// Text conversions for HTTP and JSON.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace kvstore::client {

bool equal_ignoring_case(std::string_view a, std::string_view b);

// Encodes everything except unreserved characters as %XX.  This includes "/" and names made only of
// dots, so that a proxy cannot normalize a key as a path.
std::string percent_encode(std::string_view bytes);

std::string base64_encode(std::string_view bytes);

// Returns nullopt if `text` is not canonical base64 with padding.
std::optional<std::string> base64_decode(std::string_view text);

}  // namespace kvstore::client
