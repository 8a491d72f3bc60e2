// Goal: times are read as people write them, or refused.
// Method: tables of inputs and results.  docs/reference/input-formats.md describes the forms.
#include "time_text.hpp"

#include <doctest/doctest.h>

namespace kvstore::cli::time_text_test {

TEST_CASE("times are read in every documented form") {
  constexpr uint64_t kNoon = 1'772'366'400'000, kHour = 3'600'000;
  const std::pair<std::string, uint64_t> good[] = {{"2026-03-01T12:00:00Z", kNoon},
                                                   {"2026-03-01t12:00z", kNoon},
                                                   {"2026-03-01 12:00:00", kNoon},
                                                   {"2026-03-01 12:00", kNoon},
                                                   {"2026-03-01T11:59:59.999999999Z", kNoon - 1},
                                                   {"2026-03-01 11:00 -01:00", kNoon},
                                                   {"2026-03-01 12:00:00 UTC", kNoon},
                                                   {"2026-03-01T13:00:00+0100", kNoon},
                                                   {"2026-03-01 13:00+01", kNoon},
                                                   {"2026-03-01 13:30:00 +01:30", kNoon},
                                                   {"2026-02-28T23:00:01.5-13:00", kNoon + 1500},
                                                   {"2026-03-01T12:00:00,0129999Z", kNoon + 12},
                                                   {"2026-03-01", kNoon - 12 * kHour},
                                                   {"2026-03-01Z", kNoon - 12 * kHour},
                                                   {"2000-02-29", 951'782'400'000},
                                                   {"2101-01-01", 4'133'980'800'000},
                                                   {"1969-12-31", 0},
                                                   {"7d", kNoon - 168 * kHour},
                                                   {"9999w", 0}};
  for (const auto& row : good)
    CHECK_MESSAGE(parse_time_ms(row.first, kNoon) == row.second, row.first);
  for (const std::string text : {"",
                                 "1772366400",
                                 "2026-02-29",
                                 "2100-02-29",
                                 "2026-13-01",
                                 "2026-00-01",
                                 "2026-04-31",
                                 "26-03-01",
                                 "2026-03-01T12:00+30",
                                 "2026-03-01T12:00+01:99",
                                 "2026-03-01 12",
                                 "2026-03-01 1230",
                                 "2026-03-01 +12:30",
                                 "2026-03-01T12:30:00 01:00",
                                 "01.03.2026",
                                 "2026-03-01T",
                                 "2026-03-01T24:00Z",
                                 "2026-03-01T12:60Z",
                                 "2026-03-01T12:00Zx",
                                 "2026-03-01 12:00 CET",
                                 "2026-03-01 12:00 PM",
                                 "2026-03-01 12:00 UTC+1"})
    CHECK_MESSAGE(!parse_time_ms(text, kNoon), text);
}

}  // namespace kvstore::cli::time_text_test
