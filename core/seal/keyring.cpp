#include "seal/keyring.hpp"

#include <utility>

#include <openssl/crypto.h>

namespace kvstore::seal {
namespace {

constexpr Bytes kKeyringContext = "kvstore keyring";
constexpr char kValueFormat = 1;
constexpr size_t kValueHeadBytes = kValueOverheadBytes - kOverheadBytes;
static_assert(Keyring::kKeysMax <= UINT16_MAX);

}  // namespace

void Keyring::add(KeyPtr key) {
  const size_t count = size();
  KVS_ASSERT(count < kKeysMax && key != nullptr);
  keys_[count] = std::move(key);
  size_.store(count + 1, std::memory_order_release);
}

std::string Keyring::wrap(const Key& master, const Key* next) const {
  const size_t count = size();
  std::string plain;
  plain.reserve((count + 1) * kKeyBytes);  // a reallocation would leave a copy
  for (size_t i = 0; i < count; ++i) plain += keys_[i]->bytes();
  if (next != nullptr) plain += next->bytes();
  std::string wrapped(plain.size() + kOverheadBytes, '\0');
  Sealer().seal(master, {kKeyringContext}, {plain}, wrapped.data());
  OPENSSL_cleanse(plain.data(), plain.size());
  return wrapped;
}

std::unique_ptr<Keyring> Keyring::unwrap(const Key& master, Bytes wrapped) {
  if (wrapped.size() <= kOverheadBytes) return nullptr;
  std::string plain(wrapped.size() - kOverheadBytes, '\0');
  if (plain.size() % kKeyBytes != 0 || plain.size() > kKeysMax * kKeyBytes) return nullptr;
  std::unique_ptr<Keyring> keyring;
  if (Opener().open(master, {kKeyringContext}, wrapped, plain.data())) {
    keyring = std::make_unique<Keyring>();
    for (size_t at = 0; at < plain.size(); at += kKeyBytes) {
      keyring->add(std::make_shared<const Key>(Bytes(plain).substr(at, kKeyBytes)));
    }
  }
  OPENSSL_cleanse(plain.data(), plain.size());
  return keyring;
}

void Keyring::seal(Sealer* sealer, Parts context, Parts plaintext, char* out) const {
  const size_t count = size();
  KVS_ASSERT(count > 0);
  out[0] = kValueFormat;
  store_le(static_cast<uint16_t>(count - 1), out + 1);
  sealer->seal(*keys_[count - 1], context, plaintext, out + kValueHeadBytes);
}

bool Keyring::open(Parts context, Bytes sealed, char* out) const {
  if (sealed.size() < kValueOverheadBytes || sealed[0] != kValueFormat) return false;
  const size_t number = as_u8(sealed)[1] | size_t{as_u8(sealed)[2]} << 8;
  if (number >= size()) return false;
  thread_local Opener opener;
  return opener.open(*keys_[number], context, sealed.substr(kValueHeadBytes), out);
}

}  // namespace kvstore::seal
