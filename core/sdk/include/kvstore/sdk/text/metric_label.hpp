// Labels in Prometheus's text format.
#pragma once

#include <string>
#include <string_view>

namespace kvstore::sdk {

// Returns name="value", with the value escaped.
inline std::string metric_label(std::string_view name, std::string_view value) {
  std::string out = std::string(name) + "=\"";
  for (const char c : value) {
    if (c == '"' || c == '\\' || c == '\n') out.push_back('\\');
    out.push_back(c == '\n' ? 'n' : c);
  }
  return out + '"';
}

}  // namespace kvstore::sdk
