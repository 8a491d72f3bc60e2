#include "seal/sha256.hpp"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include "base/assert.hpp"

namespace kvstore::seal {

std::string sha256(Bytes data) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  const int result =
      EVP_Digest(data.data(), data.size(), reinterpret_cast<unsigned char*>(digest.data()), nullptr,
                 EVP_sha256(), nullptr);
  KVS_ASSERT(result == 1);
  return digest;
}

std::string sha256_hex(Bytes data) {
  std::string text;
  for (const char c : sha256(data)) {
    const auto byte = static_cast<unsigned char>(c);
    for (const int digit : {byte / 16, byte % 16}) text.push_back("0123456789abcdef"[digit]);
  }
  return text;
}

}  // namespace kvstore::seal
