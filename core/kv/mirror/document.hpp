// The requests and responses of a mirror as JSON text.
//
// A document's `records` or `data` can have megabytes.  They bypass the JSON library, which would
// take most of the time of a call for them.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include "kv/mirror/fields.hpp"

namespace kvstore::kv {

struct Payload {
  std::string* bytes = nullptr;  // null: the document has none
  Bytes opening = {};            // the text before them
};

Payload payload_of(auto& document) {
  if constexpr (requires { document.records; }) return {&document.records, R"("records_base64":")"};
  if constexpr (requires { document.data; }) return {&document.data, R"("data_base64":")"};
  return {};
}

template <typename Json, typename T>
std::string document_text(T document) {
  const auto [bytes, opening] = payload_of(document);
  const std::string encoded = bytes ? sdk::base64_encode(std::exchange(*bytes, {})) : "";
  std::string text =
      fields_to_json<Json>(document).dump(-1, ' ', false, Json::error_handler_t::replace);
  text.insert(text.find(opening) + opening.size(), encoded);
  return text;
}

// Errors: as for fields_from_json().
template <typename Json, typename T>
Status parse_document(std::string text, UnknownFields unknown, T* document) {
  constexpr sdk::JsonLimits kLimits{.elements_max = 1024};
  const auto [bytes, opening] = payload_of(*document);
  std::optional<std::string> decoded;
  // Any other spelling, such as one with spaces or escapes, is left to the library.
  if (const size_t at = text.find(opening); bytes && at != std::string::npos) {
    const size_t begin = at + opening.size(), size = text.find('"', begin) - begin;
    decoded = sdk::base64_decode(Bytes(text).substr(begin, size));
    if (decoded) text.erase(begin, size);
  }
  Status status = fields_from_json(sdk::parse_json<Json>(text, kLimits), unknown, document);
  if (bytes && decoded) *bytes = std::move(*decoded);
  return status;
}

}  // namespace kvstore::kv
