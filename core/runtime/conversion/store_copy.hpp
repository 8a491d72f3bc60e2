// Copies a log or a state from one storage plugin to another.
#pragma once

#include <cstdint>

#include "base/function_ref.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"

namespace kvstore::node::runtime {

// Gets the size of each entry or pair that is read.  An error ends the work.
using CopyProgress = FunctionRef<Status(uint64_t bytes)>;

// These return a hash of the whole content, which does not depend on the plugin.
Result<uint64_t> hash_store(plugin::LogStore* log, CopyProgress progress);
Result<uint64_t> hash_store(plugin::StateStore* state, CopyProgress progress);

// These make a durable copy in the empty store `to`, and return the hash of `from`.
Result<uint64_t> copy_store(plugin::LogStore* from, plugin::LogStore* to, CopyProgress progress);
Result<uint64_t> copy_store(plugin::StateStore* from, plugin::StateStore* to,
                            CopyProgress progress);

}  // namespace kvstore::node::runtime
