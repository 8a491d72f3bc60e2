// The rule for listeners that other machines can reach.
#pragma once

#include "base/status.hpp"
#include "host/config.hpp"

namespace kvstore::host {

// INVALID if, on an address other than loopback, an API needs no login or the Raft port has no
// verified TLS, unless `insecure` is set.  May resolve host names.
//
// Auth that is only on in the data does not count: an empty or a restored node would lack it.
Status check_exposure(const Config& config);

}  // namespace kvstore::host
