// The scheme of an Authorization value (RFC 9110, section 11.4).
#pragma once

#include <algorithm>
#include <optional>
#include <string_view>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::sdk {

// Returns the rest of the value if it has this scheme.
inline std::optional<std::string_view> after_scheme(std::string_view credential,
                                                    std::string_view scheme) {
  if (credential.size() <= scheme.size() || credential[scheme.size()] != ' ' ||
      !equal_ignoring_case(credential.substr(0, scheme.size()), scheme))
    return std::nullopt;
  return credential.substr(
      std::min(credential.find_first_not_of(' ', scheme.size()), credential.size()));
}

}  // namespace kvstore::sdk
