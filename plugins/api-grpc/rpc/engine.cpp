#include "rpc/engine.hpp"

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "net/web_access.hpp"

namespace kvstore::grpc {
namespace {

constexpr uint64_t kEngineTimeoutNs = 7'000'000'000;
constexpr uint64_t kCatchUpTimeoutNs = 1'000'000'000;
constexpr uint64_t kNodeInfoAgeNs = 250'000'000;
// A scan checks after each step whether its call is still active.
constexpr uint64_t kScanStepBytes = 1 << 20;

// Returns the XOR of the 64-bit words of a hexadecimal id, which may contain hyphens.
uint64_t fold_hex_id(const nlohmann::json& id) {
  std::string digits = id.is_string() ? id.get<std::string>() : "";
  std::erase(digits, '-');
  uint64_t folded = 0;
  for (size_t at = 0; at + 16 <= digits.size(); at += 16) {
    uint64_t word = 0;
    std::from_chars(&digits[at], &digits[at + 16], word, 16);
    folded ^= word;
  }
  return folded;
}

// Each keyspace is a cluster of its own to etcd's clients, so each Raft group has another id.
uint64_t cluster_id_of(const nlohmann::json& status) {
  const uint64_t folded = fold_hex_id(status.at("cluster_id"));
  return folded == 0 ? 0 : folded ^ status.value("group", uint64_t{0});
}

// Marks a refresh of NodeInfo as in progress.  At its end, resumes the calls that have joined it.
class NodeRefresh {
 public:
  struct Join : std::suspend_always {
    void await_suspend(std::coroutine_handle<> waiter) const { node->waiters.push_back(waiter); }
    NodeInfo* node;
  };

  explicit NodeRefresh(Call& call) : call_(call) { call_.node().is_refreshing = true; }
  NodeRefresh(const NodeRefresh&) = delete;
  ~NodeRefresh() {
    call_.node().is_refreshing = false;
    for (const auto waiter : std::exchange(call_.node().waiters, {}))
      call_.scheduler().post(waiter);
  }

 private:
  Call& call_;
};

}  // namespace

kvs_call engine_call(Call& call) {
  kvs_call out{};
  out.struct_size = sizeof out;
  if (call.metadata().is_encrypted || net::is_loopback_client(call.metadata().remote_address))
    out.flags = KVS_CALL_SECURE;
  out.deadline_ns = std::min(call.metadata().deadline_ns, call.now_ns() + kEngineTimeoutNs);
  out.credential = sdk::slice(call.metadata().credential);
  out.principal = sdk::slice(call.metadata().principal);
  out.remote_address = sdk::slice(call.metadata().remote_address);
  out.group = call.keyspace().group;
  return out;
}

Task<> read(Call& call, kvs_read_options options, api::OnReader fn, ReadCost cost) {
  return api::read(call, engine_call(call), options, std::move(fn), cost);
}

Task<> await_readable(Call& call, uint32_t consistency) {
  return api::read(call, api::exempted(engine_call(call)), read_options(consistency),
                   [](const Reader&) {});
}

std::string scan_step(const Call& call, const Reader& reader, const kvs_range& range,
                      uint32_t flags, uint64_t limit,
                      const std::function<void(const kvs_item&)>& on_item,
                      const HasRoom& has_room) {
  const bool wants_values = (flags & KVS_OP_KEYS_ONLY) == 0;
  const bool is_key = range.kind == KVS_RANGE_KEY;
  std::optional<kvs_item> large;  // ends the step, because a sink cannot use the reader
  std::string large_key, cursor;
  const auto take = [&](kvs_item item) {
    const bool is_omitted = !wants_values || (has_room && !has_room(item.value_bytes));
    if (is_omitted) item.value = {};
    if (is_omitted || item.value.len == item.value_bytes) return on_item(item), true;
    large = item;
    large_key = sdk::view(item.key);
    return false;
  };
  // When room is short, a value may not be wanted.  Reading it would still count for a rate limit.
  bool wants_value = is_key && wants_values;
  if (wants_value && has_room && !has_room(kScanStepBytes)) {
    reader.scan(range, KVS_OP_KEYS_ONLY, 1, kScanStepBytes, [&](const kvs_item& item) {
      wants_value = has_room(item.value_bytes);
      if (!wants_value) on_item(item);
      return true;
    });
    if (!wants_value) return {};
  }
  if (wants_value) {
    reader.get(sdk::view(range.key), take);
  } else {
    cursor = reader.scan(range, flags, limit, std::min(kScanStepBytes, call.piece_bytes()), take);
  }
  if (large) {
    MemoryCharge charge(&call.context());
    charge.set(large->value_bytes);
    if (charge.is_over_limit()) {
      throw EngineError(KVS_E_BUSY, "not enough memory for the value (max_memory_bytes)");
    }
    const std::string whole = reader.value(large_key);
    large->key = sdk::slice(large_key);
    large->value = sdk::slice(whole);
    on_item(*large);
  }
  if (is_key) cursor.clear();
  return cursor;
}

void scan_all(const Call& call, const Reader& reader, kvs_range range, uint32_t flags,
              uint64_t limit, const std::function<void(const kvs_item&)>& on_item,
              const HasRoom& has_room) {
  uint64_t items = 0;
  bool needs_values = true;  // false after a step that has read all its values in vain
  const auto take = [&](const kvs_item& item) {
    needs_values = needs_values || has_room(item.value_bytes);
    ++items;
    on_item(item);
  };
  for (sdk::KeyRange rest;; range = rest.to_abi()) {
    uint32_t step_flags = flags;
    uint64_t step_limit = limit == 0 ? 0 : limit - items;
    if (!std::exchange(needs_values, !has_room)) {
      constexpr uint64_t kOmittedValuesMax = 256;  // smaller values may follow
      step_flags |= KVS_OP_KEYS_ONLY;
      if (step_limit == 0 || step_limit > kOmittedValuesMax) step_limit = kOmittedValuesMax;
    }
    const std::string cursor =
        scan_step(call, reader, range, step_flags, step_limit, take, has_room);
    if (cursor.empty() || (limit != 0 && items == limit)) return;
    call.check_active();
    rest = sdk::KeyRange::of(range);
    rest.reverse = (flags & KVS_OP_REVERSE) != 0;
    rest.continue_from(cursor);
  }
}

Task<> catch_up(Call& call) {
  kvs_read_options options = read_options(KVS_READ_STALE);
  options.min_revision = call.keyspace().written_revision;
  if (options.min_revision <= call.keyspace().awaited_revision) co_return;
  kvs_call caller = engine_call(call);
  caller.deadline_ns = call.now_ns() + kCatchUpTimeoutNs;
  try {
    co_await api::read_revision(call, caller, options);
  } catch (const EngineError& error) {
    if (error.status != KVS_E_TIMEOUT) co_return;
  }
  raise_to(&call.keyspace().awaited_revision, options.min_revision);
}

Task<uint64_t> local_revision(Call& call) {
  co_await catch_up(call);
  const uint64_t revision =
      co_await api::read_revision(call, engine_call(call), read_options(KVS_READ_STALE));
  co_return revision;
}

// Opening a reader requires a user but no permission, and a stale one needs no leader.
Task<> authenticate_client(Call& call) {
  try {
    co_await await_readable(call, KVS_READ_STALE);
  } catch (const EngineError& error) {
    // BUSY includes too many logins.  The request itself reports any other problem.
    if (error.status == KVS_E_UNAUTHENTICATED || error.status == KVS_E_BUSY) throw;
  }
}

Task<> authorize_watch(Call& call, kvs_range range) {
  const kvs_call caller = engine_call(call);
  if (api::has_identity(caller)) co_await api::authorize_watch(call, caller, range);
}

Task<std::string> read_value(Call& call, std::string_view key, uint64_t revision) {
  kvs_read_options options = read_options(KVS_READ_STALE, revision);
  options.min_revision = revision;
  std::string value;
  const auto take = [&](const Reader& reader) { value = reader.value(key); };
  co_await api::read(call, api::exempted(engine_call(call)), options, take);
  co_return std::move(value);
}

Task<> collect_metrics(Call& call, std::string* text) {
  return run_blocking(call, [&context = call.context(), caller = engine_call(call), text] {
    *text = context.engine.metrics(context.options.monitoring_only ? nullptr : &caller);
  });
}

const nlohmann::json kNoArguments = nlohmann::json::object();

Task<nlohmann::json> control(Call& call, std::optional<kvs_call> options, const char* verb,
                             const nlohmann::json& request) {
  const std::string document = request.dump();
  std::string response;
  const auto take = [&](const kvs_result& result) { response = sdk::view(result.json); };
  co_await api::control(call, options, verb, document, take);
  co_return nlohmann::json::parse(response);
}

Task<nlohmann::json> control(Call& call, const char* verb, const nlohmann::json& request) {
  return control(call, engine_call(call), verb, request);
}

Task<> refresh_node(Call& call) {
  NodeInfo& node = call.node();
  const bool is_fresh = call.now_ns() < node.refreshed_ns + kNodeInfoAgeNs;
  if (node.has_leader && !node.is_catching_up && is_fresh && node.group == call.keyspace().group)
    co_return;
  if (node.is_refreshing) {
    const NodeRefresh::Join join{{}, &node};
    co_await join;
    co_return;
  }
  const NodeRefresh refresh(call);
  node.refreshed_ns = call.now_ns();
  nlohmann::json request;
  request["local"] = true;
  try {
    nlohmann::json status = co_await control(call, kOwnCall, "cluster.status", request);
    node.group = status.value("group", uint64_t{0});
    node.cluster_id = cluster_id_of(status);
    node.member_id = fold_hex_id(status["node"].value("admission_id", status["node"]["id"]));
    if (node.group == call.keyspace().group)
      raise_to(&call.keyspace().term, status["term"].get<uint64_t>());
    node.cluster_uuid = status["cluster_id"].get<std::string>();
    node.revision = status["revision"].get<uint64_t>();
    node.has_leader = !status["leader"].is_null();
    node.is_catching_up = status.contains("catching_up");
  } catch (const EngineError& error) {
    // Too many verbs are in progress, for example lease renewals.  That must not fail other calls.
    if (error.status != KVS_E_BUSY) throw;
  }
}

}  // namespace kvstore::grpc
