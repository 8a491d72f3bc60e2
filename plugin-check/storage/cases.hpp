// The cases for logs and states.
#pragma once

#include "kit/kit.hpp"

namespace kvstore::check {

// Adds all of them.
void add_storage_cases(Suite& suite);

// See UseOnce.
kvs_status use_log_once(Context& c, const Trial& trial);
kvs_status use_state_once(Context& c, const Trial& trial);

}  // namespace kvstore::check
