// The syntax of points in time.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

#include <kvstore/sdk/text/duration.hpp>

namespace kvstore::sdk {

// Completes an error message that begins with the text that parse_time_ms() refused.
inline constexpr const char* kNotATime =
    "is not a time: use a value such as 2026-03-01, 2026-03-01T12:30:00+01:00 (UTC if there is no "
    "zone), or an age such as 2h";

// Consumes the fields of a time from left to right.  A malformed field clears `ok`.
struct TimeScanner {
  // Consumes one of the characters, if the text begins with it.
  bool take(std::string_view characters) {
    if (rest.empty() || characters.find(rest.front()) == std::string_view::npos) return false;
    rest.remove_prefix(1);
    return true;
  }
  void expect(std::string_view characters) { ok = take(characters) && ok; }
  bool at_digit() const { return !rest.empty() && rest.front() >= '0' && rest.front() <= '9'; }
  int64_t number(int digits, int64_t min, int64_t max) {
    int64_t value = 0;
    for (; digits > 0 && at_digit(); digits--, rest.remove_prefix(1))
      value = value * 10 + (rest.front() - '0');
    ok = ok && digits == 0 && value >= min && value <= max;
    return std::clamp(value, min, max);
  }

  // Parses "YYYY-MM-DD", and returns the days since 1970.
  int64_t date() {
    const int64_t year = number(4, 0, 9999);
    const auto leap_years_to = [](int64_t last) { return last / 4 - last / 100 + last / 400; };
    const int64_t february = 28 + leap_years_to(year) - leap_years_to(year - 1);
    const int64_t lengths[] = {31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    expect("-");
    const int64_t month = number(2, 1, 12);
    expect("-");
    int64_t days = (year - 1970) * 365 + leap_years_to(year - 1) - leap_years_to(1969);
    for (int64_t i = 0; i < month - 1; ++i) days += lengths[i];
    return days + number(2, 1, lengths[month - 1]) - 1;
  }

  // Parses "HH:MM", "HH:MM:SS" or "HH:MM:SS.fff", and returns milliseconds.
  int64_t clock() {
    int64_t ms = number(2, 0, 23) * 3'600'000;
    expect(":");
    ms += number(2, 0, 59) * 60'000;
    if (!take(":")) return ms;
    ms += number(2, 0, 60) * 1000;
    if (!take(".,")) return ms;
    ok = ok && at_digit();
    for (int64_t weight = 100; at_digit(); weight /= 10) ms += weight * number(1, 0, 9);
    return ms;
  }

  // Parses "", "Z", "UTC", "GMT", "+01", "+0100" or "+01:00", and returns the offset in minutes.
  int64_t zone() {
    if (rest.empty()) return 0;
    take(" ");
    if (take("Zz")) return 0;
    if (equal_ignoring_case(rest, "UTC") || equal_ignoring_case(rest, "GMT")) {
      rest = {};
      return 0;
    }
    const int64_t sign = rest.starts_with('-') ? -1 : 1;
    expect("+-");
    const int64_t hours = number(2, 0, 23);
    return sign * (hours * 60 + (take(":") || at_digit() ? number(2, 0, 59) : 0));
  }

  std::string_view rest;
  bool ok = true;
};

// Parses a time and returns Unix milliseconds, or 0 for a time before 1970.  The forms are:
// * an age with a unit, such as "2h", which counts back from `now_ms`;
// * a date, which means its start in UTC;
// * a date and a time, as in RFC 3339.  The seconds are optional, and so is the zone: the default
//   is UTC.  Digits after the milliseconds are dropped.
inline std::optional<uint64_t> parse_time_ms(std::string_view text, uint64_t now_ms) {
  if (const auto age = parse_duration_ms(text, UINT64_MAX); age && has_unit(text)) {
    return now_ms - std::min(*age, now_ms);
  }
  TimeScanner in{text};
  int64_t ms = in.date() * 86'400'000;
  if (in.take("Tt ")) {
    ms += in.clock();
    ms -= in.zone() * 60'000;
  } else {
    in.take("Z");
  }
  if (!in.ok || !in.rest.empty()) return std::nullopt;
  return static_cast<uint64_t>(std::max<int64_t>(ms, 0));
}

}  // namespace kvstore::sdk
