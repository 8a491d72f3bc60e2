// The size syntax of the API, the command line and the configuration.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/quantity.hpp>

namespace kvstore::sdk {

// Parses "4096", "1GiB", "1Gi", "1GB" or "1.5 MiB", in any case, and returns bytes.  Returns
// nullopt if the size is malformed, lies between 0 and 1, or exceeds `max`.  "1G" is refused: it is
// 10^9 to Kubernetes, and 2^30 to systemd.
inline std::optional<uint64_t> parse_size_bytes(std::string_view text, uint64_t max = UINT64_MAX) {
  constexpr std::pair<std::string_view, uint64_t> kUnits[] = {
      {"kB", 1'000},       {"KiB", 1ULL << 10},       {"Ki", 1ULL << 10},    {"MB", 1'000'000},
      {"MiB", 1ULL << 20}, {"Mi", 1ULL << 20},        {"GB", 1'000'000'000}, {"GiB", 1ULL << 30},
      {"Gi", 1ULL << 30},  {"TB", 1'000'000'000'000}, {"TiB", 1ULL << 40},   {"Ti", 1ULL << 40}};
  const std::string_view number = take_number(&text);
  for (const auto& [name, unit] : kUnits) {
    if (!equal_ignoring_case(text, name)) continue;
    const auto bytes = scale_number(number, unit, max);
    return is_rounded_to_zero(bytes, number) ? std::nullopt : bytes;
  }
  const bool is_bytes = text.empty() || equal_ignoring_case(text, "B");
  if (!is_bytes || number.find('.') != std::string_view::npos) return std::nullopt;
  return scale_number(number, 1, max);
}

// Returns "; " and the likely mistake in a refused size, or "".
inline std::string size_hint(std::string_view text) {
  if (take_number(&text).empty()) return "";
  for (const std::string unit : {"K", "M", "G", "T"}) {
    if (equal_ignoring_case(text, unit))
      return "; " + unit + " is ambiguous: write " + unit + "B or " + unit + "iB";
  }
  return "";
}

}  // namespace kvstore::sdk
