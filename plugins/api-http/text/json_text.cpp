#include "text/json_text.hpp"

#include <charconv>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/utf8.hpp>

namespace kvstore::http {
namespace {

void append_escaped(char c, std::string* out) {
  switch (c) {
    case '"':
      out->append("\\\"");
      return;
    case '\\':
      out->append("\\\\");
      return;
    case '\n':
      out->append("\\n");
      return;
    case '\r':
      out->append("\\r");
      return;
    case '\t':
      out->append("\\t");
      return;
    default:
      break;
  }
  constexpr char kHex[] = "0123456789abcdef";
  const char text[] = {'\\', 'u', '0', '0', kHex[(c >> 4) & 15], kHex[c & 15]};
  out->append(text, sizeof text);
}

}  // namespace

void append_json_string(std::string_view text, std::string* out) {
  out->push_back('"');
  size_t plain = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (static_cast<uint8_t>(c) >= 0x20 && c != '"' && c != '\\') continue;
    out->append(text.substr(plain, i - plain));
    append_escaped(c, out);
    plain = i + 1;
  }
  out->append(text.substr(plain));
  out->push_back('"');
}

void append_number(std::string_view before, uint64_t n, std::string* out) {
  out->append(before);
  char digits[20];
  out->append(std::string_view(digits, std::to_chars(digits, digits + sizeof digits, n).ptr));
}

void append_key(std::string_view key, std::string* out) {
  append_bytes_member("key", key, out);
}

void append_bytes_member(std::string_view name, std::string_view bytes, std::string* out) {
  out->push_back('"');
  out->append(name);
  if (sdk::is_utf8(bytes)) {
    out->append("\":");
    append_json_string(bytes, out);
    return;
  }
  out->append("_base64\":\"");
  sdk::base64_append(bytes, out);
  out->push_back('"');
}

std::string to_utf8(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size();) {
    size_t length = sdk::utf8_length(text.substr(i));
    if (length == 0) {
      out.append("\xEF\xBF\xBD");
      ++i;
    } else {
      out.append(text.substr(i, length));
      i += length;
    }
  }
  return out;
}

}  // namespace kvstore::http
