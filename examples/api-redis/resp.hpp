// RESP2, the protocol of Redis: https://redis.io/docs/reference/protocol-spec/
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/text/ascii.hpp>

namespace redis {

namespace sdk = kvstore::sdk;
using Arguments = std::vector<std::string>;  // the first is the name of the command

inline constexpr char kOk[] = "+OK\r\n";
inline constexpr char kNull[] = "$-1\r\n";

inline std::string integer(auto number) {
  return ":" + std::to_string(number) + "\r\n";
}
inline std::string array(size_t count) {
  return "*" + std::to_string(count) + "\r\n";
}
inline std::string bulk(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}
inline std::string error(std::string text) {
  std::ranges::replace_if(
      text, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return "-" + text + "\r\n";
}

// Like Redis, accepts only the canonical form: not "+1", "01" or "-0".
inline std::optional<int64_t> parse_integer(std::string_view text) {
  const auto number = sdk::parse_number<int64_t>(text);
  return number && std::to_string(*number) == text ? number : std::nullopt;
}

// Splits a stream of bytes into requests.
class Parser {
 public:
  void append(std::string_view bytes) { input_.erase(0, std::exchange(used_, 0)).append(bytes); }

  // Returns nullopt if more input is needed.  Throws sdk::Error if the input is invalid.
  std::optional<Arguments> next() {
    while (missing_ > 0 || arguments_.empty()) {
      const std::string_view rest = std::string_view(input_).substr(used_);
      const size_t end = rest.find('\n');
      sdk::require(std::min(end, rest.size()) <= kLineBytesMax, "too big inline request");
      if (end == rest.npos) return std::nullopt;
      std::string_view line = rest.substr(0, end);
      if (line.ends_with('\r')) line.remove_suffix(1);
      if (missing_ > 0) {
        if (!take_argument(line, rest.substr(end + 1))) return std::nullopt;
      } else if (line.starts_with('*')) {
        missing_ = parse_integer(line.substr(1)).value_or(INT64_MAX);
        sdk::require(missing_ <= kArgumentsMax, "invalid multibulk length");
        bytes_left_ = kRequestBytesMax;
      } else {
        take_inline(line);
      }
      used_ += end + 1;
    }
    return std::exchange(arguments_, {});
  }

 private:
  static constexpr size_t kLineBytesMax = 8 << 10;  // too short for more than kArgumentsMax words
  static constexpr int64_t kArgumentsMax = 4096;
  static constexpr int64_t kRequestBytesMax = 2 << 20;

  bool take_argument(std::string_view header, std::string_view rest) {
    sdk::require(header.starts_with('$'), "expected '$'");
    const int64_t length = parse_integer(header.substr(1)).value_or(-1);
    sdk::require(length >= 0 && length <= bytes_left_, "invalid bulk length");
    const auto bytes = static_cast<size_t>(length);
    if (rest.size() < bytes + 2) return false;
    sdk::require(rest.substr(bytes, 2) == "\r\n", "expected CRLF after a bulk string");
    arguments_.emplace_back(rest.substr(0, bytes));
    used_ += bytes + 2;
    bytes_left_ -= length;
    --missing_;
    return true;
  }

  void take_inline(std::string_view line) {
    sdk::require(line.find_first_of("\"'") == line.npos, "inline requests cannot have quotes");
    for (size_t begin = 0, end = 0; begin < line.size(); begin = end + 1) {
      end = std::min(line.find_first_of(" \t", begin), line.size());
      if (end > begin) arguments_.emplace_back(line.substr(begin, end - begin));
    }
  }

  std::string input_;
  size_t used_ = 0;         // bytes of input_ that have been parsed
  Arguments arguments_;     // of the current request
  int64_t missing_ = 0;     // arguments that it still needs
  int64_t bytes_left_ = 0;  // bytes that it may still use
};

}  // namespace redis
