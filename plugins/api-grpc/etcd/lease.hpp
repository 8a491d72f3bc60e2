// The lease operations that locks and elections use.
#pragma once

#include <cstdint>

#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

// Returns `id`.  If that is 0, grants a lease of 60 seconds instead, as etcd does.
Task<int64_t> lease_or_default(Call& call, int64_t id);
// Returns false once the lease has begun to end, even if some of its keys still exist.
Task<bool> is_lease_alive(Call& call, int64_t id);

}  // namespace kvstore::grpc::etcd
