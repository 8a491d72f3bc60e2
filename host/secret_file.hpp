// Files that the configuration names, and files that contain secrets.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.hpp"

namespace kvstore::host {

inline constexpr size_t kSecretBytesMax = 64 << 10;

// A secret in memory.  The destructor overwrites it, so avoid copies of view().
class Secret {
 public:
  // Reads `fd` to its end.  INVALID above kSecretBytesMax.  Errors start with `name`.
  static Result<Secret> read(int fd, const std::string& name);
  explicit Secret(std::string_view bytes) : bytes_(bytes.begin(), bytes.end()) {}
  Secret(Secret&&) noexcept = default;
  Secret& operator=(Secret&& other) noexcept {
    bytes_.swap(other.bytes_);
    return *this;
  }
  ~Secret();

  std::string_view view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  std::vector<char> bytes_;
};

// Returns the path of a configured file.  "credential:NAME" is the systemd credential
// $CREDENTIALS_DIRECTORY/NAME.  Any other name is returned unchanged.
Result<std::string> resolve_file_name(const std::string& name);

// Resolves `name` and reads the file.  Refuses a file that other users can read or write.  Access
// by the group is allowed, because systemd and Kubernetes provide secrets in this way.
//
// Errors name the path and never the content.  NOT_FOUND if the file does not exist.
Result<Secret> read_secret_file(const std::string& name);

// The same, but adds a warning instead of refusing the file if it is on a read-only mount, where
// its mode cannot be changed, or if `is_lenient`.
Result<Secret> read_key_file(const std::string& name, bool is_lenient,
                             std::vector<std::string>* warnings);

}  // namespace kvstore::host
