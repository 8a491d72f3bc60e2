// Strict, incremental base64 (RFC 4648). Values can be encoded and decoded in pieces.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

namespace kvstore::sdk {

namespace base64_detail {

inline constexpr char kAlphabet[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
inline constexpr uint32_t kBad = 0x80000000u;

// Two characters for every 12 bits: half the look-ups of one character at a time.
inline constexpr auto kPairs = [] {
  std::array<char, 8192> pairs{};
  for (size_t i = 0; i < 4096; ++i) {
    pairs[2 * i] = kAlphabet[i >> 6];
    pairs[2 * i + 1] = kAlphabet[i & 63];
  }
  return pairs;
}();

inline constexpr auto kValues = [] {
  std::array<uint32_t, 256> values{};
  for (auto& v : values) v = kBad;
  for (uint32_t i = 0; i < 64; ++i) values[static_cast<uint8_t>(kAlphabet[i])] = i;
  return values;
}();

inline uint32_t value_of(char c) {
  return kValues[static_cast<uint8_t>(c)];
}

// Groups decoded between two appends.
inline constexpr size_t kBlockGroups = 1024;

// Decodes full groups without padding, at most kBlockGroups; returns how many.
inline size_t decode_groups(std::string_view in, std::string* out) {
  char block[kBlockGroups * 3];
  const size_t groups = std::min(in.size() / 4, kBlockGroups);
  char* to = block;
  size_t g = 0;
  for (; g < groups; ++g, to += 3) {
    const char* from = in.data() + g * 4;
    const uint32_t a = value_of(from[0]), b = value_of(from[1]);
    const uint32_t c = value_of(from[2]), d = value_of(from[3]);
    if (((a | b | c | d) & kBad) != 0) break;
    const uint32_t bits = a << 18 | b << 12 | c << 6 | d;
    to[0] = static_cast<char>(bits >> 16);
    to[1] = static_cast<char>(bits >> 8);
    to[2] = static_cast<char>(bits);
  }
  out->append(block, g * 3);
  return g;
}

inline void put_bytes(uint32_t bits24, size_t count, std::string* out) {
  const char bytes[3] = {static_cast<char>(bits24 >> 16), static_cast<char>(bits24 >> 8),
                         static_cast<char>(bits24)};
  out->append(bytes, count);
}

}  // namespace base64_detail

// Length of the encoding of `bytes` bytes, padding included.
constexpr uint64_t base64_length(uint64_t bytes) {
  return (bytes + 2) / 3 * 4;
}

// Appends the encoding of `in`, padded. To encode in pieces, make every piece but the last a
// multiple of three bytes.
inline void base64_append(std::string_view in, std::string* out) {
  using base64_detail::kAlphabet, base64_detail::kPairs;
  const size_t start = out->size();
  out->resize(start + base64_length(in.size()));
  char* to = out->data() + start;
  const auto* from = reinterpret_cast<const uint8_t*>(in.data());
  size_t left = in.size();
  for (; left >= 3; left -= 3, from += 3, to += 4) {
    uint32_t bits = static_cast<uint32_t>(from[0] << 16 | from[1] << 8 | from[2]);
    std::memcpy(to, &kPairs[2 * (bits >> 12)], 2);
    std::memcpy(to + 2, &kPairs[2 * (bits & 4095)], 2);
  }
  if (left == 0) return;
  uint32_t bits = static_cast<uint32_t>(from[0]) << 16;
  if (left == 2) bits |= static_cast<uint32_t>(from[1]) << 8;
  std::memcpy(to, &kPairs[2 * (bits >> 12)], 2);
  to[2] = left == 2 ? kAlphabet[(bits >> 6) & 63] : '=';
  to[3] = '=';
}

inline std::string base64_encode(std::string_view in) {
  std::string out;
  base64_append(in, &out);
  return out;
}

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

inline size_t Base64Decoder::take(std::string_view in, std::string* out) {
  size_t i = 0;
  while (i < in.size() && pending_ != 0) {
    if (!feed_one(in[i], out)) return i;
    ++i;
  }
  while (!ended_) {
    const size_t groups = base64_detail::decode_groups(in.substr(i), out);
    i += groups * 4;
    if (groups < base64_detail::kBlockGroups) break;
  }
  while (i < in.size() && feed_one(in[i], out)) ++i;
  return i;
}

inline bool Base64Decoder::feed_one(char c, std::string* out) {
  if (ended_) return false;
  if (c == '=') {
    if (pending_ < 2) return false;
    ++padding_;
    bits_ <<= 6;
  } else {
    const uint32_t v = base64_detail::value_of(c);
    if (v == base64_detail::kBad || padding_ != 0) return false;
    bits_ = bits_ << 6 | v;
  }
  if (++pending_ == 4) return close_group(out);
  return true;
}

inline bool Base64Decoder::close_group(std::string* out) {
  const uint32_t unused = padding_ == 2 ? 0xFFFFu : padding_ == 1 ? 0xFFu : 0u;
  if ((bits_ & unused) != 0) return false;
  base64_detail::put_bytes(bits_, 3 - padding_, out);
  ended_ = padding_ != 0;
  pending_ = 0;
  bits_ = 0;
  return true;
}

// Returns nullopt unless `in` is a possible output of base64_encode().
inline std::optional<std::string> base64_decode(std::string_view in) {
  std::string out;
  out.reserve(in.size() / 4 * 3);
  Base64Decoder decoder;
  if (!decoder.feed(in, &out) || !decoder.finish()) return std::nullopt;
  return out;
}

// Encodes with the URL-safe alphabet and without padding.
inline std::string base64url_encode(std::string_view in) {
  std::string out = base64_encode(in);
  while (!out.empty() && out.back() == '=') out.pop_back();
  for (char& c : out) {
    if (c == '+') c = '-';
    if (c == '/') c = '_';
  }
  return out;
}

// Returns false unless `in` is a possible output of base64url_encode().
inline bool base64url_decode(std::string_view in, std::string* out) {
  std::string standard(in);
  for (char& c : standard) {
    if (c == '+' || c == '/' || c == '=') return false;
    if (c == '-') c = '+';
    if (c == '_') c = '/';
  }
  while (standard.size() % 4 != 0) standard.push_back('=');
  Base64Decoder decoder;
  return decoder.feed(standard, out) && decoder.finish();
}

}  // namespace kvstore::sdk
