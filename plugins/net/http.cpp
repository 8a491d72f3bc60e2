#include "net/http.hpp"

namespace kvstore::net {

std::string_view method_name(Method method) {
  constexpr std::string_view kNames[] = {"GET",    "HEAD",    "PUT",  "POST",
                                         "DELETE", "OPTIONS", "OTHER"};
  return kNames[static_cast<size_t>(method)];
}

std::string_view trim(std::string_view text) {
  while (!text.empty() && (text.front() == ' ' || text.front() == '\t')) text.remove_prefix(1);
  while (!text.empty() && (text.back() == ' ' || text.back() == '\t')) text.remove_suffix(1);
  return text;
}

}  // namespace kvstore::net
