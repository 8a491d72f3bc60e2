// Parses the JSON body of a PUT incrementally, so that the value need not be held in memory. The
// body is {"key": "...", "value": "<base64>"}, or has plain "text" instead of "value".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/utf8.hpp>

namespace kvstore::http {

// Used for bodies of every size, so that all are validated in the same way. After a failure,
// error() describes the problem, and feed() must not be called again.
class PutBodyParser {
 public:
  // Parsing fails if "key" is longer than `key_bytes_max`.
  explicit PutBodyParser(uint64_t key_bytes_max) : key_bytes_max_(key_bytes_max) {}

  // Parses `text` and appends the newly decoded bytes to `value`. Returns false on error.
  bool feed(std::string_view text, std::string* value);
  // Call at the end of the body. Returns true if the document is complete and has a value.
  bool finish();

  bool has_key() const { return has_key_; }
  const std::string& key() const { return key_; }
  const std::string& error() const { return error_; }

 private:
  enum class State : uint8_t {
    kStart,
    kFirstName,
    kNextName,
    kName,
    kColon,
    kFieldStart,
    kKey,
    kValue,
    kText,
    kAfterField,
    kEnd
  };
  size_t take_run(std::string_view text, std::string* value);
  bool step(char c, std::string* value);
  bool structural(char c);
  bool string_char(char c, std::string* value);
  bool escape_char(char c, std::string* value);
  bool code_unit(uint32_t unit, std::string* value);
  bool emit(std::string_view bytes, std::string* value);
  bool end_string();
  bool end_name();
  // Sets error() to `what`, the current offset and `hint`, which suggests a fix. Returns false.
  bool fail(std::string what, std::string_view hint = {});

  const uint64_t key_bytes_max_;
  State state_ = State::kStart;
  bool escaped_ = false;   // the last character was a backslash
  uint32_t hex_left_ = 0;  // digits of \uXXXX still to come
  uint32_t unit_ = 0;      // the code unit being parsed
  uint32_t high_surrogate_ = 0;
  uint64_t offset_ = 0;      // offset of the current character, for messages
  uint64_t mark_bytes_ = 0;  // bytes of a leading byte-order mark
  std::string name_;         // name of the current field
  std::string key_;
  bool has_key_ = false;
  bool has_value_ = false;
  sdk::Base64Decoder decoder_;
  sdk::Utf8Check utf8_;  // validates "text"
  std::string error_;
};

}  // namespace kvstore::http
