#include "time_text.hpp"

#include <algorithm>
#include <cctype>
#include <sstream>

#include <kvstore/sdk/text/duration.hpp>

#include <date/date.h>

namespace kvstore::cli {

std::optional<uint64_t> parse_time_ms(std::string text, uint64_t now_ms) {
  if (const auto age = sdk::parse_duration_ms(text, UINT64_MAX); age && sdk::has_unit(text))
    return now_ms - std::min(*age, now_ms);
  if (text.find('-') != 4) return std::nullopt;  // "26-03-01" would be in the year 26
  for (char& c : text)
    c = c == ',' ? '.' : static_cast<char>(std::toupper(static_cast<uint8_t>(c)));
  // The parser would round further digits.
  if (const size_t point = text.find('.'); point != text.npos) {
    const size_t end = std::min(text.find_first_not_of("0123456789", point + 1), text.size());
    if (end > point + 4) text.erase(point + 4, end - point - 4);
  }
  // The parser needs no sign before an offset, and would take the clock in "2026-03-01 12:30" for
  // one.
  const bool has_offset = text.find_first_of("+-", 11) != text.npos;
  for (const std::string clock : {"%F", "%FT%R", "%F %R", "%FT%T", "%F %T"}) {
    for (const std::string zone :
         {"", " Z", " UTC", " GMT", " %Ez", " %z"}) {  // a space is optional
      if (zone.ends_with('z') && (!has_offset || clock == "%F")) continue;
      // The final character makes the parser read all of the text.
      std::istringstream in(text + '$');
      date::sys_time<std::chrono::milliseconds> time;
      std::chrono::minutes offset{};
      if (!date::from_stream(in, (clock + zone + '$').c_str(), time,
                             static_cast<std::string*>(nullptr), &offset) ||
          in.peek() != EOF)
        continue;
      // It also accepts any digits in an offset.
      if (abs(offset) >= std::chrono::days(1) || (has_offset && text[text.size() - 2] > '5'))
        return std::nullopt;
      return std::max<int64_t>(time.time_since_epoch().count(), 0);
    }
  }
  return std::nullopt;
}

}  // namespace kvstore::cli
