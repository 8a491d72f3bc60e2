// Keeps a part of a shared limit free for other users.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <unordered_map>

namespace kvstore::sdk {

// The first three quarters of the limit are open to everyone, without accounting.  Of the last
// quarter, a user may hold as much as remains free, and always one item.  One user therefore gets
// at most 7/8 of the limit, and each further user half of the rest.
//
// The caller counts the usage and enforces the limit itself.  [any-thread]
class FairShare {
 public:
  // Units count against their user until the last copy of their claim is destroyed.
  using Claim = std::shared_ptr<void>;

  explicit FairShare(uint64_t limit) : limit_(limit) {}

  // Returns false if `user` must not take `units`, which `used` already includes.  Otherwise adds
  // them to *claim.  User 0 is never refused.
  bool admit(uint64_t user, uint64_t units, uint64_t used, Claim* claim) {
    const uint64_t free = limit_ - std::min(used, limit_);
    if (user == 0 || units == 0 || free > limit_ / 4) return true;
    {
      const std::lock_guard lock(state_->mutex);
      uint64_t& held = state_->held[user];
      if (held != 0 && held + units > free) return false;
      held += units;
    }
    *claim = Claim(state_.get(), [state = state_, user, units, earlier = *claim](void*) {
      const std::lock_guard lock(state->mutex);
      if ((state->held[user] -= units) == 0) state->held.erase(user);
    });
    return true;
  }

 private:
  struct State {
    std::mutex mutex;
    std::unordered_map<uint64_t, uint64_t> held;  // in the last quarter, by user
  };

  const uint64_t limit_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace kvstore::sdk
