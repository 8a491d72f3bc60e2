// etcd's Lock service.
#include <etcd/lock.pb.h>

#include "etcd/lock_queue.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

Task<> acquire_lock(Call& call, const v3lockpb::LockRequest& request,
                    v3lockpb::LockResponse* response) {
  const Ownership owner = co_await acquire(call, request.name(), request.lease(), "");
  set_header(call, owner.owned_revision, response->mutable_header());
  response->set_key(owner.key);
}

Task<> release_lock(Call& call, const v3lockpb::UnlockRequest& request,
                    v3lockpb::UnlockResponse* response) {
  call.set_exempt();
  pb::DeleteRangeRequest deletion;
  deletion.set_key(request.key());
  pb::DeleteRangeResponse result;
  co_await delete_range(call, deletion, &result);
  *response->mutable_header() = result.header();
}

}  // namespace

void add_lock_service(Router* router) {
  router->add(kLockProtocol, "/v3lockpb.Lock/Lock", acquire_lock);
  router->add(kLockProtocol, "/v3lockpb.Lock/Unlock", release_lock);
}

}  // namespace kvstore::grpc::etcd
