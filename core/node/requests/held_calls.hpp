// Control requests whose result comes from another thread. They are kept here, not in the callback,
// so that a shutdown or their deadline can fail them.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "node/requests.hpp"

namespace kvstore::node {

class HeldCalls {
 public:
  // Returns the number for take(). `late` is the error at the deadline; leave it OK if the awaited
  // operation has its own timeout.
  uint64_t hold(ControlPtr control, Status late = {});
  // Holds a request whose command may be in the log. fail_all() reports it as INDETERMINATE.
  uint64_t hold_proposed(ControlPtr control);
  // Returns null if the request has already failed.
  ControlPtr take(uint64_t number);
  bool contains(uint64_t number) const { return calls_.contains(number); }

  void expire(uint64_t now_ms);
  void fail_all(Code code, const std::string& message);

 private:
  struct Call {
    ControlPtr control;
    Status late;
    bool proposed = false;
  };

  std::map<uint64_t, Call> calls_;
  uint64_t last_number_ = 0;
};

}  // namespace kvstore::node
