// The queue behind a lock or an election.
//
// Each contender has the key "NAME/LEASE", with the lease id in hexadecimal.  The key with the
// lowest create revision owns the lock, and every other contender watches the key before its own.
// etcd's Go client uses the same keys, so it can contend for the same lock.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "etcd/kv.hpp"

namespace kvstore::grpc::etcd {

// Like translate(), but with the code that etcd's Lock and Election give an unknown lease.
Status translate_lock_error(const EngineError& error);
inline constexpr Protocol kLockProtocol{translate_lock_error, admit};

// The keys of one queue.
struct QueueRange {
  explicit QueueRange(const std::string& name) : begin(name + '/'), end(name + char{'/' + 1}) {}
  kvs_range view() const { return to_engine_range(begin, end); }

  std::string begin, end;
};

struct Ownership {
  std::string key;
  int64_t lease = 0;
  uint64_t create_revision = 0;  // of the key
  uint64_t joined_revision = 0;  // when this call wrote the key
  uint64_t owned_revision = 0;   // when the key was seen to be first
};

// Joins the queue and waits until the caller owns it.  Leaves the queue if the call ends first.
// Throws as soon as the caller's key is deleted, for example because its lease has expired.
Task<Ownership> acquire(Call& call, const std::string& name, int64_t lease, std::string_view value);

}  // namespace kvstore::grpc::etcd
