// The duration syntax of the API and the command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::sdk {

inline constexpr uint64_t kDurationMaxMs = uint64_t{24} * 3600 * 1000;

// Returns 0 for an unknown unit.
inline uint64_t duration_unit_ms(std::string_view unit) {
  if (unit.empty() || unit == "s") return 1000;
  if (unit == "ms") return 1;
  if (unit == "m") return 60 * 1000;
  if (unit == "h") return 3600 * 1000;
  return 0;
}

// Parses "250ms", "2s", "1.5s", "5m", "1h" or a number of seconds, and returns milliseconds.
// Returns nullopt if the duration is malformed or exceeds `max_ms`, which is at most 100 years.
inline std::optional<uint64_t> parse_duration_ms(std::string_view text,
                                                 uint64_t max_ms = kDurationMaxMs) {
  const size_t digits = text.find_first_not_of("0123456789.");
  const std::string_view number = text.substr(0, digits);
  const uint64_t unit =
      duration_unit_ms(digits == std::string_view::npos ? std::string_view() : text.substr(digits));
  const size_t point = number.find('.');
  const auto whole = parse_number<uint64_t>(number.substr(0, point));
  if (unit == 0 || !whole || *whole > max_ms) return std::nullopt;
  uint64_t ms = *whole * unit;
  if (point != std::string_view::npos) {
    const std::string_view decimals = number.substr(point + 1);
    const auto fraction = parse_number<uint64_t>(decimals);
    if (!fraction || decimals.size() > 6) return std::nullopt;
    uint64_t scale = 1;
    for (size_t i = 0; i < decimals.size(); ++i) scale *= 10;
    ms += *fraction * unit / scale;
  }
  if (ms > max_ms) return std::nullopt;
  return ms;
}

}  // namespace kvstore::sdk
