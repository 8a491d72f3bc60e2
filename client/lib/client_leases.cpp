// Client calls for leases.
#include "client_impl.hpp"
#include "codec.hpp"

namespace kvstore::client {
namespace {

std::string lease_target(uint64_t id) {
  return kApi + "/leases/" + std::to_string(id);
}

// A lease could expire during a long wait.
Call lease_call(Call call, bool may_repeat) {
  call.may_repeat = call.is_cheap = call.is_urgent = may_repeat;
  return call;
}

Result<RevokeResult> revoke_result(const Result<Response>& response) {
  if (!response) return response.error();
  const auto document = parse_object(response->http.body);
  if (!document) return malformed(*response, "lease revoke result");
  return RevokeResult{get_number(*document, "deleted"), response->info};
}

}  // namespace

Result<Lease> Client::grant_lease(std::chrono::milliseconds ttl, uint64_t id) {
  Json document = {{"ttl", std::to_string(ttl.count()) + "ms"}};
  if (id != 0) document["id"] = id;
  auto response =
      impl_->run_json(lease_call(write_call("POST", kApi + "/leases"), id == 0), document);
  return parse_response(response, parse_lease, "lease");
}

Result<Lease> Client::keep_alive(uint64_t id) {
  auto response = impl_->run(lease_call(read_call(lease_target(id) + "/keepalive", "POST"), true));
  return parse_response(response, parse_lease, "lease");
}

Result<Lease> Client::get_lease(uint64_t id, std::string_view after_key) {
  Call call = read_call(lease_target(id) +
                        (after_key.empty() ? "" : "?after=" + percent_encode(after_key)));
  call.is_cheap = true;
  return parse_response(impl_->run(call), parse_lease, "lease");
}

Result<RevokeResult> Client::revoke_lease(uint64_t id) {
  return revoke_result(impl_->run(write_call("DELETE", lease_target(id))));
}

Result<RevokeResult> Client::release_lease(uint64_t id) {
  auto response = impl_->run(lease_call(write_call("DELETE", lease_target(id)), true));
  auto result = revoke_result(response);
  // The header may have a later revision than that of the deletion.
  if (const uint64_t own = result ? get_number(*parse_object(response->http.body), "revision") : 0)
    result->info.revision = own;
  return result;
}

Result<LeaseList> Client::list_leases() {
  LeaseList list;
  while (true) {
    const uint64_t after = list.leases.empty() ? 0 : list.leases.back().id;
    Call call = read_call(kApi + "/leases?after=" + std::to_string(after));
    call.reads_copy = true;
    auto response = impl_->run(call);
    if (!response) return response.error();
    auto page = parse_leases(response->http.body);
    if (!page) return malformed(*response, "list of leases");
    list.info = response->info;
    for (Lease& lease : page->leases) {
      if (lease.id <= after) return malformed(*response, "sorted list of leases");
      list.leases.push_back(std::move(lease));
    }
    if (!page->more || page->leases.empty()) return list;
  }
}

}  // namespace kvstore::client
