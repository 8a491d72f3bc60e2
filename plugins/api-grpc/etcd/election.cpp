// etcd's Election service.  An election is a lock whose keys have values.
#include <etcd/election.pb.h>

#include "etcd/leader_guard.hpp"
#include "etcd/lease.hpp"
#include "etcd/lock_queue.hpp"
#include "etcd/retry.hpp"
#include "rpc/subscription.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

using v3electionpb::LeaderRequest;
using v3electionpb::LeaderResponse;

Task<> campaign(Call& call, const v3electionpb::CampaignRequest& request,
                v3electionpb::CampaignResponse* response) {
  const Ownership owner = co_await acquire(call, request.name(), request.lease(), request.value());
  set_header(call, owner.joined_revision, response->mutable_header());
  v3electionpb::LeaderKey* leader = response->mutable_leader();
  leader->set_name(request.name());
  leader->set_key(owner.key);
  leader->set_rev(static_cast<int64_t>(owner.create_revision));
  leader->set_lease(owner.lease);
}

// Returns a transaction that succeeds if the key from the caller's campaign still exists.
template <typename Request>
pb::TxnRequest if_still_elected(const Request& request) {
  if (!request.has_leader()) throw Status(Code::kUnknown, R"("leader" field must be provided)");
  pb::TxnRequest guarded;
  pb::Compare* compare = guarded.add_compare();
  compare->set_key(request.leader().key());
  compare->set_target(pb::Compare::CREATE);
  compare->set_create_revision(request.leader().rev());
  return guarded;
}

Task<> proclaim(Call& call, const v3electionpb::ProclaimRequest& request,
                v3electionpb::ProclaimResponse* response) {
  pb::TxnRequest guarded = if_still_elected(request);
  const int64_t lease = co_await lease_or_default(call, request.leader().lease());
  pb::PutRequest* update = guarded.add_success()->mutable_request_put();
  update->set_key(request.leader().key());
  update->set_value(request.value());
  update->set_lease(lease);
  pb::TxnResponse result;
  co_await txn(call, guarded, &result);
  if (!result.succeeded()) throw Status(Code::kUnknown, "election: not leader");
  *response->mutable_header() = result.header();
}

Task<> resign(Call& call, const v3electionpb::ResignRequest& request,
              v3electionpb::ResignResponse* response) {
  call.set_exempt();
  pb::TxnRequest guarded = if_still_elected(request);
  guarded.add_success()->mutable_request_delete_range()->set_key(request.leader().key());
  pb::TxnResponse result;
  co_await txn(call, guarded, &result);
  *response->mutable_header() = result.header();
}

// Leaves `kv` unset if the election has no candidates.
Task<> find_elected(Call& call, const QueueRange& queue, LeaderResponse* response) {
  pb::RangeRequest request;
  request.set_key(queue.begin);
  request.set_range_end(queue.end);
  request.set_sort_target(pb::RangeRequest::CREATE);
  request.set_sort_order(pb::RangeRequest::ASCEND);
  request.set_limit(1);
  pb::RangeResponse result;
  co_await range(call, request, &result);
  *response->mutable_header() = result.header();
  if (!result.kvs().empty()) response->mutable_kv()->Swap(result.mutable_kvs(0));
}

Task<> get_elected(Call& call, const LeaderRequest& request, LeaderResponse* response) {
  const QueueRange queue(request.name());
  co_await find_elected(call, queue, response);
  if (!response->has_kv()) throw Status(Code::kUnknown, "election: no leader");
}

// Sends the values that `key` receives after `revision`.  If `key` is empty, the next candidate is
// the leader.  Returns when the leader may have changed.
Task<> follow_elected(Call& call, const QueueRange& queue, std::string_view key,
                      uint64_t revision) {
  std::string elected(key);
  LeaderGuard guard(call);
  SubscriptionSet watches(call);
  watches.open(0, queue.view(), revision + 1, 0);
  while (true) {
    const std::optional<ChangeBatch> batch = co_await watches.poll();
    if (!batch) {
      co_await guard.wait();
      continue;
    }
    if (batch->compacted_revision != 0) co_return;
    for (const Change& change : batch->changes) {
      const kvs_item& item = change.now->view();
      if (elected.empty()) elected = sdk::view(item.key);
      if (elected != sdk::view(item.key)) continue;
      if (change.is_delete) co_return;
      while (!call.can_send()) co_await guard.wait();
      LeaderResponse response;
      set_header(call, change.revision, response.mutable_header());
      to_key_value(item, response.mutable_kv());
      call.send(response);
    }
  }
}

Task<> observe(Call& call, const LeaderRequest& request) {
  call.set_exempt();
  const QueueRange queue(request.name());
  while (true) {
    co_await call.writable();
    LeaderResponse current;
    const auto attempt = [&] {
      call.release_memory();  // of the previous response
      return find_elected(call, queue, &current);
    };
    co_await retry(call, attempt);
    if (current.has_kv()) call.send(current);
    const auto revision = static_cast<uint64_t>(current.header().revision());
    co_await follow_elected(call, queue, current.kv().key(), revision);
  }
}

}  // namespace

void add_election_service(Router* router) {
  router->add(kLockProtocol, "/v3electionpb.Election/Campaign", campaign);
  router->add(kLockProtocol, "/v3electionpb.Election/Proclaim", proclaim);
  router->add(kLockProtocol, "/v3electionpb.Election/Resign", resign);
  router->add(kLockProtocol, "/v3electionpb.Election/Leader", get_elected);
  router->add(kLockProtocol, "/v3electionpb.Election/Observe", observe);
}

}  // namespace kvstore::grpc::etcd
