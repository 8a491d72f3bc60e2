// Parses the JSON body of a PUT incrementally, so that the value need not be held in memory. The
// body is {"key": "...", "value": "<base64>"}, or has plain "text" instead of "value".
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/sdk/text/base64.hpp>

#include "text/json_reader.hpp"

namespace kvstore::http {

// Used for bodies of every size, so that all are validated in the same way.
class PutBodyParser final : JsonReader {
 public:
  // Parsing fails if "key" is longer than `key_bytes_max`.
  explicit PutBodyParser(uint64_t key_bytes_max) : key_bytes_max_(key_bytes_max) {}

  // Appends the newly decoded bytes to `value`. Throws like JsonReader::read().
  void feed(std::string_view piece, bool is_last, std::string* value);
  const std::optional<std::string>& key() const { return key_; }

 private:
  void on_open(bool is_object) override;
  void on_close() override;
  void on_name(std::string name) override;
  void on_string(std::string_view piece, bool is_last) override;
  [[noreturn]] void on_scalar(JsonScalar value) override;

  const uint64_t key_bytes_max_;
  std::string field_;  // the current one; empty before the first
  std::optional<std::string> key_;
  bool is_empty_ = true, has_value_ = false;
  std::string* value_ = nullptr;
  sdk::Base64Decoder decoder_;
};

}  // namespace kvstore::http
