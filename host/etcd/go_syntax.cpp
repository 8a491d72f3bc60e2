#include "host/etcd/go_syntax.hpp"

#include <charconv>
#include <cmath>
#include <map>

#include <kvstore/sdk/text/quantity.hpp>

namespace kvstore::host::etcd {
namespace {

// Removes a sign, and returns true if it was a minus.
bool take_sign(std::string_view* text) {
  const bool is_minus = text->starts_with('-');
  if (is_minus || text->starts_with('+')) text->remove_prefix(1);
  return is_minus;
}

int take_base(std::string_view* text) {
  for (const auto& [prefix, base] : {std::pair{"0x", 16}, {"0o", 8}, {"0b", 2}}) {
    if (!sdk::equal_ignoring_case(text->substr(0, 2), prefix)) continue;
    text->remove_prefix(2);
    return base;
  }
  return text->starts_with('0') && text->find_first_of("89") == std::string_view::npos ? 8 : 10;
}

}  // namespace

std::optional<Integer> parse_go_integer(std::string text) {
  std::erase(text, '_');
  std::string_view digits = text;
  const bool is_minus = take_sign(&digits);
  const int base = take_base(&digits);
  uint64_t magnitude = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), magnitude, base);
  if (error != std::errc() || end != digits.end()) return std::nullopt;
  return Integer{magnitude, is_minus && magnitude != 0};
}

std::optional<Integer> parse_go_duration_ns(std::string_view text) {
  const std::map<std::string_view, double> units = {
      {"ns", 1},   {"us", 1e3}, {"\u00b5s", 1e3}, {"\u03bcs", 1e3},
      {"ms", 1e6}, {"s", 1e9},  {"m", 60e9},      {"h", 3600e9}};
  const bool is_minus = take_sign(&text);
  if (text.empty()) return std::nullopt;
  if (text == "0") return Integer{};
  double ns = 0;
  while (!text.empty()) {
    const auto number = sdk::parse_number<double>(sdk::take_number(&text));
    const auto unit = units.find(text.substr(0, text.find_first_of("0123456789.")));
    if (!number || unit == units.end()) return std::nullopt;
    ns += std::round(*number * unit->second);
    text.remove_prefix(unit->first.size());
  }
  if (ns > 0x1p63) return std::nullopt;
  return Integer{static_cast<uint64_t>(ns), is_minus && ns > 0};
}

}  // namespace kvstore::host::etcd
