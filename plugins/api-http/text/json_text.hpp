// Writes JSON directly to a string, for the small responses on the hot path.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kvstore::http {

// Appends `text` as a quoted JSON string. Precondition: is_utf8(text). See append_key() for
// arbitrary bytes.
void append_json_string(std::string_view text, std::string* out);

// Appends `before`, such as `,"count":`, and then the number.
void append_number(std::string_view before, uint64_t n, std::string* out);

// Appends `"key":"..."`, or `"key_base64":"..."` when the bytes are not UTF-8.
void append_key(std::string_view key, std::string* out);

// Like append_key(), for a member with another name.
void append_bytes_member(std::string_view name, std::string_view bytes, std::string* out);

// Returns `text` with invalid UTF-8 replaced by U+FFFD. Use it for messages of unknown origin.
std::string to_utf8(std::string_view text);

}  // namespace kvstore::http
