// The field numbers are those of kv.proto, lease.proto and watch.proto in proto/etcd.
#include "requests.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/prefix.hpp>

#include <google/protobuf/io/coded_stream.h>

namespace kvstore::bench {
namespace {

constexpr uint64_t kBatchKeysMax = 100;
constexpr uint64_t kBatchBytesMax = 512 << 10;
constexpr uint64_t kCompareModRevision = 2;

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

Message put_operation(std::string_view key, std::string_view value, uint64_t lease) {
  return std::move(Message().nested(2, Message().bytes(1, key).bytes(2, value).number(3, lease)));
}

Request if_unchanged(std::string_view key, uint64_t mod_revision, const Message& operation) {
  return Message()
      .nested(1, Message().number(2, kCompareModRevision).bytes(3, key).number(6, mod_revision))
      .nested(2, operation)
      .nested(3, Message().nested(1, Message().bytes(1, key)))
      .to(Method::kTxn);
}

// The first two fields of a RangeRequest or a WatchCreateRequest.
Message range(std::string_view prefix, std::string_view first) {
  return std::move(Message().bytes(1, first).bytes(2, sdk::end_of_prefix(prefix)));
}

}  // namespace

uint64_t batch_size(uint64_t value_bytes) {
  return std::clamp<uint64_t>(kBatchBytesMax / value_bytes, 1, kBatchKeysMax);
}

Request put_request(std::string_view key, std::string_view value) {
  return Message().bytes(1, key).bytes(2, value).to(Method::kPut);
}

Request batch_request(const Batch& batch, uint64_t lease) {
  Message txn;
  for (const auto& [key, value] : batch) txn.nested(2, put_operation(key, value, lease));
  return txn.to(Method::kTxn);
}

Request update_request(std::string_view key, uint64_t mod_revision, std::string_view value,
                       uint64_t lease) {
  return if_unchanged(key, mod_revision, put_operation(key, value, lease));
}

Request delete_request(std::string_view key, uint64_t mod_revision) {
  return if_unchanged(key, mod_revision, Message().nested(3, Message().bytes(1, key)));
}

Request get_request(std::string_view key) {
  return Message().bytes(1, key).to(Method::kRange);
}

Request page_request(std::string_view prefix, std::string_view first, uint64_t limit,
                     uint64_t revision) {
  return range(prefix, first).number(3, limit).number(4, revision).to(Method::kRange);
}

Request count_request(std::string_view prefix) {
  return range(prefix, prefix).number(9, 1).to(Method::kRange);
}

Request compact_request(uint64_t revision) {
  return Message().number(1, revision).to(Method::kCompact);
}

Request grant_request(uint64_t lease, uint64_t ttl_seconds) {
  return Message().number(1, ttl_seconds).number(2, lease).to(Method::kLeaseGrant);
}

Request watch_request(std::string_view prefix, uint64_t start_revision) {
  return Message()
      .nested(1, range(prefix, prefix).number(3, start_revision).number(4, 1).number(6, 1))
      .to(Method::kWatch);
}

Request progress_request() {
  return Message().nested(3, Message()).to(Method::kWatch);
}

}  // namespace kvstore::bench
