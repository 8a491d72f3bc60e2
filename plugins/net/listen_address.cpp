#include "net/listen_address.hpp"

#include <kvstore/sdk/guard.hpp>

#include <sys/un.h>

namespace kvstore::net {

ListenAddress parse_listen_address(const std::string& text) {
  constexpr size_t kPathBytesMax = sizeof(sockaddr_un::sun_path) - 1;
  std::string error;
  if (text.starts_with(sdk::kUnixPrefix)) {
    const std::string path = text.substr(sdk::kUnixPrefix.size());
    if (!path.empty() && path.size() <= kPathBytesMax && path.find('\0') == std::string::npos)
      return {{"localhost", 0}, path};
    error = "the path must have 1 to " + std::to_string(kPathBytesMax) + " bytes";
  } else if (const auto address =
                 sdk::parse_host_port(text.starts_with(':') ? "0.0.0.0" + text : text, &error)) {
    return {*address};
  }
  throw sdk::Error(KVS_E_INVALID, "listen address \"" + text + "\": " + error);
}

}  // namespace kvstore::net
