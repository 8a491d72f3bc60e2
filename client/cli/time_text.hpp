// The syntax of points in time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace kvstore::cli {

// Returns Unix milliseconds, or 0 for a time before 1970.  The forms are:
// * an age with a unit, such as "2h", which counts back from `now_ms`;
// * a date, which means its start in UTC;
// * a date and a time, as in RFC 3339.  The seconds are optional, and so is the zone: the default
//   is UTC.  Digits after the milliseconds are dropped.
std::optional<uint64_t> parse_time_ms(std::string text, uint64_t now_ms);

}  // namespace kvstore::cli
