// Extracts a request body from the received bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "net/request_head.hpp"

namespace kvstore::net {

// Performs no I/O and does not read the clock.
class BodyDecoder {
 public:
  explicit BodyDecoder(const RequestHead& head);

  // Consumes bytes from the front of `input` and appends at most `max` body bytes to `out`. Throws
  // HttpError(400) if a chunk is malformed. The caller must then close the connection.
  void decode(std::string_view* input, size_t max, std::string* out);

  bool at_end() const { return at_end_; }
  // True if so little is left that it is better to read it than to close the connection.
  bool rest_is_short() const;

 private:
  bool next_chunk(std::string_view* input);
  bool end_of_chunk(std::string_view* input);
  bool trailer_line(std::string_view* input);
  static std::optional<std::string_view> take_line(std::string_view* input);

  enum class Next : uint8_t { kBytes, kChunkSize, kChunkEnd, kTrailer };

  const bool chunked_;
  Next next_;
  bool at_end_;
  uint64_t left_;  // bytes left in the body or the current chunk
  size_t trailer_bytes_ = 0;
};

}  // namespace kvstore::net
