// Parses JSON within limits on its depth and size.  Copying, comparing and printing a document are
// recursive, and each element takes many times the memory of its text.
//
// `Json` is nlohmann::json or nlohmann::ordered_json.
#pragma once

#include <cstddef>
#include <string_view>

namespace kvstore::sdk {

struct JsonLimits {
  size_t depth_max = 64;
  size_t elements_max = size_t{1} << 24;  // members of objects and of arrays, at all levels
};

// The first object or array of a text, as far as it is within the limits.
struct JsonExtent {
  enum class End { kComplete, kIncomplete, kTooDeep, kTooLarge };
  End end = End::kIncomplete;
  size_t bytes = 0;  // up to and including the character at which the scan ended
};

// Scans up to the end of the first object or array, in linear time and without checking its syntax.
// Calls visit(offset, depth) for each character outside strings, and for each opening quote.
template <typename Visit>
JsonExtent scan_json(std::string_view text, const JsonLimits& limits, Visit visit) {
  using End = JsonExtent::End;
  size_t depth = 0, elements = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    visit(i, depth);
    const char c = text[i];
    if (c == '"') {
      for (++i; i < text.size() && text[i] != '"'; ++i) i += text[i] == '\\' ? 1u : 0u;
    } else if (c == '{' || c == '[' || c == ',') {
      if (c != ',' && ++depth > limits.depth_max) return {End::kTooDeep, i + 1};
      if (++elements > limits.elements_max) return {End::kTooLarge, i + 1};
    } else if ((c == '}' || c == ']') && depth != 0 && --depth == 0) {
      return {End::kComplete, i + 1};
    }
  }
  return {End::kIncomplete, text.size()};
}

// Returns a discarded value if `text` is malformed or exceeds the limits.  For text that a person
// wrote, use read_json() of json_input.hpp.
template <typename Json>
Json parse_json(std::string_view text, const JsonLimits& limits = {}) {
  const auto end = scan_json(text, limits, [](size_t, size_t) {}).end;
  // nlohmann would take a NUL for the end of the text.
  if (end == JsonExtent::End::kTooDeep || end == JsonExtent::End::kTooLarge ||
      text.find('\0') != text.npos)
    return Json(Json::value_t::discarded);
  return Json::parse(text, nullptr, /*allow_exceptions=*/false);
}

}  // namespace kvstore::sdk
