#include "etcd/lease.hpp"

#include <algorithm>
#include <optional>
#include <vector>

#include <kvstore/sdk/text/base64.hpp>

#include <etcd/lease.pb.h>
#include <nlohmann/json.hpp>

#include "etcd/leader_guard.hpp"
#include "etcd/retry.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

using nlohmann::json;

constexpr int64_t kTtlSecondsMin = 2;
constexpr int64_t kTtlSecondsMax = 9'000'000'000;
constexpr int64_t kDefaultTtlSeconds = 60;
// The renewals of one stream that run concurrently.  They share the leader's round of heartbeats.
constexpr size_t kRenewalsMax = 256;
// A hung leader never responds, and a lease could expire during the usual timeout.  This one
// doubles with each attempt.
constexpr uint64_t kFirstRenewalTimeoutNs = 500'000'000;

struct Renewal {
  int64_t id;
  std::optional<int64_t> ttl_seconds{};  // set when complete; 0: no such lease
};

int64_t whole_seconds(const json& milliseconds) {
  return milliseconds.get<int64_t>() / 1000;
}

// Runs a verb on one lease.  Returns null if the lease does not exist.
Task<json> control_lease(Call& call, kvs_call options, const char* verb, int64_t id,
                         std::string_view after_key = {}, bool needs_all_keys = false) {
  json request, response;
  request["id"] = id;
  if (!after_key.empty()) request["after_base64"] = sdk::base64_encode(after_key);
  if (needs_all_keys) request["all_keys"] = true;
  try {
    if (id > 0) {
      json found = co_await control(call, options, verb, request);
      response = std::move(found);
    }
  } catch (const EngineError& error) {
    if (error.code != "lease_not_found") throw;
  }
  co_return std::move(response);
}

Task<json> create_lease(Call& call, int64_t id, int64_t ttl_seconds) {
  json request;
  request["id"] = id;
  request["ttl_ms"] = ttl_seconds * 1000;
  if (call.context().options.etcd_rules) request["shared"] = true;
  json lease = co_await control(call, "lease.grant", request);
  co_return std::move(lease);
}

Task<> lease_grant(Call& call, const pb::LeaseGrantRequest& request,
                   pb::LeaseGrantResponse* response) {
  if (request.ttl() > kTtlSecondsMax) throw etcd_error(Code::kOutOfRange, "too large lease TTL");
  if (request.id() < 0) throw Status(Code::kInvalidArgument, "a lease ID must not be negative");
  response->set_ttl(std::max(request.ttl(), kTtlSecondsMin));
  const json lease = co_await create_lease(call, request.id(), response->ttl());
  response->set_id(lease.at("id").get<int64_t>());
  co_await set_header_of_verb(call, lease, response->mutable_header());
}

Task<> lease_revoke(Call& call, const pb::LeaseRevokeRequest& request,
                    pb::LeaseRevokeResponse* response) {
  const json lease = co_await control_lease(call, engine_call(call), "lease.revoke", request.id());
  if (lease.is_null()) throw etcd_error(Code::kNotFound, "requested lease not found");
  co_await set_header_of_verb(call, lease, response->mutable_header());
}

Task<> renew(Call& call, kvs_call options, Renewal* renewal) {
  const json lease = co_await control_lease(call, options, "lease.keepalive", renewal->id);
  // The other APIs allow a TTL below one second, but 0 would mean that the lease has expired.
  renewal->ttl_seconds =
      lease.is_null() ? 0 : std::max<int64_t>(whole_seconds(lease.at("ttl_ms")), 1);
}

// Runs the incomplete renewals concurrently.  Waits for all of them before it throws.
Task<> renew_all(Call& call, kvs_call options, std::vector<Renewal>* renewals) {
  std::vector<Task<>> tasks;
  tasks.reserve(renewals->size());
  for (Renewal& renewal : *renewals) {
    if (!renewal.ttl_seconds) tasks.push_back(renew(call, options, &renewal));
  }
  co_await api::when_all(&tasks);
}

Task<> serve_renewals(Call& call, std::vector<Renewal>* renewals) {
  // Read the revision first: the response implies that the lease still existed at that revision.
  const uint64_t revision = co_await local_revision(call);
  const uint64_t start_ns = call.now_ns();
  const kvs_call whole = engine_call(call);
  const auto attempt = [&] {
    const uint64_t timeout_ns = kFirstRenewalTimeoutNs + (call.now_ns() - start_ns);
    kvs_call options = whole;
    options.deadline_ns = std::min(whole.deadline_ns, call.now_ns() + timeout_ns);
    return renew_all(call, options, renewals);
  };
  co_await retry(call, attempt);
  pb::LeaseKeepAliveResponse response;
  set_header(call, revision, response.mutable_header());
  for (const Renewal& renewal : *renewals) {
    response.set_id(renewal.id);
    response.set_ttl(*renewal.ttl_seconds);
    call.send(response);
  }
}

Task<> lease_keep_alive(Call& call) {
  LeaderGuard guard(call);
  pb::LeaseKeepAliveRequest request;
  while (true) {
    while (!call.can_send()) co_await guard.wait();
    const bool received = co_await guard.receive(&request);
    if (!received) co_return;
    std::vector<Renewal> renewals;
    do {
      renewals.push_back({request.id()});
    } while (renewals.size() < kRenewalsMax && call.try_receive(&request) == Input::kMessage);
    co_await serve_renewals(call, &renewals);
  }
}

std::string decode_lease_key(const json& entry) {
  if (entry.contains("key")) return entry["key"].get<std::string>();
  return sdk::base64_decode(entry.at("key_base64").get<std::string>()).value();
}

Task<> lease_time_to_live(Call& call, const pb::LeaseTimeToLiveRequest& request,
                          pb::LeaseTimeToLiveResponse* response) {
  const bool needs_all_keys = request.keys() && call.context().options.etcd_refusals;
  std::string last_key;
  while (true) {
    const json page = co_await control_lease(call, engine_call(call), "lease.get", request.id(),
                                             last_key, needs_all_keys);
    if (page.is_null()) {
      response->Clear();
      response->set_ttl(-1);
      break;
    }
    response->set_ttl(whole_seconds(page.at("remaining_ms")));
    response->set_grantedttl(whole_seconds(page.at("ttl_ms")));
    if (!request.keys()) break;
    for (const json& entry : page.at("keys")) {
      last_key = decode_lease_key(entry);
      call.reserve_memory(sizeof last_key + last_key.size());
      response->add_keys(last_key);
    }
    if (!page.at("more_keys").get<bool>()) break;
    call.check_active();
  }
  response->set_id(request.id());
  const uint64_t revision = co_await local_revision(call);
  set_header(call, revision, response->mutable_header());
}

// Throws unless the client can read all keys of these leases.
Task<> require_readable(Call& call, const json& leases) {
  pb::LeaseTimeToLiveRequest request;
  request.set_keys(true);
  for (const json& lease : leases) {
    request.set_id(lease.at("id").get<int64_t>());
    pb::LeaseTimeToLiveResponse ignored;
    co_await lease_time_to_live(call, request, &ignored);
    call.check_active();
  }
}

Task<> lease_leases(Call& call, const pb::LeaseLeasesRequest&, pb::LeaseLeasesResponse* response) {
  json request = json::object();
  if (call.context().options.etcd_refusals) request["all"] = true;
  while (true) {
    const json page = co_await control(call, "lease.list", request);
    const json& leases = page.at("leases");
    if (page.value("restricted", false)) co_await require_readable(call, leases);
    call.reserve_memory(leases.size() * sizeof(pb::LeaseStatus));
    for (const json& lease : leases) response->add_leases()->set_id(lease.at("id").get<int64_t>());
    if (!page.at("more").get<bool>()) break;
    request["after"] = page.contains("after") ? page.at("after") : leases.back().at("id");
    call.check_active();
  }
  const uint64_t revision = co_await local_revision(call);
  set_header(call, revision, response->mutable_header());
}

}  // namespace

Task<int64_t> lease_or_default(Call& call, int64_t id) {
  if (id != 0) co_return id;
  const json granted = co_await create_lease(call, 0, kDefaultTtlSeconds);
  co_return granted.at("id").get<int64_t>();
}

Task<bool> is_lease_alive(Call& call, int64_t id) {
  const json lease = co_await control_lease(call, engine_call(call), "lease.get", id);
  co_return !lease.is_null();
}

void add_lease_service(Router* router) {
  router->add(kProtocol, "/etcdserverpb.Lease/LeaseGrant", lease_grant);
  router->add(kProtocol, "/etcdserverpb.Lease/LeaseRevoke", lease_revoke);
  router->add(kProtocol, "/etcdserverpb.Lease/LeaseKeepAlive", lease_keep_alive);
  router->add(kProtocol, "/etcdserverpb.Lease/LeaseTimeToLive", lease_time_to_live);
  router->add(kProtocol, "/etcdserverpb.Lease/LeaseLeases", lease_leases);
}

}  // namespace kvstore::grpc::etcd
