// Result types for Client::lock() and Client::lock_holder().
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/client/txn.hpp>
#include <kvstore/client/types.hpp>

namespace kvstore::client {

// A client that holds a lock or waits for it.
struct LockContender {
  std::string key;  // NAME/LEASE
  std::string value;
  uint64_t fencing_token = 0;  // the key's create_revision, which increases with each holder

  // For a result of lock() or try_lock(): the conditions of a transaction that hold only while the
  // lock does.
  std::vector<Compare> guard() const;

  bool operator==(const LockContender& other) const {
    return key == other.key && value == other.value && fencing_token == other.fencing_token;
  }
};

struct LockState {
  std::optional<LockContender> holder;  // unset: the lock is free
  ResponseInfo info;                    // to see the next change, watch NAME/ from revision + 1
};

}  // namespace kvstore::client
