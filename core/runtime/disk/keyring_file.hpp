// The file DATA_DIR/keyring: the node's data keys, encrypted with the master key.
#pragma once

#include <memory>
#include <string>

#include "base/status.hpp"
#include "data_dir/identity_file.hpp"
#include "runtime/options.hpp"
#include "seal/keyring.hpp"

namespace kvstore::node::runtime {

// Lifecycle: call open() and then update() before opening the stores. Call update() again whenever
// the master keys may have changed. It keeps no master key.
//
// Concurrency: one thread at a time. Other threads may use keyring() during update().
//
// After a crash: the file is replaced atomically, so either the old or the new master key opens it.
class KeyringFile {
 public:
  // Reads the keys and changes nothing. `known` is the content of node.json, or null on the first
  // start. Fails if the master keys do not fit the directory.
  Status open(const std::string& data_dir, const IdentityFile* known, const MasterKeys& master);

  // Creates the file if it is new. If only master.old_key opens it, encrypts it with master.key.
  // Both add a data key. After an error, the data keys in use are unchanged and durable.
  Status update(const MasterKeys& master);

  // Null if the data is not encrypted.
  const seal::Keyring* keyring() const { return keyring_.get(); }

 private:
  struct Unwrapped {
    std::unique_ptr<seal::Keyring> keyring;
    bool by_old_key = false;
  };
  Result<Unwrapped> read(const MasterKeys& master) const;
  Status write(const seal::Key& master);
  std::string path() const;

  std::string data_dir_;
  std::unique_ptr<seal::Keyring> keyring_;
};

}  // namespace kvstore::node::runtime
