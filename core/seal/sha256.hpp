// SHA-256.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/bytes.hpp"

struct evp_md_ctx_st;

namespace kvstore::seal {

inline constexpr uint64_t kSha256Bytes = 32;

// The digest of data that arrives in pieces.
class Sha256 {
 public:
  Sha256();

  void add(Bytes data);
  // Returns the bytes of the digest.  Call it once.
  std::string finish();

 private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> hash_;
};

std::string sha256(Bytes data);
// Returns the digest as 64 lower-case hexadecimal digits.
std::string sha256_hex(Bytes data);

}  // namespace kvstore::seal
