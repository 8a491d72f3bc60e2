// The 128-bit digest of a request, and the request ids of its pieces.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kvstore::api {

struct RequestDigest {
  uint64_t low = 0, high = 0;
  bool operator==(const RequestDigest&) const = default;
};

// Hashes a sequence of fields. The digest depends on their contents and on their boundaries.
class DigestBuilder {
 public:
  DigestBuilder& add(std::string_view bytes);
  DigestBuilder& add(uint64_t number);
  RequestDigest sum() const;

 private:
  std::string fields_;
};

// Returns the id of one piece of the request with Idempotency-Key `key`. The id has at most 64
// bytes, is the same on every node, and never equals a client's key. Each `kind` is numbered
// separately. `part` subdivides a piece.
std::string piece_id(std::string_view key, const RequestDigest& digest, char kind, uint64_t number,
                     uint64_t part = 0);

}  // namespace kvstore::api
