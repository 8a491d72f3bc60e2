// Encoding of arbitrary bytes in JSON. Keys are text if they are valid UTF-8, and "key_base64"
// otherwise. Strings that other nodes report about themselves are always text.
#pragma once

#include <string>
#include <string_view>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::node {

// Sets the member `name` if `bytes` is UTF-8, and `name`_base64 otherwise.
inline void set_bytes(const std::string& name, std::string_view bytes,
                      nlohmann::ordered_json* out) {
  const bool is_text = sdk::is_utf8(bytes);
  (*out)[is_text ? name : name + "_base64"] =
      is_text ? std::string(bytes) : sdk::base64_encode(bytes);
}

// {"key": "..."} or {"key_base64": "..."}.
inline nlohmann::ordered_json key_json(const std::string& key) {
  nlohmann::ordered_json out;
  set_bytes("key", key, &out);
  return out;
}

// Serializes a document that contains strings from other nodes, replacing invalid UTF-8.
template <typename Json>
std::string text_of(const Json& document) {
  return document.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace kvstore::node
