// A fingerprint of the whole state that does not depend on the storage engine.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

struct StateHash {
  uint64_t term = 0;
  uint64_t index = 0;  // the state as of this entry
  uint64_t revision = 0;
  uint64_t pairs = 0;  // in all tables
  uint64_t hash = 0;   // XXH3-64 over every pair, length-prefixed, by space and key
  std::optional<Checkpoint> next_part = {};  // none: it has reached the end of the state
};

// Reads the view, or a part of it.  CANCELLED when `stop` returns true; it is polled every few
// pairs.
Result<StateHash> hash_state(View& view, const std::function<bool()>& stop,
                             const Checkpoint& part = {});

}  // namespace kvstore::kv
