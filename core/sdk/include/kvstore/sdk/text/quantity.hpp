// Numbers with a unit: the common part of durations and sizes.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::sdk {

// Returns true if `text` ends with a letter, as "5s" and "1GiB" do.
inline bool has_unit(std::string_view text) {
  const int last = text.empty() ? 0 : text.back() | 0x20;
  return last >= 'a' && last <= 'z';
}

// Multiplies a number such as "12" or "1.5" by `unit`, which is at most 2^40, and rounds down.
// Returns nullopt if the number is malformed, has more than 6 decimals, or the product exceeds
// `max`.
inline std::optional<uint64_t> scale_number(std::string_view number, uint64_t unit, uint64_t max) {
  const size_t point = number.find('.');
  const auto whole = parse_number<uint64_t>(number.substr(0, point));
  if (unit == 0 || !whole || *whole > max / unit) return std::nullopt;
  uint64_t part = 0;
  if (point != std::string_view::npos) {
    const std::string_view decimals = number.substr(point + 1);
    const auto fraction = parse_number<uint64_t>(decimals);
    if (!fraction || decimals.size() > 6) return std::nullopt;
    part = *fraction * unit;
    for (size_t i = 0; i < decimals.size(); ++i) part /= 10;
  }
  if (part > max - *whole * unit) return std::nullopt;
  return *whole * unit + part;
}

// Returns true if `value` is 0, but `text` is not.
inline bool is_rounded_to_zero(std::optional<uint64_t> value, std::string_view text) {
  return value == 0u && text.find_first_of("123456789") != text.npos;
}

// Removes a number such as "12" or "1.5" from the front of `text`, with one space after it if
// more text follows.
inline std::string_view take_number(std::string_view* text) {
  const std::string_view number = text->substr(0, text->find_first_not_of("0123456789."));
  text->remove_prefix(number.size());
  if (text->size() > 1 && text->front() == ' ') text->remove_prefix(1);
  return number;
}

}  // namespace kvstore::sdk
