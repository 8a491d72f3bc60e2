#include "percent.hpp"

#include <charconv>
#include <cstdint>

namespace kvstore::client {
namespace {

bool is_unreserved(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
         c == '.' || c == '_' || c == '~';
}

}  // namespace

std::string percent_encode(std::string_view bytes) {
  constexpr std::string_view kHex = "0123456789ABCDEF";
  const bool only_dots = bytes.find_first_not_of('.') == std::string_view::npos;
  std::string out;
  out.reserve(bytes.size());
  for (const char c : bytes) {
    if (is_unreserved(c) && !only_dots) {
      out.push_back(c);
    } else {
      const auto byte = static_cast<uint8_t>(c);
      out.push_back('%');
      out.push_back(kHex[byte >> 4]);
      out.push_back(kHex[byte & 15]);
    }
  }
  return out;
}

std::string percent_decode(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    uint8_t byte = 0;
    const char* const at = text.data();
    const bool is_escape =
        text.size() >= 3 && *at == '%' && std::from_chars(at + 1, at + 3, byte, 16).ptr == at + 3;
    out.push_back(is_escape ? static_cast<char>(byte) : *at);
    text.remove_prefix(is_escape ? 3 : 1);
  }
  return out;
}

}  // namespace kvstore::client
