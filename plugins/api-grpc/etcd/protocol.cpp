#include "etcd/protocol.hpp"

#include <algorithm>

#include <nlohmann/json.hpp>

namespace kvstore::grpc::etcd {
namespace {

struct ErrorText {
  std::string_view engine_code;
  Code code;
  std::string_view text;
};

constexpr ErrorText kErrorTexts[] = {
    {"future_revision", Code::kOutOfRange, "mvcc: required revision is a future revision"},
    {"lease_not_found", Code::kNotFound, "requested lease not found"},
    {"lease_exists", Code::kFailedPrecondition, "lease already exists"},
    {"key_not_found", Code::kInvalidArgument, "key not found"},
    {"txn_too_large", Code::kInvalidArgument, "request is too large"},
    // The text of etcd's own quota would make clients look for a full disk.
    {"quota_exceeded", Code::kResourceExhausted, "namespace quota exceeded"},
    {"corrupt_alarm", Code::kDataLoss, "corrupt cluster"},
    {"not_a_member", Code::kNotFound, "member not found"},
    {"address_taken", Code::kFailedPrecondition, "Peer URLs already exists"},
    {"quorum_loss", Code::kUnavailable, "unhealthy cluster"},
    {"unauthenticated", Code::kInvalidArgument, "user name is empty"},
    {"login_failed", Code::kInvalidArgument, "authentication failed, invalid user ID or password"},
    {"user_not_found", Code::kFailedPrecondition, "user name not found"},
    {"user_exists", Code::kFailedPrecondition, "user name already exists"},
    {"role_not_found", Code::kFailedPrecondition, "role name not found"},
    {"role_exists", Code::kFailedPrecondition, "role name already exists"},
    {"root_required", Code::kInvalidArgument, "invalid auth management"},
};

// etcd's Go client sends a write to another endpoint only if the error has exactly this text
// (isSafeRetryMutableRPC in client/v3/retry.go).
Status use_another_endpoint() {
  return {Code::kUnavailable, "there is no address available"};
}

}  // namespace

Status etcd_error(Code code, std::string_view text) {
  return {code, std::string("etcdserver: ").append(text)};
}

Status translate(const EngineError& error) {
  // Every other text tells the client that nothing was written.
  if (error.may_have_committed) return etcd_error(Code::kUnavailable, "request timed out");
  for (const ErrorText& row : kErrorTexts) {
    if (row.engine_code == error.code) return etcd_error(row.code, row.text);
  }
  // etcd does not even accept connections until it has caught up.
  if (error.code == "not_hosted" ||
      sdk::parse_json<nlohmann::json>(error.json).contains("catching_up"))
    return use_another_endpoint();
  // After UNAVAILABLE, a watch would resume in the next keyspace of this name, and miss changes.
  if (error.code == "keyspace_not_found") return {Code::kNotFound, error.message};
  // After "invalid auth token", clients would send the password again.
  if (error.code == "tls_required") return {Code::kFailedPrecondition, error.message};
  if (error.code == "standby") return {Code::kFailedPrecondition, error.message};
  if (error.is_rate_limited())
    return etcd_error(Code::kResourceExhausted, "too many requests: " + error.message);
  switch (error.status) {
    case KVS_E_COMPACTED:
      return etcd_error(Code::kOutOfRange, "mvcc: required revision has been compacted");
    case KVS_E_NO_SPACE:
      return etcd_error(Code::kResourceExhausted, "mvcc: database space exceeded");
    case KVS_E_BUSY:
      return etcd_error(Code::kResourceExhausted, "too many requests");
    case KVS_E_UNREACHABLE:
      return etcd_error(Code::kUnavailable, "no leader");
    case KVS_E_INDETERMINATE:
    case KVS_E_TIMEOUT:
      return etcd_error(Code::kUnavailable, "request timed out");
    case KVS_E_CANCELLED:
    case KVS_E_CLOSED:
      return etcd_error(Code::kUnavailable, "server stopped");
    case KVS_E_NOT_LEADER:
      return etcd_error(Code::kUnavailable, "leader changed");
    case KVS_E_UNAUTHENTICATED:
      return etcd_error(Code::kUnauthenticated, "invalid auth token");
    case KVS_E_DENIED:
      return etcd_error(Code::kPermissionDenied, "permission denied");
    case KVS_E_INVALID:
      return {Code::kInvalidArgument, error.message};
    default:
      return {Code::kUnknown, error.message};
  }
}

Task<> await_first_catch_up(Call& call, uint32_t consistency) {
  constexpr uint64_t kAttemptNs = 400'000'000;
  if (!call.node().is_catching_up) co_return;
  kvs_call caller = engine_call(call);
  // A node without peers cannot tell whether it was wiped or its cluster is new.  The Go client
  // makes 100 attempts, so short waits serve it in both cases.
  if (call.metadata().is_etcd_go_client) {
    caller.deadline_ns = std::min(caller.deadline_ns, call.now_ns() + kAttemptNs);
    consistency = KVS_READ_LINEARIZABLE;
  }
  try {
    co_await api::read_revision(call, caller, read_options(consistency));
  } catch (const EngineError& error) {
    if (!error.is_access_error()) throw use_another_endpoint();
  }
  co_await refresh_node(call);
}

Task<> admit(Call& call) {
  if (call.context().engine.is_removed()) throw use_another_endpoint();  // etcd would exit
  co_await refresh_node(call);
  const Metadata& client = call.metadata();
  if (call.node().is_catching_up &&
      (call.method().streams_responses || client.requires_leader || client.is_etcd_go_client))
    co_await await_first_catch_up(call,
                                  client.requires_leader ? KVS_READ_STALE : KVS_READ_LINEARIZABLE);
  if (call.metadata().requires_leader && !call.node().has_leader) {
    if (const auto error =
            call.context().misdirection(call.context().keyspaces.own(), call.keyspace().group))
      throw *error;
    throw etcd_error(Code::kUnavailable, "no leader");
  }
}

void set_header(const Call& call, uint64_t revision, pb::ResponseHeader* header) {
  header->set_cluster_id(call.node().cluster_id);
  header->set_member_id(call.node().member_id);
  header->set_revision(static_cast<int64_t>(std::max<uint64_t>(revision, 1)));
  header->set_raft_term(call.keyspace().term);
}

Task<uint64_t> await_applied(Call& call) {
  uint64_t revision = 0;
  try {
    revision =
        co_await api::read_revision(call, engine_call(call), read_options(KVS_READ_LINEARIZABLE));
  } catch (EngineError& error) {
    error.may_have_committed = true;
    throw;
  }
  co_return revision;
}

Task<> set_header_of_verb(Call& call, const nlohmann::json& result, pb::ResponseHeader* header) {
  uint64_t revision = result.value("revision", uint64_t{0});
  if (revision == 0)
    revision = co_await await_applied(call);  // the leader has finished a revocation first
  raise_to(&call.keyspace().written_revision, revision);
  set_header(call, revision, header);
}

kvs_range to_engine_range(std::string_view key, std::string_view range_end) {
  if (range_end.empty()) return {sdk::slice(key), {}, KVS_RANGE_KEY, 0};
  if (range_end == std::string_view("\0", 1)) return {sdk::slice(key), {}, KVS_RANGE_FROM, 0};
  return {sdk::slice(key), sdk::slice(range_end), KVS_RANGE_UNTIL, 0};
}

std::optional<kvs_range> to_range(std::string_view key, std::string_view range_end) {
  const kvs_range range = to_engine_range(key, range_end);
  if (range.kind == KVS_RANGE_UNTIL && range_end <= key) return std::nullopt;
  return range;
}

}  // namespace kvstore::grpc::etcd
