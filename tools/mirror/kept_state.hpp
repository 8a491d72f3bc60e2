// Saves the state of a standby before a base replaces it.
#pragma once

#include <string>

#include "common/cluster.hpp"
#include "seal/cipher.hpp"

namespace kvstore::mirror {

struct KeepOptions {
  std::string directory;          // empty: a private one in TMPDIR
  seal::KeyPtr key;               // null: the files are not encrypted
  bool allows_plaintext = false;  // even for an encrypted standby
};

// Stores a snapshot durably, removes the standby's oldest ones, and returns the path.  If it cannot
// be stored, or only as the plaintext of an encrypted store, the code of the error is "not_kept".
client::Result<std::string> keep_state(Cluster& standby, const KeepOptions& options);

}  // namespace kvstore::mirror
