// Encodes the fields of protobuf messages.  A message is the concatenation of its fields.  As in
// etcd, zero and the empty string are omitted.
#pragma once

#include <string>

#include "base/codec.hpp"

namespace kvstore::etcd {

inline std::string number_field(size_t field, uint64_t number) {
  if (number == 0) return {};
  std::string out(1, static_cast<char>(field << 3));
  Encoder(&out).varint(number);
  return out;
}

// Returns what precedes a string or a message of this size, even an empty one.
inline std::string field_head(size_t field, uint64_t bytes) {
  std::string out(1, static_cast<char>(field << 3 | 2));
  Encoder(&out).varint(bytes);
  return out;
}

inline std::string string_field(size_t field, Bytes bytes) {
  return bytes.empty() ? std::string() : field_head(field, bytes.size()).append(bytes);
}

}  // namespace kvstore::etcd
