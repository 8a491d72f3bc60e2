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

// The same for a handler that waits for the engine.  It is quicker, because the client may be about
// to lose its lease.
class RequestGuard {
 public:
  explicit RequestGuard(Call& call) : call_(call), due_ns_(call.now_ns() + kIntervalNs) {}

  // Awaits `request`, which must not use Call::wait().  The client gets "no leader" without waiting
  // for its end.
  Task<> await(Task<> request);

 private:
  static constexpr uint64_t kIntervalNs = 250'000'000;
  static constexpr uint32_t kMissesMax = 6;

  Task<> supervise(Task<> request);
  Task<> check();

  Call& call_;
  uint64_t due_ns_;
  uint32_t misses_ = 0;
};

}  // namespace kvstore::grpc::etcd
