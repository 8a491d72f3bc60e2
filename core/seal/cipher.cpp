#include "seal/cipher.hpp"

#include <atomic>
#include <climits>
#include <cstring>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/secret.hpp>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

namespace kvstore::seal {
namespace {

constexpr size_t kCounterBytes = 4;
constexpr size_t kHeadBytes = kSaltBytes + kCounterBytes;
constexpr int kTagBytes = kOverheadBytes - kHeadBytes;
constexpr size_t kNonceBytes = 12;

std::atomic<uint64_t> last_serial{0};

uint8_t* writable(char* bytes) {
  return reinterpret_cast<uint8_t*>(bytes);
}

Cipher make_cipher(const EVP_CIPHER* algorithm, bool encrypt) {
  Cipher cipher(EVP_CIPHER_CTX_new());
  KVS_ASSERT(algorithm != nullptr && cipher != nullptr);
  KVS_ASSERT(EVP_CipherInit_ex2(cipher.get(), algorithm, nullptr, nullptr, encrypt, nullptr) == 1);
  return cipher;
}

// Without `out`, the input is associated data.
void update(EVP_CIPHER_CTX* cipher, Bytes in, char* out) {
  if (in.empty()) return;
  KVS_ASSERT(in.size() <= INT_MAX);
  int written = 0;
  const int size = static_cast<int>(in.size());
  KVS_ASSERT(EVP_CipherUpdate(cipher, writable(out), &written, as_u8(in), size) == 1);
}

void set_key(EVP_CIPHER_CTX* cipher, const char* key) {
  const auto* bytes = reinterpret_cast<const uint8_t*>(key);
  KVS_ASSERT(EVP_CipherInit_ex2(cipher, nullptr, bytes, nullptr, -1, nullptr) == 1);
}

// Derives a key as RFC 8452 section 4 derives its message-encryption key, with the salt as nonce.
// The result is the first half of each of four encrypted blocks.
void derive(const Key& key, const Salt& salt, bool encrypt, Cipher* out) {
  static const EVP_CIPHER* const ecb = EVP_CIPHER_fetch(nullptr, "AES-256-ECB", nullptr);
  static const EVP_CIPHER* const gcm = EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr);
  char blocks[4 * 16] = {};
  for (size_t i = 0; i < 4; ++i) {
    blocks[16 * i] = static_cast<char>(2 + i);
    std::memcpy(blocks + 16 * i + 4, salt.data(), salt.size());
  }
  const Cipher block_cipher = make_cipher(ecb, /*encrypt=*/true);
  set_key(block_cipher.get(), key.bytes().data());
  update(block_cipher.get(), {blocks, sizeof blocks}, blocks);
  for (size_t i = 1; i < 4; ++i) std::memcpy(blocks + 8 * i, blocks + 16 * i, 8);
  if (*out == nullptr) *out = make_cipher(gcm, encrypt);
  set_key(out->get(), blocks);
  OPENSSL_cleanse(blocks, sizeof blocks);
}

void begin_message(EVP_CIPHER_CTX* cipher, const char* counter, Parts context) {
  uint8_t nonce[kNonceBytes] = {};
  std::memcpy(nonce, counter, kCounterBytes);
  KVS_ASSERT(EVP_CipherInit_ex2(cipher, nullptr, nullptr, nonce, -1, nullptr) == 1);
  for (const Bytes part : context) update(cipher, part, nullptr);
}

bool end_message(EVP_CIPHER_CTX* cipher) {
  uint8_t unused[16];
  int written = 0;
  return EVP_CipherFinal_ex(cipher, unused, &written) == 1;
}

}  // namespace

Key::Key(Bytes bytes) : serial_(++last_serial) {
  KVS_ASSERT(bytes.size() == kKeyBytes);
  bytes.copy(bytes_.data(), kKeyBytes);
}

Key::~Key() {
  OPENSSL_cleanse(bytes_.data(), bytes_.size());
}

KeyPtr Key::random() {
  char bytes[kKeyBytes];
  KVS_ASSERT(RAND_priv_bytes(writable(bytes), sizeof bytes) == 1);
  KeyPtr key = std::make_shared<const Key>(Bytes(bytes, sizeof bytes));
  OPENSSL_cleanse(bytes, sizeof bytes);
  return key;
}

Result<KeyPtr> Key::parse(Bytes text, const std::string& source) {
  std::string problem;
  const auto line = sdk::parse_secret(text, &problem);
  if (!line && !sdk::trim(text).empty()) return invalid(source + " " + problem);
  // Further lines stay in the text, so that a file with two keys is refused.
  if (line) text = sdk::trim(text.substr(static_cast<size_t>(line->data() - text.data())));
  constexpr size_t kTextBytes = sdk::base64_length(kKeyBytes);
  uint8_t bytes[kKeyBytes + 1];  // OpenSSL also decodes the padding
  KeyPtr key;
  if (text.size() == kTextBytes && text.find('=') == kTextBytes - 1 &&
      EVP_DecodeBlock(bytes, as_u8(text), kTextBytes) == sizeof bytes) {
    key = std::make_shared<const Key>(as_bytes(bytes, kKeyBytes));
  }
  OPENSSL_cleanse(bytes, sizeof bytes);
  if (key) return key;
  const char* advice = "create one with openssl rand -base64 32";
  if (text.find('#') != text.npos) {
    advice = "remove the comment";
  } else if (text.find('\n') != text.npos) {
    advice = "it has several lines; keep only the key";
  } else if (text.size() == kTextBytes - 1 && !text.ends_with('=')) {
    advice = "the final = is missing";
  }
  return invalid(source + " is not a key of 32 bytes in base64: " + advice);
}

void CipherDeleter::operator()(evp_cipher_ctx_st* cipher) const {
  EVP_CIPHER_CTX_free(cipher);
}

Salt random_salt() {
  Salt salt;
  KVS_ASSERT(RAND_bytes(writable(salt.data()), kSaltBytes) == 1);
  return salt;
}

void Sealer::seal(const Key& key, Parts context, Parts plaintext, char* out) {
  if (serial_ != key.serial() || messages_ >= limits_.messages_max || bytes_ >= limits_.bytes_max) {
    serial_ = key.serial();
    salt_ = random_salt();
    bytes_ = messages_ = 0;
    derive(key, salt_, /*encrypt=*/true, &cipher_);
  }
  std::memcpy(out, salt_.data(), kSaltBytes);
  store_le(messages_++, out + kSaltBytes);
  begin_message(cipher_.get(), out + kSaltBytes, context);
  out += kHeadBytes;
  for (const Bytes part : plaintext) {
    update(cipher_.get(), part, out);
    out += part.size();
    bytes_ += part.size();
  }
  KVS_ASSERT(end_message(cipher_.get()));
  KVS_ASSERT(EVP_CIPHER_CTX_ctrl(cipher_.get(), EVP_CTRL_AEAD_GET_TAG, kTagBytes, out) == 1);
}

evp_cipher_ctx_st* Opener::cipher_for(const Key& key, const Salt& salt) {
  for (const Slot& slot : slots_) {
    if (slot.serial == key.serial() && slot.salt == salt) return slot.cipher.get();
  }
  Slot& slot = slots_[next_slot_++ % slots_.size()];
  derive(key, salt, /*encrypt=*/false, &slot.cipher);
  slot.serial = key.serial();
  slot.salt = salt;
  return slot.cipher.get();
}

bool Opener::open(const Key& key, Parts context, Bytes sealed, char* out) {
  if (sealed.size() < kOverheadBytes) return false;
  KVS_ASSERT(out != nullptr || sealed.size() == kOverheadBytes);
  Salt salt;
  sealed.copy(salt.data(), kSaltBytes);
  EVP_CIPHER_CTX* cipher = cipher_for(key, salt);
  begin_message(cipher, sealed.data() + kSaltBytes, context);
  update(cipher, sealed.substr(kHeadBytes, sealed.size() - kOverheadBytes), out);
  char* tag = const_cast<char*>(sealed.data() + sealed.size() - kTagBytes);  // only read
  KVS_ASSERT(EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, kTagBytes, tag) == 1);
  return end_message(cipher);
}

}  // namespace kvstore::seal
