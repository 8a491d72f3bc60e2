// Formats times in UTC.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <string>

#include <fmt/format.h>

namespace kvstore {

// Formats Unix time with strftime(3).  Returns nullopt if the year is out of range.
inline std::optional<std::string> format_utc(int64_t seconds, const char* format = "%FT%TZ") {
  const std::time_t time = seconds;
  std::tm parts{};
  if (::gmtime_r(&time, &parts) == nullptr) return std::nullopt;
  std::string text(64, '\0');
  text.resize(std::strftime(text.data(), text.size(), format, &parts));
  return text;
}

// Appends the milliseconds and a Z to what `format` gives.
inline std::string format_utc_ms(uint64_t ms, const char* format = "%FT%T") {
  const auto text = format_utc(static_cast<int64_t>(ms / 1000), format);
  return fmt::format("{}.{:03}Z", text.value_or(""), ms % 1000);
}

}  // namespace kvstore
