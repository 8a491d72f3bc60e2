// Converts between the messages of kvstore.proto and the JSON of the HTTP API and the engine's
// verbs.
//
// This differs from protobuf's JSON mapping:
// * Integers are numbers, and enum values are lowercase.
// * Keys are text, or base64 in a field such as "key_base64".  Other bytes are base64.
// * A document is flat where a request has a `header`, `range` or `read` message.
// * A field such as `ttl_ms` can also be set as "ttl", with a duration such as "30s".
#pragma once

#include <string>
#include <string_view>

#include <google/protobuf/message.h>
#include <nlohmann/json_fwd.hpp>

namespace kvstore::v1 {

using Document = nlohmann::ordered_json;

// Omits the header, and optional fields that are absent.
Document to_document(const google::protobuf::Message& message);
std::string to_json(const google::protobuf::Message& message);

// Throws std::invalid_argument with the path of a field that is unknown or has the wrong type.
void merge_document(const Document& document, google::protobuf::Message* message);
// Like merge_document(), but skips unknown and null fields, which a newer engine may return.
void merge_json(std::string_view text, google::protobuf::Message* message);

}  // namespace kvstore::v1
