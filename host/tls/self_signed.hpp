// A certificate that encrypts connections, and proves nothing.
#pragma once

#include "host/tls/files.hpp"

namespace kvstore::host::tls {

// Returns the same certificate and key during the life of the process.  They are never stored.
PairFiles self_signed_pair();

}  // namespace kvstore::host::tls
