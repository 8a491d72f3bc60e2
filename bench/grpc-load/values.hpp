// Values for writes.
#pragma once

#include <random>
#include <string>
#include <string_view>

namespace kvstore::bench {

// Returns consecutive pieces of a random text.
class Values {
 public:
  explicit Values(size_t value_bytes_max) : letters_(kOffsets + value_bytes_max, 0) {
    for (char& letter : letters_) letter = static_cast<char>('a' + random_() % 26);
  }

  std::string_view next(size_t bytes) {
    offset_ = (offset_ + bytes) % kOffsets;
    return std::string_view(letters_).substr(offset_, bytes);
  }

 private:
  // A prime, so that a value repeats only after that many calls.
  static constexpr size_t kOffsets = 16'777'213;

  std::mt19937_64 random_{1};
  std::string letters_;
  size_t offset_ = 0;
};

}  // namespace kvstore::bench
