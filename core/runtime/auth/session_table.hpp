// The expiry times of the sessions that use has extended, here or on another member.
//
// A session is identified by a hash of its token, so the table holds no credential.
// Concurrency: [any-thread].
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <unordered_map>

#include "node/auth/session_store.hpp"

namespace kvstore::node::runtime {

class SessionTable final : public SessionStore {
 public:
  // At the limit, the user with the most sessions loses the one that was extended longest ago.
  static constexpr size_t kSessionsMax = 65'536;
  static constexpr size_t kChangesMax = 1'024;  // per message

  struct Entry {
    uint64_t id = 0;
    uint64_t user = 0;
    uint64_t expires_ms = 0;  // Unix time
  };

  // Returns 0 for an unknown session.
  uint64_t expires_ms(uint64_t id) const;
  // Never shortens a session.
  void extend(const Entry& entry);

  Changes changes_after(uint64_t position) const override;
  bool merge(Bytes encoded) override;
  void expire(uint64_t wall_ms) override;

 private:
  void erase(uint64_t position);

  mutable std::mutex mutex_;
  uint64_t last_position_ = 0;
  std::map<uint64_t, Entry> entries_;                 // by position, which each change raises
  std::unordered_map<uint64_t, uint64_t> positions_;  // by id
  std::map<uint64_t, std::set<uint64_t>> users_;      // their positions; no set is empty
};

}  // namespace kvstore::node::runtime
