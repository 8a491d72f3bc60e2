// The data keys of one node, and the format of the values that they encrypt.
#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <string>

#include "seal/cipher.hpp"

namespace kvstore::seal {

// A stored value also has its format and the number of its data key.
inline constexpr size_t kValueOverheadBytes = 1 + 2 + kOverheadBytes;

// Keys are numbered from 0 and are never removed.  The newest one encrypts.
//
// Concurrency: one thread at a time may call add().  All const functions are [any-thread].
class Keyring {
 public:
  static constexpr size_t kKeysMax = 4096;

  size_t size() const { return size_.load(std::memory_order_acquire); }
  // Requires size() < kKeysMax.  The key is used at once, so it must already be durable.
  void add(KeyPtr key);

  // Returns all keys, followed by `next` if it is not null, encrypted with `master`.
  std::string wrap(const Key& master, const Key* next) const;
  // Reverses wrap().  Returns null if the master key differs or the text is damaged.
  static std::unique_ptr<Keyring> unwrap(const Key& master, Bytes wrapped);

  // Like Sealer::seal(), but adds kValueOverheadBytes.  Requires size() > 0.
  void seal(Sealer* sealer, Parts context, Parts plaintext, char* out) const;
  // Like Opener::open(), for the result of seal().  It uses an Opener of the calling thread.
  [[nodiscard]] bool open(Parts context, Bytes sealed, char* out) const;

 private:
  std::array<KeyPtr, kKeysMax> keys_;
  std::atomic<size_t> size_{0};
};

}  // namespace kvstore::seal
