// Parses numbers, booleans and durations in queries and header fields.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace kvstore::http {

// Removes leading and trailing spaces and tabs.
std::string_view trim(std::string_view text);

// Accepts only decimal digits. The value must fit in 64 bits.
std::optional<uint64_t> parse_unsigned(std::string_view text);

// "true", "1" and the empty string are true. "false" and "0" are false.
std::optional<bool> parse_boolean(std::string_view text);

inline constexpr uint64_t kDurationMaxMs = uint64_t{24} * 3600 * 1000;
// The maximum TTL. The engine enforces the minimum.
inline constexpr uint64_t kTtlMaxMs = 365 * kDurationMaxMs;

// Parses "250ms", "2s", "1.5s", "5m", "1h" or a number of seconds, and returns milliseconds.
// Returns nullopt if the duration is malformed or exceeds `max_ms`. Precondition: max_ms <=
// kTtlMaxMs.
std::optional<uint64_t> parse_duration_ms(std::string_view text, uint64_t max_ms = kDurationMaxMs);

}  // namespace kvstore::http
