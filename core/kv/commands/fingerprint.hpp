// A 128-bit hash of a request, used to detect an id that is reused for a different request.
#pragma once

#include <memory>
#include <span>

#include "kv/types.hpp"

namespace kvstore::kv {

// Incremental hash of a value.  The result does not depend on how the value is split.
class ContentHash {
 public:
  ContentHash();
  ~ContentHash();
  ContentHash(const ContentHash&) = delete;
  ContentHash& operator=(const ContentHash&) = delete;

  void add(Bytes bytes);
  Fingerprint sum() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// Hashes the whole transaction except its request id.  Upload ids differ between attempts, so
// `contents` replaces them.  It has one hash per operation with an upload, in the order of
// for_each_op().
Fingerprint fingerprint_of(const Txn& txn, std::span<const Fingerprint> contents);

}  // namespace kvstore::kv
