// Reads an HTTP/1.1 response, and discards its body.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kvstore::bench {

class ResponseReader {
 public:
  enum class State : uint8_t {
    kMore,
    kDone,
    kMalformed,  // not HTTP, no Content-Length, a header above 64 KiB, or trailing bytes
  };

  void reset() { *this = {}; }
  // Consumes the next bytes from the connection.
  State feed(std::string_view bytes);

  // Valid when kDone.
  int status() const { return status_; }
  bool closes() const { return closes_; }  // the server ends the connection
  uint64_t body_bytes() const { return body_bytes_; }

 private:
  std::string head_;  // while it is incomplete
  bool closes_ = false;
  int status_ = 0;  // 0 until the head is complete
  uint64_t body_bytes_ = 0, left_ = 0;
};

}  // namespace kvstore::bench
