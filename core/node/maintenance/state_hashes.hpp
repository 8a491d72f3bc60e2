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

class StateHashes {
 public:
  static constexpr size_t kKept = 8;
  static constexpr size_t kWaitersMax = 64;

  ~StateHashes();

  // `may_be_copy` is added to the responses with this hash if it is set.
  void add(const kv::StateHash& hash, bool may_be_copy = false);
  // The state has reached `index` without applying entries, so no further hash up to it will come.
  void skip_to(uint64_t index);
  // Completes `control` with the state hash at `index` as soon as it is available. TIMEOUT at the
  // deadline; NOT_FOUND if the hash will never be available; BUSY if too many requests are waiting.
  void wait(uint64_t index, ControlPtr control);
  void expire(uint64_t now_ms);
  void fail_all(Code code, const std::string& message);

 private:
  struct Kept {
    kv::StateHash hash;
    bool may_be_copy;
  };
  struct Waiter {
    uint64_t index;
    ControlPtr control;
  };
  // Completes `control` if possible. Returns false if the hash may still arrive.
  bool answer(uint64_t index, ControlPtr* control) const;

  std::deque<Kept> kept_;      // ascending index
  uint64_t passed_index_ = 0;  // no further hash up to this one will arrive
  std::vector<Waiter> waiters_;
};

}  // namespace kvstore::node
