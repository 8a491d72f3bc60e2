// Error and result types.  The library returns errors as values.
#pragma once

#include <cassert>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

namespace kvstore::client {

// The category of an error.  After kUnknownOutcome, a write may or may not have taken effect.
// After any other error, it has not, except for the completed chunks of a range delete.
enum class ErrorKind {
  kInvalidArgument,    // rejected by the library; nothing was sent
  kNotFound,           // no such key, lease, member, user or role
  kConditionFailed,    // a condition in the request is not met
  kUnreachable,        // no server was reachable, or a read timed out
  kNoLeader,           // servers respond, but the cluster could not accept the request in time
  kUnknownOutcome,     // the write was sent and may or may not take effect
  kRefused,            // the server rejected the request; retrying will not help
  kCancelled,          // stopped by a callback, a token or the client's destructor
  kOverloaded,         // the AsyncClient queue is full; nothing was sent
  kMalformedResponse,  // the response to a read does not conform to this API
  kUnauthenticated,    // the credential is missing or invalid
  kPermissionDenied,   // the user lacks a permission
};

// Identifies a write across retries.
struct RequestId {
  RequestId() = default;
  template <typename Text,
            typename = std::enable_if_t<std::is_convertible_v<const Text&, std::string_view>>>
  RequestId(const Text& text, uint64_t known_revision = 0)  // NOLINT: implicit by design
      : id(std::string_view(text)), revision(known_revision) {}

  std::string id;  // 1..128 characters of visible ASCII; empty: none
  // The latest revision known before the first attempt, or 0 if this call is the first attempt.
  uint64_t revision = 0;
};

struct Error {
  ErrorKind kind = ErrorKind::kRefused;
  // The server's machine readable code ("precondition_failed"), or one of the library's own:
  // "invalid_argument", "unreachable", "timeout", "connection_lost", "cancelled", "overloaded",
  // "malformed_response", "retry_failed", "wrong_cluster".
  std::string code;
  std::string message;  // one human-readable line, without a final full stop
  int http_status = 0;  // 0 if the error did not come from a server
  // After kConditionFailed on a key: the revision of its current value, 0 when the key is absent or
  // unknown.
  uint64_t current_revision = 0;
  // Set when a write with an id fails with kUnknownOutcome.  Pass it to the same call to learn the
  // outcome.  That call also performs the write if it has not taken effect.
  RequestId request{};
};

// Holds either a value or an Error.
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}      // NOLINT: implicit by design
  Result(Error error) : value_(std::move(error)) {}  // NOLINT: implicit by design

  bool ok() const { return std::holds_alternative<T>(value_); }
  explicit operator bool() const { return ok(); }

  // Requires ok().
  T& value() {
    assert(ok());
    return std::get<T>(value_);
  }
  const T& value() const {
    assert(ok());
    return std::get<T>(value_);
  }
  T& operator*() { return value(); }
  const T& operator*() const { return value(); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

  // Requires !ok().
  const Error& error() const {
    assert(!ok());
    return std::get<Error>(value_);
  }

 private:
  std::variant<T, Error> value_;
};

}  // namespace kvstore::client
