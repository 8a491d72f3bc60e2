// The newest hashes of this node's state, and the callers that wait for one.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "kv/read/state_hash.hpp"
#include "node/requests.hpp"

namespace kvstore::node {

// Asks any member for its hash at an index.
inline constexpr const char* kHashAtVerb = "admin.hash_at";
// Asks a member for the hash of a part.
inline constexpr const char* kPartHashVerb = "verify.hash";

class StateHashes {
 public:
  static constexpr size_t kKept = 8;
  static constexpr size_t kWaitersMax = 64;

  ~StateHashes();

  void add(const kv::StateHash& hash);
  // Completes `control` with the state hash at `index` as soon as it is available. TIMEOUT at the
  // deadline; NOT_FOUND if the hash will never be available; BUSY if too many requests are waiting.
  // `may_be_copy` is added to the response if it is set.
  void wait(uint64_t index, ControlPtr control, bool may_be_copy = false);
  void expire(uint64_t now_ms);
  void fail_all(Code code, const std::string& message);

 private:
  struct Waiter {
    uint64_t index;
    ControlPtr control;
    bool may_be_copy;
  };
  // Completes `control` if possible. Returns false if the hash may still arrive.
  bool answer(uint64_t index, ControlPtr* control, bool may_be_copy) const;

  std::deque<kv::StateHash> kept_;  // ascending index
  std::vector<Waiter> waiters_;
};

}  // namespace kvstore::node
