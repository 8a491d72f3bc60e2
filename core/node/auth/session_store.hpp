// The port to the sessions that use has extended.  [any-thread]
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.hpp"

namespace kvstore::node {

class SessionStore {
 public:
  struct Changes {
    std::string encoded;    // empty: there are none
    uint64_t position = 0;  // of the last one
  };

  // Returns the oldest changes after a position, as many as fit a small message.  0 is the start.
  virtual Changes changes_after(uint64_t position) const = 0;
  // Applies the changes of another node.  Returns false if they are malformed.
  virtual bool merge(Bytes encoded) = 0;
  // Drops expired sessions.  Some may stay for up to another lifetime.
  virtual void expire(uint64_t wall_ms) = 0;

 protected:
  ~SessionStore() = default;
};

}  // namespace kvstore::node
