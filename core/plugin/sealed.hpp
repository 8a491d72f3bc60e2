// The proxies that encrypt log entries and state values (internal to the wrappers).  They work with
// any plugin.  seal/README.md has the formats.
#pragma once

#include <algorithm>
#include <memory>

#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>

#include "seal/keyring.hpp"

namespace kvstore::plugin {

// A log entry also contains its CRC, which would reveal information about the plaintext.
inline constexpr size_t kSealedEntryOverheadBytes = seal::kValueOverheadBytes + 4;

// The options for open() of a proxy: pass the address of `raw`.  The table and the keyring must
// outlive the instance.
template <typename Table>
struct SealedOptions {
  kvs_storage_options raw;
  const Table* plugin;
  const seal::Keyring* keyring;
  uint64_t group = 0;
};

// The keyring as one keyspace uses it.  Data that is moved to another fails authentication.
class GroupKeys {
 public:
  GroupKeys(const seal::Keyring* keyring, uint64_t group)
      : keyring_(keyring), prefix_bytes_(group == 0 ? 0 : sizeof prefix_) {
    seal::store_le(group, prefix_ + 1);
  }

  // As in seal::Keyring.  The context is `head` followed by `key`.
  void seal(seal::Sealer* sealer, Bytes head, Bytes key, seal::Parts plaintext, char* out) const {
    keyring_->seal(sealer, {prefix(), head, key}, plaintext, out);
  }
  [[nodiscard]] bool open(Bytes head, Bytes key, Bytes sealed, char* out) const {
    return keyring_->open({prefix(), head, key}, sealed, out);
  }

 private:
  Bytes prefix() const { return {prefix_, prefix_bytes_}; }

  const seal::Keyring* keyring_;
  char prefix_[1 + sizeof(uint64_t)] = {'G'};
  uint8_t prefix_bytes_;
};

// The proxies keep the contract of their tables, with these exceptions:
// * Byte limits count the stored bytes, so a read may stop slightly earlier.
// * The largest entry and value are smaller by the overhead.  Larger ones are INVALID.
// * The plugin's extensions are hidden, because they would see encrypted data.
const kvs_log_api* sealed_proxy(const kvs_log_api* plugin);
const kvs_state_api* sealed_proxy(const kvs_state_api* plugin);

// Uninitialised memory that needs no allocation for small sizes, and is reused for larger ones.
class Scratch {
 public:
  Scratch() {}  // "= default" would let value-initialisation zero small_

  // Returns `bytes` bytes, which are valid until the next call.
  char* get(size_t bytes) {
    if (bytes <= sizeof small_) return small_;
    if (bytes > capacity_) {
      capacity_ = std::max(bytes, std::min(2 * capacity_, kKeptBytesMax));
      large_.reset(new char[capacity_]);
    }
    return large_.get();
  }
  // Frees the memory if it is unusually large.
  void trim() {
    if (capacity_ <= kKeptBytesMax) return;
    large_.reset();
    capacity_ = 0;
  }

 private:
  static constexpr size_t kKeptBytesMax = 4 << 20;
  char small_[2048];
  std::unique_ptr<char[]> large_;
  size_t capacity_ = 0;
};

}  // namespace kvstore::plugin
