// Finds the secret in the content of a file, however an editor saved it.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::sdk {

inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// Returns the first line that is not blank, or else the first that is not empty, without a
// byte-order mark and the line end.  Spaces are kept, because a password can contain them; trim() a
// key or a token.
//
// If there is no such line, returns nullopt and sets `*error` to a reason that can follow the name
// of the file.
inline std::optional<std::string_view> parse_secret(std::string_view text, std::string* error) {
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  if (const size_t first = text.find_first_not_of(" \t\r\n"); first != text.npos)
    text.remove_prefix(text.rfind('\n', first) + 1);
  text.remove_prefix(std::min(text.find_first_not_of("\r\n"), text.size()));
  text = text.substr(0, text.find('\n'));
  if (text.ends_with('\r')) text.remove_suffix(1);
  if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF")) {
    *error = "is UTF-16: save it as UTF-8";
  } else if (text.empty()) {
    *error = "is empty";
  } else {
    return text;
  }
  return std::nullopt;
}

}  // namespace kvstore::sdk
