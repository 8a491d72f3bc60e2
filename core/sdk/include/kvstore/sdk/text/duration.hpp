// The duration syntax of the API, the command line and the configuration.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/quantity.hpp>

namespace kvstore::sdk {

inline constexpr uint64_t kDurationMaxMs = uint64_t{24} * 3600 * 1000;

// Returns 0 for an unknown unit.  Units are in lower case, because "1M" is a month elsewhere.
inline uint64_t duration_unit_ms(std::string_view unit) {
  if (unit.size() > 2 && unit.ends_with('s')) unit.remove_suffix(1);  // plural
  if (unit == "ms" || unit == "msec") return 1;
  if (unit.empty() || unit == "s" || unit == "sec" || unit == "second") return 1000;
  if (unit == "m" || unit == "min" || unit == "minute") return 60'000;
  if (unit == "h" || unit == "hr" || unit == "hour") return 3'600'000;
  if (unit == "d" || unit == "day") return 86'400'000;
  if (unit == "w" || unit == "week") return 604'800'000;
  return 0;
}

// Parses "250ms", "1.5s", "5min", "7d", "1h30m", "1 h 30 min" or a number of seconds, and returns
// milliseconds.  Less than 1 ms counts as 1 ms, because 0 often means "off".  Returns nullopt if
// the duration is malformed or exceeds `max_ms`.
inline std::optional<uint64_t> parse_duration_ms(std::string_view text,
                                                 uint64_t max_ms = kDurationMaxMs) {
  const auto rounded = [text](std::optional<uint64_t> ms) {
    return is_rounded_to_zero(ms, text) ? 1 : ms;
  };
  if (!has_unit(text)) return rounded(scale_number(text, 1000, max_ms));
  uint64_t ms = 0;
  // Each unit must be smaller than the one before it.
  for (uint64_t previous = UINT64_MAX; !text.empty();) {
    const std::string_view number = take_number(&text);
    const std::string_view name = text.substr(0, text.find_first_of("0123456789 "));
    const uint64_t unit = duration_unit_ms(name);
    const auto part = scale_number(number, unit, max_ms - ms);
    if (!part || name.empty() || unit >= previous) return std::nullopt;
    ms += *part;
    previous = unit;
    text.remove_prefix(name.size());
    if (text.starts_with(' ')) text.remove_prefix(1);
  }
  return rounded(ms);
}

// Returns "; " and the likely mistake in a refused duration, or "".
inline std::string duration_hint(std::string_view text) {
  const std::string_view number = take_number(&text);
  const uint64_t unit = duration_unit_ms(text.substr(0, text.find_first_of("0123456789 ")));
  if (!number.empty() && unit == 0 && has_unit(text.substr(0, 1)))
    return "; the units are ms, s, m, h, d and w, in lower case";
  return "";
}

}  // namespace kvstore::sdk
