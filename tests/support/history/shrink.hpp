// Shrinks a non-linearizable history to a readable counterexample.
#pragma once

#include <cstdint>
#include <vector>

#include "support/history/operation.hpp"

namespace kvstore::history {

// Returns a non-linearizable subset of `operations`, which must be one non-linearizable group. Uses
// at most approximately `steps_max` search steps.
History shrink(const std::vector<const Operation*>& operations, uint64_t steps_max);

}  // namespace kvstore::history
