// The range of the strings that begin with a prefix.
#pragma once

#include <string>
#include <string_view>

namespace kvstore::sdk {

// Returns the first string after all strings with this prefix, or an empty string if there is none.
inline std::string end_of_prefix(std::string_view prefix) {
  std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
  if (!end.empty()) end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return end;
}

}  // namespace kvstore::sdk
