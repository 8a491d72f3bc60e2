// Strict, incremental base64 (RFC 4648). Values can be encoded and decoded in pieces.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvstore::http {

// Length of the encoding of `bytes` bytes, padding included.
constexpr uint64_t base64_length(uint64_t bytes) {
  return (bytes + 2) / 3 * 4;
}

// Appends the encoding of `in`, padded. To encode in pieces, make every piece but the last a
// multiple of three bytes.
void base64_append(std::string_view in, std::string* out);

// Encodes with the URL-safe alphabet and without padding. Used for cursors.
std::string base64url_encode(std::string_view in);
// Returns false unless `in` is a possible output of base64url_encode().
bool base64url_decode(std::string_view in, std::string* out);

// An incremental decoder for the standard alphabet. Accepts only canonical input: full padding, no
// whitespace, and no bits set after the last byte.
class Base64Decoder {
 public:
  // Appends the decoded bytes to `out`, stopping at the first invalid character. Returns the number
  // of characters consumed.
  size_t take(std::string_view in, std::string* out);
  // Like take(), but returns true if all of `in` was consumed.
  bool feed(std::string_view in, std::string* out) { return take(in, out) == in.size(); }
  // Returns true if the input ended with a complete group.
  bool finish() const { return pending_ == 0; }

 private:
  bool feed_one(char c, std::string* out);
  bool close_group(std::string* out);

  uint32_t bits_ = 0;     // bits of the current group
  uint32_t pending_ = 0;  // characters in the current group, including padding
  uint32_t padding_ = 0;  // number of '=' seen; a padded group must be the last
  bool ended_ = false;
};

}  // namespace kvstore::http
