// Learns from the state machine which keys are created and deleted.
#pragma once

#include <cstdint>

#include "kv/types.hpp"

namespace kvstore::kv {

// Called on the apply thread.
class KeyObserver {
 public:
  // The keys may have changed in any way up to `revision`.
  virtual void reset(uint64_t revision) = 0;
  // Precedes any view that has `revision`.
  virtual void on_change(uint64_t revision, Bytes key, bool exists) = 0;

 protected:
  ~KeyObserver() = default;
};

}  // namespace kvstore::kv
