// Lets a long-running call continue across a change of the leader.
#pragma once

#include <functional>

#include "rpc/engine.hpp"

namespace kvstore::grpc::etcd {

// Repeats `attempt` while the leader is missing or busy, for as long as one engine call may take.
// Then throws the last error.  The attempt must be safe to repeat.  Uses Call::wait() and a
// RequestGuard.
Task<> retry(Call& call, std::function<Task<>()> attempt);

}  // namespace kvstore::grpc::etcd
