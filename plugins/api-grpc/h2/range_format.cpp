// RangeResponse as a gRPC message (https://protobuf.dev/programming-guides/encoding/).
#include "rpc/range_format.hpp"

#include <etcd/kv.pb.h>
#include <google/protobuf/io/coded_stream.h>

#include "h2/message.hpp"
#include "h2/stream.hpp"

namespace kvstore::grpc::h2 {
namespace {

class ProtobufRange final : public RangeFormat {
 public:
  std::string head(const Message& header, uint64_t rest_bytes) const override {
    std::string field, out;
    append_length(Response::kHeaderFieldNumber, header.ByteSizeLong(), &field);
    header.AppendToString(&field);
    append_prefix(field.size() + rest_bytes, &out);
    return out + field;
  }

  void begin_item(const kvs_item& item, bool, std::string* out) const override {
    uint64_t length = item.key.len + item.value_bytes;
    for (const uint64_t number : {uint64_t{item.key.len}, item.create_revision, item.mod_revision,
                                  item.version, item.value_bytes, item.lease}) {
      if (number != 0) length += 1 + Output::VarintSize64(number);
    }
    append_length(Response::kKvsFieldNumber, length, out);
    append_length(Item::kKeyFieldNumber, item.key.len, out);
    out->append(sdk::view(item.key));
    append_number(Item::kCreateRevisionFieldNumber, item.create_revision, out);
    append_number(Item::kModRevisionFieldNumber, item.mod_revision, out);
    append_number(Item::kVersionFieldNumber, item.version, out);
    append_length(Item::kValueFieldNumber, item.value_bytes, out);
  }
  void end_item(const kvs_item& item, std::string* out) const override {
    append_number(Item::kLeaseFieldNumber, item.lease, out);
  }
  void append_value(std::string_view piece, std::string* out) const override { out->append(piece); }
  uint64_t encoded_value_bytes(uint64_t value_bytes) const override { return value_bytes; }

  void append_tail(bool, bool more, uint64_t count, std::string* out) const override {
    append_number(Response::kMoreFieldNumber, more ? 1 : 0, out);
    append_number(Response::kCountFieldNumber, count, out);
  }

  // The values exist at most twice at any time.
  std::string encode(std::unique_ptr<Message> response,
                     const FinalBytes& final_bytes) const override {
    const google::protobuf::Descriptor& type = *response->GetDescriptor();
    const std::string message = response->SerializeAsString();
    response.reset();
    std::string out, prefix;
    out.reserve(kPrefixBytes + message.size() + message.size() / 8);  // lengths can take more bytes
    append_prefix(correct_lengths(message, type, final_bytes, &out), &prefix);
    out.insert(0, prefix);
    return out;
  }

 private:
  using Response = etcdserverpb::RangeResponse;
  using Item = mvccpb::KeyValue;
  using Output = google::protobuf::io::CodedOutputStream;

  // Appends a message to `out`, and returns its final size.  The responses of the KV service have
  // only varints and fields with a length.
  static uint64_t correct_lengths(std::string_view message,
                                  const google::protobuf::Descriptor& type,
                                  const FinalBytes& final_bytes, std::string* out) {
    uint64_t total = 0;
    while (!message.empty()) {
      const auto tag = static_cast<int>(take_varint(&message));
      uint64_t number = take_varint(&message);
      const size_t begin = out->size();
      if (tag % 8 != 0) {
        const std::string_view field = take_bytes(&message, number);
        const auto* const nested = type.FindFieldByNumber(tag / 8)->message_type();
        if (nested == nullptr) out->append(field);
        number = nested == nullptr ? final_bytes(field)
                                   : correct_lengths(field, *nested, final_bytes, out);
        total += number;
      }
      std::string header;
      append_tagged(tag, number, &header);
      out->insert(begin, header);
      total += header.size();
    }
    return total;
  }

  // proto3 omits a field that is zero or empty.
  static void append_field(int tag, uint64_t number, std::string* out) {
    if (number != 0) append_tagged(tag, number, out);
  }
  // All tags have one byte.
  static void append_tagged(int tag, uint64_t number, std::string* out) {
    uint8_t bytes[11] = {static_cast<uint8_t>(tag)};
    const uint8_t* const end = Output::WriteVarint64ToArray(number, bytes + 1);
    out->append(reinterpret_cast<const char*>(bytes), static_cast<size_t>(end - bytes));
  }
  static void append_number(int field, uint64_t number, std::string* out) {
    append_field(field << 3, number, out);
  }
  static void append_length(int field, uint64_t length, std::string* out) {
    append_field(field << 3 | 2, length, out);
  }
};

}  // namespace

const RangeFormat& Http2Stream::range_format() const {
  static constexpr ProtobufRange kFormat;
  return kFormat;
}

}  // namespace kvstore::grpc::h2
