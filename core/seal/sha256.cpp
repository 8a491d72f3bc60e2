#include "seal/sha256.hpp"

#include <openssl/evp.h>

#include "base/assert.hpp"
#include "base/hex.hpp"

namespace kvstore::seal {

Sha256::Sha256() : hash_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  KVS_ASSERT(hash_ && EVP_DigestInit(hash_.get(), EVP_sha256()) == 1);
}

void Sha256::add(Bytes data) {
  KVS_ASSERT(EVP_DigestUpdate(hash_.get(), data.data(), data.size()) == 1);
}

std::string Sha256::finish() {
  unsigned char digest[kSha256Bytes];
  KVS_ASSERT(EVP_DigestFinal(hash_.get(), digest, nullptr) == 1);
  return std::string(as_bytes(digest, sizeof digest));
}

std::string sha256(Bytes data) {
  Sha256 digest;
  digest.add(data);
  return digest.finish();
}

std::string sha256_hex(Bytes data) {
  return to_hex(sha256(data));
}

}  // namespace kvstore::seal
