// Reporting of fatal errors.
#pragma once

#include <functional>

#include "base/status.hpp"

namespace kvstore::node::runtime {

// [any-thread] The first call stops the node; the process is expected to end soon after.
using FatalFn = std::function<void(const Status&)>;

// Returns true if a read error means that the state is damaged or unreadable, as opposed to a
// temporary lack of resources.
inline bool is_fatal_state_error(Code code) {
  return code == Code::kCorrupt || code == Code::kIo;
}

}  // namespace kvstore::node::runtime
