// RangeResponse as JSON (https://protobuf.dev/programming-guides/json/).
#include "rpc/range_format.hpp"

#include <kvstore/sdk/text/base64.hpp>

#include "gateway/exchange.hpp"
#include "gateway/json.hpp"

namespace kvstore::grpc::gateway {
namespace {

class JsonRange final : public RangeFormat {
 public:
  std::string head(const Message& header, uint64_t) const override {
    return R"({"header":)" + encode_message(header);
  }

  void begin_item(const kvs_item& item, bool is_first, std::string* out) const override {
    out->append(is_first ? R"(,"kvs":[{"key":")" : R"(,{"key":")");
    sdk::base64_append(sdk::view(item.key), out);
    out->push_back('"');
    append_number("create_revision", item.create_revision, out);
    append_number("mod_revision", item.mod_revision, out);
    append_number("version", item.version, out);
    if (item.value_bytes != 0) out->append(R"(,"value":")");
  }
  void end_item(const kvs_item& item, std::string* out) const override {
    if (item.value_bytes != 0) out->push_back('"');
    append_number("lease", item.lease, out);
    out->push_back('}');
  }
  void append_value(std::string_view piece, std::string* out) const override {
    sdk::base64_append(piece, out);
  }
  uint64_t encoded_value_bytes(uint64_t value_bytes) const override {
    return sdk::base64_length(value_bytes);
  }

  void append_tail(bool has_items, bool more, uint64_t count, std::string* out) const override {
    if (has_items) out->push_back(']');
    if (more) out->append(R"(,"more":true)");
    append_number("count", count, out);
    out->push_back('}');
  }

  std::string encode(std::unique_ptr<Message> response, const FinalBytes&) const override {
    return encode_message(*response);
  }

 private:
  static void append_number(std::string_view name, uint64_t number, std::string* out) {
    if (number == 0) return;
    out->append(",\"").append(name).append("\":\"").append(std::to_string(number)).push_back('"');
  }
};

}  // namespace

const RangeFormat& Exchange::range_format() const {
  static constexpr JsonRange kFormat;
  return kFormat;
}

}  // namespace kvstore::grpc::gateway
