// Ends a `hasleader` stream on a node that has lost its leader, so that the client tries another.
// On a node that is not a member, it ends every stream.
#pragma once

#include <cstdint>

#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

// A long-running handler waits through this class instead of through its call.
class LeaderGuard {
 public:
  explicit LeaderGuard(Call& call) : call_(call), due_ns_(call.now_ns() + kIntervalNs) {}

  // Like the methods of Call.  If the client requires a leader, they also throw "no leader" after
  // kMissesMax consecutive checks without one.
  Task<> wait(uint64_t until_ns = net::kNever);
  Task<bool> receive(Message* request);

 private:
  // An ordinary election is over sooner.
  static constexpr uint64_t kIntervalNs = 1'000'000'000;
  static constexpr uint32_t kMissesMax = 3;

  Call& call_;
  uint64_t due_ns_;
  uint32_t misses_ = 0;
};

}  // namespace kvstore::grpc::etcd
