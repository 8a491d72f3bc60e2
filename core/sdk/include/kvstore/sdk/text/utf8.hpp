// UTF-8 validation.
#pragma once

#include <cstdint>
#include <string_view>

namespace kvstore::sdk {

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

inline bool Utf8Check::next(char c) {
  const auto byte = static_cast<uint8_t>(c);
  if (left_ != 0) {
    if (byte < low_ || byte > high_) return false;
    --left_;
    low_ = 0x80;
    high_ = 0xBF;
    return true;
  }
  if (byte < 0x80) return true;
  if (byte < 0xC2 || byte > 0xF4) return false;
  left_ = byte >= 0xF0 ? 3 : byte >= 0xE0 ? 2 : 1;
  if (byte == 0xE0) low_ = 0xA0;
  if (byte == 0xED) high_ = 0x9F;
  if (byte == 0xF0) low_ = 0x90;
  if (byte == 0xF4) high_ = 0x8F;
  return true;
}

// Returns the length in bytes of the first character of `text`, or 0 if it is not valid.
inline size_t utf8_length(std::string_view text) {
  Utf8Check check;
  for (size_t i = 0; i < text.size() && check.next(text[i]); ++i) {
    if (check.is_complete()) return i + 1;
  }
  return 0;
}

inline bool is_utf8(std::string_view text) {
  Utf8Check check;
  for (const char c : text) {
    if (!check.next(c)) return false;
  }
  return check.is_complete();
}

}  // namespace kvstore::sdk
