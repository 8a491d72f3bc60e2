#include "runtime/auth/tokens.hpp"

#include <kvstore/sdk/text/base64.hpp>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "base/assert.hpp"
#include "base/codec.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kDigestBytes = 32;

// A token is a prefix and base64url(body, tag).  The tag is a truncated HMAC of the body.
struct TokenFormat {
  Bytes prefix;
  size_t body_bytes;
  size_t tag_bytes;
};
constexpr TokenFormat kSessionFormat{kSessionPrefix, 28, 16};
// The SHA-256 in the record authenticates a service key.  Its tag only reveals forgeries early.
constexpr TokenFormat kServiceKeyFormat{kServiceKeyPrefix, 32, 8};

unsigned char* output_bytes(std::string* text) {
  return reinterpret_cast<unsigned char*>(text->data());
}

// The prefix and the scope give each use of the secret its own key.
std::string token_tag(const TokenFormat& format, Bytes body, Bytes secret, Bytes scope) {
  const std::string key = hmac_sha256(secret, std::string(format.prefix).append(scope));
  return hmac_sha256(key, body).substr(0, format.tag_bytes);
}

// Fills the rest of the body with random bytes.
std::string seal_token(const TokenFormat& format, std::string body, Bytes secret, Bytes scope) {
  KVS_ASSERT(!secret.empty());
  body += secure_random(format.body_bytes - body.size());
  return std::string(format.prefix) +
         sdk::base64url_encode(body + token_tag(format, body, secret, scope));
}

// Returns the body and the tag.
std::optional<std::string> decode_token(const TokenFormat& format, Bytes token) {
  const size_t characters = ((format.body_bytes + format.tag_bytes) * 4 + 2) / 3;
  std::string bytes;
  if (!token.starts_with(format.prefix) || token.size() != format.prefix.size() + characters ||
      !sdk::base64url_decode(token.substr(format.prefix.size()), &bytes))
    return std::nullopt;
  return bytes;
}

// Returns the body if the tag is correct.
std::optional<std::string> open_token(const TokenFormat& format, Bytes token, Bytes secret,
                                      Bytes scope) {
  const std::optional<std::string> bytes = decode_token(format, token);
  if (!bytes || secret.empty()) return std::nullopt;
  const Bytes body = Bytes(*bytes).substr(0, format.body_bytes);
  const Bytes tag = Bytes(*bytes).substr(body.size());
  if (!secrets_equal(tag, token_tag(format, body, secret, scope))) return std::nullopt;
  return std::string(body);
}

}  // namespace

std::string secure_random(size_t bytes) {
  std::string out(bytes, '\0');
  const int result = RAND_bytes(output_bytes(&out), static_cast<int>(bytes));
  KVS_ASSERT(result == 1);
  return out;
}

std::string hmac_sha256(Bytes key, Bytes data) {
  std::string out(kDigestBytes, '\0');
  const unsigned char* result = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                     reinterpret_cast<const unsigned char*>(data.data()),
                                     data.size(), output_bytes(&out), nullptr);
  KVS_ASSERT(result != nullptr);
  return out;
}

bool secrets_equal(Bytes a, Bytes b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string make_session_token(const Session& session, Bytes secret, Bytes cluster_id) {
  std::string body;
  Encoder e(&body);
  e.u64(session.user);
  e.u32(session.generation);
  e.u64(session.expires_ms);
  return seal_token(kSessionFormat, std::move(body), secret, cluster_id);
}

std::optional<Session> open_session_token(Bytes token, Bytes secret, Bytes cluster_id) {
  const std::optional<std::string> body = open_token(kSessionFormat, token, secret, cluster_id);
  if (!body) return std::nullopt;
  Decoder d(*body);
  return Session{d.u64(), d.u32(), d.u64()};
}

std::string make_service_key(uint64_t id, Bytes secret) {
  std::string body;
  Encoder(&body).u64(id);
  return seal_token(kServiceKeyFormat, std::move(body), secret, "");
}

std::optional<uint64_t> open_service_key(Bytes key, Bytes secret) {
  const std::optional<std::string> body = open_token(kServiceKeyFormat, key, secret, "");
  if (!body) return std::nullopt;
  return Decoder(*body).u64();
}

bool has_token_format(Bytes text) {
  return decode_token(kSessionFormat, text) || decode_token(kServiceKeyFormat, text);
}

}  // namespace kvstore::node::runtime
