// Errors as values.  Code mirrors kvs_status of the C ABI value for value (checked in core/plugin).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "base/assert.hpp"

namespace kvstore {

enum class Code : int32_t {
  kOk = 0,
  // Caller errors: do not retry.
  kInvalid = -1,
  kUnsupported = -2,
  kIncompatible = -3,
  kUnauthenticated = -4,
  kDenied = -5,
  // Normal outcomes.
  kNotFound = -10,
  kEnd = -11,
  kCompacted = -12,
  kConflict = -13,
  kNotLeader = -14,
  // Transient: retry later.
  kBusy = -20,
  kTimeout = -21,
  kUnreachable = -22,
  // A write that may or may not take effect.
  kIndeterminate = -30,
  // Lifecycle.
  kCancelled = -40,
  kClosed = -41,
  // Environment errors: the component that reported one is no longer usable.
  kNoMemory = -50,
  kNoSpace = -51,
  kIo = -52,
  kCorrupt = -53,
  kInternal = -54,
};

// Returns the stable lower-case name of a code ("not_leader"), or "unknown".
std::string_view code_name(Code code);

// Distinguishes errors that have the same Code.  Programs test the code and the reason; the message
// is only for people.  Nodes exchange these numbers, so never change or reuse one.
enum class Reason : uint8_t {
  kNone = 0,
  kInvalidArgument = 1,      // INVALID: an argument of a verb is missing or malformed
  kFutureRevision = 2,       // INVALID: the revision does not exist yet
  kLeaseNotFound = 3,        // NOT_FOUND
  kLeaseExists = 4,          // CONFLICT
  kTooManyLeases = 5,        // BUSY
  kTooStale = 6,             // UNREACHABLE: the state may be older than the read allows
  kRevisionNotReached = 7,   // TIMEOUT: the state is below the min_revision of the read
  kNotAMember = 8,           // NOT_FOUND
  kAddressTaken = 9,         // CONFLICT
  kNoContact = 10,           // CONFLICT: the node does not respond, or rejects this one
  kQuorumLoss = 11,          // CONFLICT: too few voters would remain
  kChangeInProgress = 12,    // BUSY: a membership or leadership change
  kMarkedDamaged = 13,       // CORRUPT: an earlier run marked the data directory
  kKeyNotFound = 14,         // NOT_FOUND: a put keeps the value or lease of a missing key
  kTxnTooLarge = 15,         // INVALID: a transaction would read, return or change too much
  kKeyspaceNotFound = 16,    // NOT_FOUND
  kLoginFailed = 17,         // UNAUTHENTICATED: wrong user name or password
  kInvalidToken = 18,        // UNAUTHENTICATED: malformed, expired or revoked
  kTlsRequired = 19,         // UNAUTHENTICATED: a password on an unencrypted connection
  kTooManyLogins = 20,       // BUSY: too many failed or waiting logins
  kUserNotFound = 21,        // NOT_FOUND
  kUserExists = 22,          // CONFLICT
  kRoleNotFound = 23,        // NOT_FOUND
  kRoleExists = 24,          // CONFLICT
  kNotGranted = 25,          // NOT_FOUND: the role or permission to revoke
  kServiceKeyNotFound = 26,  // NOT_FOUND
  kRootRequired = 27,        // CONFLICT: no user root with the role root would remain
  kRulesChanged = 28,        // CONFLICT: the access rules are at another revision
  kQuotaExceeded = 29,       // NO_SPACE: the quota of a namespace
  kNamespaceNotFound = 30,   // NOT_FOUND
  kKeyspaceExists = 31,      // CONFLICT
  kHostsKeyspaces = 32,      // CONFLICT: the node to remove still has replicas
  kStandby = 33,             // UNSUPPORTED: a write to a store that is not a primary
  kMirrorChanged = 34,       // CONFLICT: a mirror's step was made for another role or position
  kMirrorDiverged = 35,      // CONFLICT: a standby has other data than its source
  kMirrorRunning = 36,       // CONFLICT: a standby has another mirror
  kCorruptAlarm = 37,        // UNSUPPORTED: a write while the alarm CORRUPT is active
  kContradicted = 38,        // CORRUPT: the leader lacks an entry that this node has committed
  kNotEmpty = 39,            // CONFLICT: the keyspace to delete has keys, or may have some
  kRateLimited = 40,         // BUSY: the client has exceeded load.limits
  kUnfit = 41,    // CORRUPT: a majority can replace this replica, and it must never run again
  kPending = 42,  // CONFLICT: a change of the rules is stored, but does not cover every keyspace
};

// Returns the document that reports a reason to API plugins, such as {"code":"too_stale"}.  It is
// empty for kNone, for internal reasons and for those of a newer version.
std::string_view reason_json(Reason reason);

class [[nodiscard]] Status {
 public:
  Status() = default;
  Status(Code code, std::string message, Reason reason = Reason::kNone)
      : code_(code), reason_(reason), message_(std::move(message)) {}
  explicit Status(Code code) : code_(code) {}

  bool ok() const { return code_ == Code::kOk; }
  Code code() const { return code_; }
  Reason reason() const { return reason_; }
  const std::string& message() const { return message_; }

  // "not_leader: message", for logs.
  std::string to_string() const;

 private:
  Code code_ = Code::kOk;
  Reason reason_ = Reason::kNone;
  std::string message_;
};

inline Status invalid(std::string message) {
  return Status(Code::kInvalid, std::move(message));
}
inline Status corrupt(std::string message) {
  return Status(Code::kCorrupt, std::move(message));
}

// A value or the Status that explains its absence (never an OK status).
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}  // NOLINT: implicit by design
  Result(Status status) : value_(std::move(status)) { KVS_ASSERT(!std::get<Status>(value_).ok()); }

  bool ok() const { return std::holds_alternative<T>(value_); }
  explicit operator bool() const { return ok(); }

  // Requires ok().
  T& value() & {
    KVS_ASSERT(ok());
    return std::get<T>(value_);
  }
  const T& value() const& {
    KVS_ASSERT(ok());
    return std::get<T>(value_);
  }
  T&& value() && {
    KVS_ASSERT(ok());
    return std::get<T>(std::move(value_));
  }
  T& operator*() & { return value(); }
  const T& operator*() const& { return value(); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

  // OK when there is a value.
  Status status() const { return ok() ? Status() : std::get<Status>(value_); }

 private:
  std::variant<T, Status> value_;
};

}  // namespace kvstore
