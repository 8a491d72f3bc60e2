// The names of keyspaces.  They appear in paths, URLs and metrics, so they are DNS labels.
#pragma once

#include <cstddef>
#include <string_view>

namespace kvstore::sdk {

inline constexpr size_t kKeyspaceNameBytesMax = 63;
inline constexpr const char* kKeyspaceNameRule =
    "use 1 to 63 lower-case letters, digits and inner hyphens, such as 'k8s-events'";

inline bool is_keyspace_name(std::string_view name) {
  return !name.empty() && name.size() <= kKeyspaceNameBytesMax &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == name.npos &&
         name.front() != '-' && name.back() != '-';
}

}  // namespace kvstore::sdk
