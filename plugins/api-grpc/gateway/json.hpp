// Messages and errors in the JSON format of etcd's gateway.
#pragma once

#include <string>
#include <string_view>

#include "rpc/call.hpp"

namespace kvstore::grpc::gateway {

// Consumes the next JSON object of `text`.  Returns false if only white space is left.  Ignores
// unknown fields.  Throws Status if the object is malformed.
bool take_message(std::string_view* text, Message* message);
// Throws Status if the message cannot be encoded.
std::string encode_message(const Message& message);

int http_status_of(Code code);
std::string encode_error(const Status& status);
// Returns the line that ends a stream.
std::string encode_stream_error(const Status& status);

// Returns a JSON string.  Replaces bytes that are not UTF-8.
std::string quote_json(std::string_view text);

}  // namespace kvstore::grpc::gateway
