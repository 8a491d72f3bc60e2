// Extracts from the responses of etcd's API what is needed to check them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "requests.hpp"

namespace kvstore::bench {

// A gRPC message starts with a compression flag and a big-endian length of four bytes.
constexpr size_t kMessagePrefixBytes = 5;

struct Response {
  std::string error;          // empty if the call succeeded
  uint64_t revision = 0;      // of the header
  uint64_t items = 0;         // keys of a Range, or events of a Watch
  uint64_t mod_revision = 0;  // of the last item
  uint64_t value_bytes = 0;   // of all items, including prev_kv
  // The sum of mod_revision over the keys of a Range, or what the events add to such a sum.
  uint64_t checksum = 0;
  uint64_t count = 0;
  bool more = false;
  bool succeeded = false;
  bool created = false;
  bool canceled = false;
  std::string last_key{};  // of a Range
};

// Returns the error, or else the fields of a response that was not expected.
std::string describe(const Response& response);

// Parses the messages of one call as their pieces arrive, and skips values.  Protobuf's
// own parsers cannot pause inside a message, so they would need a copy of it.
class ResponseParser {
 public:
  explicit ResponseParser(Method method);

  // Consumes `input` up to the end of the next message, and returns that message if it is complete.
  // Throws if the encoding is invalid.
  std::optional<Response> parse(std::string_view& input);

 private:
  void handle_varint(uint64_t value);
  // `value` is a number or a length.  Returns true for a nested message that has to be parsed.
  bool handle_field(uint64_t field, uint64_t value);

  Response response_;
  uint64_t path_;               // the method and the enclosing field numbers, one byte each
  std::vector<uint64_t> ends_;  // positions where the message and its open nested messages end
  uint64_t position_ = 0;
  uint64_t skip_bytes_ = 0;
  bool is_in_key_ = false;
  bool is_in_deletion_ = false;
  uint64_t tag_ = 0;     // 0 between fields
  uint64_t number_ = 0;  // the incomplete prefix or varint
  unsigned shift_ = 0;
};

}  // namespace kvstore::bench
