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
  // The parser needs no sign before an offset, and would take the clock in "2026-03-01 12:30" for
  // one.
  const bool has_offset = text.find_first_of("+-", 11) != text.npos;
  for (const std::string clock : {"%F", "%FT%R", "%F %R", "%FT%R:%20S", "%F %R:%20S"}) {
    for (const std::string zone :
         {"", " Z", " UTC", " GMT", " %Ez", " %z"}) {  // a space is optional
      if (zone.ends_with('z') && (!has_offset || clock == "%F")) continue;
      // The final character makes the parser read all of the text.
      std::istringstream in(text + '$');
      // The parser rounds, and a finer unit would end before the year 9999.
      date::sys_time<std::chrono::duration<int64_t, std::ratio<1, 10'000'000>>> time;
      if (date::from_stream(in, (clock + zone + '$').c_str(), time) && in.peek() == EOF)
        return std::max<int64_t>(time.time_since_epoch().count() / 10'000, 0);
    }
  }
  return std::nullopt;
}

}  // namespace kvstore::cli
