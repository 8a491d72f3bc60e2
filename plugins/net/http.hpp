// The basic types of HTTP/1.1.
#pragma once

#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kvstore::net {

enum class Method : uint8_t { kGet, kHead, kPut, kPost, kDelete, kOptions, kOther };
std::string_view method_name(Method method);

// The header fields of a request. Names are case-insensitive.
class HeaderFields {
 public:
  virtual std::optional<std::string_view> find(std::string_view name) const = 0;

 protected:
  ~HeaderFields() = default;
};

// The reason for rejecting a request. The message may quote bytes that are not UTF-8.
class HttpError : public std::runtime_error {
 public:
  HttpError(int status, const char* error_code, const std::string& message)
      : std::runtime_error(message), http_status(status), code(error_code) {}

  int http_status;
  std::string code;
};

// Removes leading and trailing spaces and tabs.
std::string_view trim(std::string_view text);

}  // namespace kvstore::net
