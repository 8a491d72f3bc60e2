// Reads the protobuf messages in etcd's buckets.  Unlike generated code, it copies nothing, so the
// position of a value in the file stays known.
#pragma once

#include <array>
#include <optional>
#include <vector>

#include <protozero/pbf_reader.hpp>

#include "base/bytes.hpp"

namespace kvstore::etcd {

// The fields of a message, by their numbers.  Absent fields are zero or empty.
struct Message {
  static constexpr size_t kFieldMax = 6;
  static constexpr size_t kRepeatedMax = 100'000;

  std::array<uint64_t, kFieldMax + 1> numbers{};
  std::array<Bytes, kFieldMax + 1> strings{};  // borrowed from the input
  std::vector<Bytes> repeated;                 // all values of `repeated_field`
};

// Returns nullopt if the input is malformed, or has a field that none of etcd's records has.
inline std::optional<Message> parse_message(Bytes input, uint64_t repeated_field = 0) try {
  Message message;
  for (protozero::pbf_reader in(input.data(), input.size()); in.next();) {
    const uint32_t field = in.tag();  // reading the value clears it
    if (field > Message::kFieldMax || message.repeated.size() == Message::kRepeatedMax)
      return std::nullopt;
    if (in.has_wire_type(protozero::pbf_wire_type::varint)) {
      message.numbers[field] = in.get_uint64();
      continue;
    }
    if (!in.has_wire_type(protozero::pbf_wire_type::length_delimited)) return std::nullopt;
    const protozero::data_view value = in.get_view();
    (field == repeated_field ? message.repeated.emplace_back() : message.strings[field]) =
        Bytes(value.data(), value.size());
  }
  return message;
} catch (const protozero::exception&) {
  return std::nullopt;
}

}  // namespace kvstore::etcd
