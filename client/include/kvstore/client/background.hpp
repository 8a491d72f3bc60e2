// Leases, locks and views that maintain themselves.  Client creates them, and they may outlive it.
// Each has its own threads and connections.  All functions but the destructors are thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include <kvstore/client/lock.hpp>
#include <kvstore/client/result.hpp>

namespace kvstore::client {

// A lease that is renewed until release() or its destruction.
class HeldLease {
 public:
  uint64_t id() const;
  // False once it was lost or released.  It never becomes true again.
  bool is_held() const;
  // Waits until it is lost or released, and returns the reason.  Returns nullopt at the timeout.
  std::optional<Error> wait_lost(std::chrono::milliseconds timeout) const;
  // Revokes it.  Returns false if it had been lost before.  After an error, it expires instead.
  Result<bool> release();

 private:
  friend class Client;
  class Keeper;
  struct Deleter {
    void operator()(Keeper* keeper) const;
  };
  explicit HeldLease(Keeper* keeper) : keeper_(keeper) {}
  std::unique_ptr<Keeper, Deleter> keeper_;
};

struct LockOptions {
  std::string value{};                    // identifies the holder
  std::chrono::milliseconds ttl{15'000};  // how long the lock outlives a crashed holder
  bool waits = true;  // otherwise a taken lock is kConditionFailed, code "locked"
};

// A lock that is held, or an election that was won.
struct HeldLock : HeldLease {
  LockContender holder;
};

struct ViewState {
  std::map<std::string, Item> items;
  uint64_t revision = 0;  // of the latest change, or of the latest complete read
};

// A copy of the keys with a prefix that follows their changes, a whole revision at a time.  During
// an outage it keeps its last state.  After an error such as a revoked permission, it returns that.
class View {
 public:
  // `key` includes the prefix.  Sends no request.  Returns kNotFound for a missing key.
  Result<Item> get(const std::string& key) const;
  // Waits up to `timeout` for a revision above `after`, and returns the newest state in any case.
  Result<ViewState> snapshot(uint64_t after = 0, std::chrono::milliseconds timeout = {}) const;
  // Unset while it follows the cluster.  Otherwise the time since it was last known to do so.
  std::optional<std::chrono::milliseconds> disconnected_for() const;

 private:
  friend class Client;
  class Follower;
  explicit View(std::shared_ptr<Follower> follower) : follower_(std::move(follower)) {}
  std::shared_ptr<Follower> follower_;
};

}  // namespace kvstore::client
