// Formats times in UTC.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <string>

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

}  // namespace kvstore
