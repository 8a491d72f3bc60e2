// snapshot convert.
#pragma once

#include "snapshot_input.hpp"

namespace kvstore::cli {

// Writes Options::output, and prints the result.  `key` decrypts the input, and may be null.
Status convert_to_etcd(const Options& options, const seal::KeyPtr& key, Io& io);

}  // namespace kvstore::cli
