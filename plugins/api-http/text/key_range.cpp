#include "text/key_range.hpp"

#include <kvstore/sdk/text/base64.hpp>

namespace kvstore::http {
namespace {

constexpr char kCursorVersion = 1;
constexpr size_t kFingerprintBytes = 8;

// FNV-1a. Detects mistakes, not forgery: a forged cursor gives no more access than a range does.
uint64_t fingerprint(const KeyRange& range) {
  uint64_t hash = 0xcbf29ce484222325ull;
  const auto mix = [&hash](std::string_view bytes) {
    for (const char c : bytes) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3ull;
  };
  mix(range.reverse ? "r" : "f");
  mix(std::to_string(range.lower.size()));
  mix(range.lower);
  if (range.upper) mix("<" + *range.upper);
  return hash;
}

std::string cursor_head(const KeyRange& range) {
  std::string head(1, kCursorVersion);
  const uint64_t hash = fingerprint(range);
  for (size_t i = 0; i < kFingerprintBytes; ++i) {
    head.push_back(static_cast<char>(hash >> (8 * i)));
  }
  return head;
}

}  // namespace

std::string encode_cursor(const KeyRange& range, std::string_view last_key) {
  return sdk::base64url_encode(cursor_head(range).append(last_key));
}

std::optional<std::string> decode_cursor(const KeyRange& range, std::string_view text) {
  std::string bytes;
  if (!sdk::base64url_decode(text, &bytes)) return std::nullopt;
  const std::string head = cursor_head(range);
  if (bytes.size() <= head.size() || bytes.compare(0, head.size(), head) != 0) return std::nullopt;
  return bytes.substr(head.size());
}

}  // namespace kvstore::http
