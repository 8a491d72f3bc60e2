// Encoding of arbitrary bytes in JSON. Keys are text if they are valid UTF-8, and "key_base64"
// otherwise. Strings that other nodes report about themselves are always text.
#pragma once

#include <string>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::node {

// {"key": "..."} or {"key_base64": "..."}.
inline nlohmann::ordered_json key_json(const std::string& key) {
  if (sdk::is_utf8(key)) return {{"key", key}};
  return {{"key_base64", sdk::base64_encode(key)}};
}

// Serializes a document that contains strings from other nodes, replacing invalid UTF-8.
template <typename Json>
std::string text_of(const Json& document) {
  return document.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace kvstore::node
