// The framing of gRPC messages, and the check that precedes their decoding.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "rpc/call.hpp"

namespace kvstore::grpc::h2 {

// Each message follows a compression flag and its length in four bytes.
inline constexpr size_t kPrefixBytes = 5;
// Two bytes of input can become an object of a hundred bytes, so a size limit is not enough.
inline constexpr uint64_t kMessageFieldsMax = 100'000;

// Returns the length in the prefix at the start of `bytes`.
uint64_t message_length(std::string_view bytes);

// Throws Status if the message is too large to encode.
size_t encoded_length(const Message& message);

// Throws Status if the length is too large.
void append_prefix(uint64_t length, std::string* out);

// Appends the prefix and the message.  `length` is the result of encoded_length().
void append_message(const Message& message, size_t length, std::string* out);

// Estimates the memory of the decoded message, without allocating any.  Throws Status if the
// message is malformed or has too many fields.
uint64_t estimate_decoded_bytes(std::string_view bytes, const google::protobuf::Descriptor& type);

// Throws malformed_message().
void parse_message(std::string_view bytes, Message* message);

Status malformed_message();

// These remove their result from `in`, or throw malformed_message().
std::string_view take_bytes(std::string_view* in, uint64_t bytes);
uint64_t take_varint(std::string_view* in);

}  // namespace kvstore::grpc::h2
