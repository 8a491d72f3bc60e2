// The field numbers are those of proto/etcd/kv.proto and proto/etcd/watch.proto.
#include "requests.hpp"

#include <utility>

#include <google/protobuf/io/coded_stream.h>

namespace kvstore::bench {
namespace {

constexpr size_t kKeyBytes = 42;
constexpr std::string_view kPrefix = "/registry/pods/bench/";
constexpr std::string_view kPrefixEnd = "/registry/pods/bench0";
constexpr uint64_t kCompareModRevision = 2;

std::string key(uint64_t index) {
  const std::string digits = std::to_string(index);
  return std::string(kPrefix).append(kKeyBytes - kPrefix.size() - digits.size(), '0') + digits;
}

// Builds a protobuf message.
class Message {
 public:
  Message& number(uint64_t field, uint64_t value) { return varint(field << 3).varint(value); }
  Message& bytes(uint64_t field, std::string_view value) {
    varint(field << 3 | 2).varint(value.size()).encoded_.append(value);
    return *this;
  }
  Message& nested(uint64_t field, const Message& value) { return bytes(field, value.encoded_); }
  Request to(Method method) { return {method, std::move(encoded_)}; }

 private:
  Message& varint(uint64_t value) {
    uint8_t buffer[10];
    encoded_.append(buffer,
                    google::protobuf::io::CodedOutputStream::WriteVarint64ToArray(value, buffer));
    return *this;
  }

  std::string encoded_;
};

Message put_operation(uint64_t index, std::string_view value) {
  return std::move(Message().nested(2, Message().bytes(1, key(index)).bytes(2, value)));
}

}  // namespace

Request put_request(uint64_t index, std::string_view value) {
  return Message().bytes(1, key(index)).bytes(2, value).to(Method::kPut);
}

Request batch_request(uint64_t first, const std::vector<std::string_view>& values) {
  Message txn;
  for (size_t i = 0; i < values.size(); ++i) txn.nested(2, put_operation(first + i, values[i]));
  return txn.to(Method::kTxn);
}

Request update_request(uint64_t index, uint64_t mod_revision, std::string_view value) {
  const std::string name = key(index);
  return Message()
      .nested(1, Message().number(2, kCompareModRevision).bytes(3, name).number(6, mod_revision))
      .nested(2, put_operation(index, value))
      .nested(3, Message().nested(1, Message().bytes(1, name)))
      .to(Method::kTxn);
}

Request get_request(uint64_t index) {
  return Message().bytes(1, key(index)).to(Method::kRange);
}

Request page_request(uint64_t first, uint64_t limit, uint64_t revision) {
  // A client continues a list directly after the last key that it received.
  const std::string from = revision == 0 ? key(first) : key(first - 1) + '\0';
  Message range;
  range.bytes(1, from).bytes(2, kPrefixEnd).number(3, limit).number(4, revision);
  return range.to(Method::kRange);
}

Request compact_request(uint64_t revision) {
  return Message().number(1, revision).to(Method::kCompact);
}

Request watch_request() {
  return Message()
      .nested(1, Message().bytes(1, kPrefix).bytes(2, kPrefixEnd).number(6, 1))
      .to(Method::kWatch);
}

}  // namespace kvstore::bench
