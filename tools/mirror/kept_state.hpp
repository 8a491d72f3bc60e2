// The files of --keep-dir: the state of a standby before a base replaces it, and root's password.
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

struct KeptPassword {
  std::string path, text;
};

// Returns the password that is kept for the standby with this cluster id.  If there is none, it
// stores a random one durably, in a file that only this user can read.  If `options.directory`
// fails, it uses the default one.
Result<KeptPassword> keep_password(const std::string& standby_id, const KeepOptions& options);
bool has_kept_password(const std::string& standby_id, const KeepOptions& options);

}  // namespace kvstore::mirror
