// Incremental UTF-8 validation.
#pragma once

#include <cstdint>

namespace kvstore::http {

// Validates one byte at a time (RFC 3629: no overlong forms, no surrogates, nothing above
// U+10FFFF).
class Utf8Check {
 public:
  // Returns false, and leaves the state unchanged, if `c` is not a valid next byte.
  bool next(char c);
  // Returns true if the input so far ends at a character boundary.
  bool is_complete() const { return left_ == 0; }

 private:
  uint32_t left_ = 0;                 // bytes of the character still to come
  uint8_t low_ = 0x80, high_ = 0xBF;  // valid range of the next continuation byte
};

}  // namespace kvstore::http
