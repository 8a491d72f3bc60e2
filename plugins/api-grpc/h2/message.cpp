#include "h2/message.hpp"

#include <climits>

#include <kvstore/sdk/text/utf8.hpp>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>

#include "rpc/nesting.hpp"

namespace kvstore::grpc::h2 {
namespace {

// Each level of a transaction is two messages.  libprotobuf's default is 100.
constexpr int kMessageDepthMax = 2 * kTxnLevelsMax + 2;

// Walks the wire format (https://protobuf.dev/programming-guides/encoding/).
class SizeEstimator {
 public:
  using Field = google::protobuf::FieldDescriptor;

  uint64_t extra_bytes() const { return fields_ * kFieldBytes + packed_bytes_; }

  void add_message(std::string_view in, const google::protobuf::Descriptor& type, int depth) {
    if (depth > kMessageDepthMax) throw nested_too_deeply();
    while (!in.empty()) {
      if (++fields_ > kMessageFieldsMax) {
        throw Status(Code::kResourceExhausted,
                     "the message has more than " + std::to_string(kMessageFieldsMax) + " fields");
      }
      const auto tag = static_cast<uint32_t>(take_varint(&in));
      switch (tag % 8) {
        case kVarint:
          take_varint(&in);
          break;
        case kFixed64:
          take_bytes(&in, 8);
          break;
        case kFixed32:
          take_bytes(&in, 4);
          break;
        case kDelimited:
          add_payload(take_bytes(&in, take_varint(&in)),
                      type.FindFieldByNumber(static_cast<int>(tag / 8)), depth);
          break;
        default:  // proto3 has no groups
          throw malformed_message();
      }
    }
  }

 private:
  enum WireType : uint32_t { kVarint = 0, kFixed64 = 1, kDelimited = 2, kFixed32 = 5 };
  static constexpr uint64_t kFieldBytes = 128;

  void add_payload(std::string_view payload, const Field* field, int depth) {
    if (field == nullptr) return;
    if (field->type() == Field::TYPE_MESSAGE) {
      add_message(payload, *field->message_type(), depth + 1);
    } else if (field->is_packable()) {
      packed_bytes_ += payload.size() * sizeof(uint64_t);
    } else if (field->type() == Field::TYPE_STRING && !sdk::is_utf8(payload)) {
      throw malformed_message();  // libprotobuf would also write a line to stderr
    }
  }

  uint64_t fields_ = 0;
  uint64_t packed_bytes_ = 0;
};

uint64_t checked_length(uint64_t length) {
  if (length > INT_MAX) throw Status(Code::kResourceExhausted, "the response exceeds 2 GiB");
  return length;
}

}  // namespace

std::string_view take_bytes(std::string_view* in, uint64_t bytes) {
  if (bytes > in->size()) throw malformed_message();
  const std::string_view taken = in->substr(0, bytes);
  in->remove_prefix(bytes);
  return taken;
}

uint64_t take_varint(std::string_view* in) {
  uint64_t value = 0;
  for (int shift = 0; shift < 64; shift += 7) {
    const uint64_t byte = static_cast<unsigned char>(take_bytes(in, 1).front());
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  throw malformed_message();
}

uint64_t message_length(std::string_view bytes) {
  uint64_t length = 0;
  for (size_t i = 1; i < kPrefixBytes; ++i) length = length << 8 | static_cast<uint8_t>(bytes[i]);
  return length;
}

size_t encoded_length(const Message& message) {
  return checked_length(message.ByteSizeLong());
}

void append_prefix(uint64_t length, std::string* out) {
  checked_length(length);
  for (int shift = 8 * (kPrefixBytes - 1); shift >= 0; shift -= 8)
    out->push_back(static_cast<char>(length >> shift));
}

void append_message(const Message& message, size_t length, std::string* out) {
  const size_t start = out->size() + kPrefixBytes;
  out->reserve(start + length);
  append_prefix(length, out);
  out->resize(start + length);
  message.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(out->data() + start));
}

uint64_t estimate_decoded_bytes(std::string_view bytes, const google::protobuf::Descriptor& type) {
  SizeEstimator estimator;
  estimator.add_message(bytes, type, 0);
  return bytes.size() + estimator.extra_bytes();
}

void parse_message(std::string_view bytes, Message* message) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  in.SetRecursionLimit(kMessageDepthMax);
  if (!message->ParseFromCodedStream(&in) || !in.ConsumedEntireMessage()) throw malformed_message();
}

Status malformed_message() {
  return Status(Code::kInternal, "grpc: error unmarshalling request");
}

}  // namespace kvstore::grpc::h2
