#include "base/status.hpp"

namespace kvstore {

std::string_view code_name(Code code) {
  switch (code) {
    case Code::kOk:
      return "ok";
    case Code::kInvalid:
      return "invalid";
    case Code::kUnsupported:
      return "unsupported";
    case Code::kIncompatible:
      return "incompatible";
    case Code::kUnauthenticated:
      return "unauthenticated";
    case Code::kDenied:
      return "denied";
    case Code::kNotFound:
      return "not_found";
    case Code::kEnd:
      return "end";
    case Code::kCompacted:
      return "compacted";
    case Code::kConflict:
      return "conflict";
    case Code::kNotLeader:
      return "not_leader";
    case Code::kBusy:
      return "busy";
    case Code::kTimeout:
      return "timeout";
    case Code::kUnreachable:
      return "unreachable";
    case Code::kIndeterminate:
      return "indeterminate";
    case Code::kCancelled:
      return "cancelled";
    case Code::kClosed:
      return "closed";
    case Code::kNoMemory:
      return "no_memory";
    case Code::kNoSpace:
      return "no_space";
    case Code::kIo:
      return "io";
    case Code::kCorrupt:
      return "corrupt";
    case Code::kInternal:
      return "internal";
  }
  return "unknown";
}

std::string_view reason_json(Reason reason) {
  switch (reason) {
    case Reason::kInvalidArgument:
      return R"({"code":"invalid_argument"})";
    case Reason::kFutureRevision:
      return R"({"code":"future_revision"})";
    case Reason::kLeaseNotFound:
      return R"({"code":"lease_not_found"})";
    case Reason::kLeaseExists:
      return R"({"code":"lease_exists"})";
    case Reason::kTooStale:
      return R"({"code":"too_stale"})";
    case Reason::kRevisionNotReached:
      return R"({"code":"revision_not_reached"})";
    case Reason::kNotAMember:
      return R"({"code":"not_a_member"})";
    case Reason::kAddressTaken:
      return R"({"code":"address_taken"})";
    case Reason::kNoContact:
      return R"({"code":"no_contact"})";
    case Reason::kQuorumLoss:
      return R"({"code":"quorum_loss"})";
    case Reason::kChangeInProgress:
      return R"({"code":"change_in_progress"})";
    case Reason::kKeyNotFound:
      return R"({"code":"key_not_found"})";
    case Reason::kTxnTooLarge:
      return R"({"code":"txn_too_large"})";
    case Reason::kKeyspaceNotFound:
      return R"({"code":"keyspace_not_found"})";
    case Reason::kLoginFailed:
      return R"({"code":"login_failed"})";
    case Reason::kInvalidToken:
      return R"({"code":"invalid_token"})";
    case Reason::kTlsRequired:
      return R"({"code":"tls_required"})";
    case Reason::kTooManyLogins:
      return R"({"code":"too_many_logins"})";
    case Reason::kUserNotFound:
      return R"({"code":"user_not_found"})";
    case Reason::kUserExists:
      return R"({"code":"user_exists"})";
    case Reason::kRoleNotFound:
      return R"({"code":"role_not_found"})";
    case Reason::kRoleExists:
      return R"({"code":"role_exists"})";
    case Reason::kNotGranted:
      return R"({"code":"not_granted"})";
    case Reason::kServiceKeyNotFound:
      return R"({"code":"service_key_not_found"})";
    case Reason::kRootRequired:
      return R"({"code":"root_required"})";
    case Reason::kRulesChanged:
      return R"({"code":"rules_changed"})";
    case Reason::kQuotaExceeded:
      return R"({"code":"quota_exceeded"})";
    case Reason::kNamespaceNotFound:
      return R"({"code":"namespace_not_found"})";
    case Reason::kKeyspaceExists:
      return R"({"code":"keyspace_exists"})";
    case Reason::kHostsKeyspaces:
      return R"({"code":"hosts_keyspaces"})";
    case Reason::kStandby:
      return R"({"code":"standby"})";
    case Reason::kMirrorChanged:
      return R"({"code":"mirror_changed"})";
    case Reason::kMirrorDiverged:
      return R"({"code":"mirror_diverged"})";
    case Reason::kMirrorRunning:
      return R"({"code":"mirror_running"})";
    case Reason::kCorruptAlarm:
      return R"({"code":"corrupt_alarm"})";
    case Reason::kNotEmpty:
      return R"({"code":"not_empty"})";
    case Reason::kRateLimited:
      return R"({"code":"rate_limited"})";
    case Reason::kPending:
      return R"({"code":"pending"})";
    case Reason::kNone:
    case Reason::kTooManyLeases:
    case Reason::kMarkedDamaged:
    case Reason::kContradicted:
    case Reason::kUnfit:
      break;
  }
  return {};
}

std::string Status::to_string() const {
  std::string text(code_name(code_));
  if (!message_.empty()) text.append(": ").append(message_);
  return text;
}

}  // namespace kvstore
