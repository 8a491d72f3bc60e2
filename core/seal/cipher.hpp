// Authenticated encryption with AES-256-GCM.  README.md has the format and its limits.
//
// OpenSSL fails in these functions only if it has no memory or no random numbers.  The process then
// aborts.
#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <string>

#include "base/bytes.hpp"
#include "base/status.hpp"

struct evp_cipher_ctx_st;

namespace kvstore::seal {

inline constexpr size_t kKeyBytes = 32;
inline constexpr size_t kSaltBytes = 12;
// A sealed message is longer than its plaintext by a salt, a counter and a tag.
inline constexpr size_t kOverheadBytes = kSaltBytes + 4 + 16;

// Byte strings that are processed as if they were concatenated.
using Parts = std::initializer_list<Bytes>;

// Little-endian integers in fixed buffers.
template <typename T>
void store_le(T value, char* out) {
  for (size_t i = 0; i < sizeof value; ++i) out[i] = static_cast<char>(value >> (8 * i));
}

class Key;
using KeyPtr = std::shared_ptr<const Key>;

// An immutable secret key.  The destructor overwrites it.
class Key {
 public:
  static KeyPtr random();
  // Parses 32 bytes in base64, ignoring white space at the end.  The error starts with `source`
  // and shows nothing of `text`.
  static Result<KeyPtr> parse(Bytes text, const std::string& source);

  // Requires kKeyBytes bytes.
  explicit Key(Bytes bytes);
  Key(const Key&) = delete;
  Key& operator=(const Key&) = delete;
  ~Key();

  Bytes bytes() const { return {bytes_.data(), bytes_.size()}; }
  // Unique among all Key objects of this process, and never 0.
  uint64_t serial() const { return serial_; }

 private:
  std::array<char, kKeyBytes> bytes_;
  const uint64_t serial_;
};

struct CipherDeleter {
  void operator()(evp_cipher_ctx_st* cipher) const;
};
using Cipher = std::unique_ptr<evp_cipher_ctx_st, CipherDeleter>;
using Salt = std::array<char, kSaltBytes>;

Salt random_salt();

// The use of one derived key.  Only tests change these limits.
struct UseLimits {
  uint32_t messages_max = UINT32_MAX;
  uint64_t bytes_max = uint64_t{64} << 30;
};

// Encrypts messages.  Each Sealer derives its own key from a random salt, and numbers its messages.
// No stored state is therefore needed to keep nonces unique.  One thread at a time may use it.
class Sealer {
 public:
  explicit Sealer(UseLimits limits = {}) : limits_(limits) {}

  // Writes the size of `plaintext` plus kOverheadBytes to `out`.  The result opens only with the
  // same `context`, which is not stored.
  void seal(const Key& key, Parts context, Parts plaintext, char* out);

 private:
  const UseLimits limits_;
  Cipher cipher_;
  uint64_t serial_ = 0;  // of the key from which cipher_ was derived
  Salt salt_{};
  uint32_t messages_ = 0;
  uint64_t bytes_ = 0;
};

// Decrypts messages, and caches some derived keys.  One thread at a time may use it.
class Opener {
 public:
  // Writes the size of `sealed` minus kOverheadBytes to `out`.  Returns false if the message is
  // damaged, or if the key or the context differs.  `out` must then be ignored.
  [[nodiscard]] bool open(const Key& key, Parts context, Bytes sealed, char* out);

 private:
  struct Slot {
    Cipher cipher;
    uint64_t serial = 0;
    Salt salt{};
  };
  evp_cipher_ctx_st* cipher_for(const Key& key, const Salt& salt);

  std::array<Slot, 8> slots_;
  size_t next_slot_ = 0;  // replaced by the next key that is not cached
};

}  // namespace kvstore::seal
