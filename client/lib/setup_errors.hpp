// Errors that mean a wrong setup when a program starts, but may pass once it has been running.
#pragma once

#include <chrono>

#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

namespace kvstore::client {

// Returns true for the response of a proxy or another program.
inline bool is_foreign(const Error& error) {
  return error.code.starts_with("http_") || error.kind == ErrorKind::kMalformedResponse;
}

// Gives the file of a rejected token or password the client's timeout to change.
class CredentialGrace {
 public:
  bool covers(const Error& error, const ClientOptions& options) {
    const bool has_file = (error.code == "invalid_token" && !options.token_file.empty()) ||
                          (error.code == "login_failed" && !options.password_file.empty());
    if (!has_file) return false;
    const auto now = std::chrono::steady_clock::now();
    if (now > ends_ + std::chrono::minutes(1)) ends_ = now + options.timeout;
    return now < ends_;
  }

 private:
  std::chrono::steady_clock::time_point ends_ = std::chrono::steady_clock::time_point::min();
};

}  // namespace kvstore::client
