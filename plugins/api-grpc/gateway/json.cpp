#include "gateway/json.hpp"

#include <algorithm>

#include <kvstore/sdk/text/json.hpp>

#include <google/protobuf/util/json_util.h>
#include <nlohmann/json.hpp>

#include "net/response_text.hpp"

namespace kvstore::grpc::gateway {
namespace {

namespace util = google::protobuf::util;

// Each element costs far more time and memory than its two or three bytes of text.  protobuf
// accepts 100 nested objects, and every second one may be in an array.
constexpr sdk::JsonLimits kJsonLimits{.depth_max = 160, .elements_max = 16384};
// protobuf continues after a wrong element, and formats the whole path to each of them.
constexpr size_t kJsonDepthSumMax = 8 * kJsonLimits.elements_max;
// protobuf's error messages quote the offending value.
constexpr size_t kJsonErrorBytesMax = 300;

// Returns the length of the object at the start of `text`, without validating its content.
size_t object_length(std::string_view text) {
  if (text.front() != '{') throw Status(Code::kInvalidArgument, "the body must be a JSON object");
  size_t depth_sum = 0;
  const sdk::JsonExtent object = sdk::scan_json(text, kJsonLimits, [&](size_t i, size_t depth) {
    // protobuf would accept it as the start of a string.
    if (text[i] == '\'') throw Status(Code::kInvalidArgument, "JSON strings need double quotes");
    if (text[i] == ',' || text[i] == '{' || text[i] == '[') depth_sum += depth;
  });
  using End = sdk::JsonExtent::End;
  if (object.end == End::kIncomplete)
    throw Status(Code::kInvalidArgument, "the JSON object is incomplete");
  if (object.end == End::kTooLarge)
    throw Status(Code::kInvalidArgument, "etcdserver: request is too large");
  if (object.end == End::kTooDeep || depth_sum > kJsonDepthSumMax)
    throw Status(Code::kInvalidArgument, "the JSON object is nested too deeply");
  return object.bytes;
}

// Throws if `value`, a message of this type or an array of them, contains an unknown enum name.
void check_enum_names(const nlohmann::json& value, const google::protobuf::Descriptor& type) {
  if (value.is_array()) {
    for (const nlohmann::json& element : value) {
      // protobuf limits the nesting of objects, but not that of arrays.
      if (element.is_array()) throw Status(Code::kInvalidArgument, "arrays cannot be nested");
      check_enum_names(element, type);
    }
  }
  if (!value.is_object()) return;
  for (const auto& [name, member] : value.items()) {
    const auto* field = type.FindFieldByName(name);
    if (field == nullptr) field = type.FindFieldByCamelcaseName(name);
    if (field == nullptr) continue;
    if (field->message_type() != nullptr) check_enum_names(member, *field->message_type());
    if (field->enum_type() == nullptr) continue;
    for (const nlohmann::json& one : member) {  // a scalar is a range of one element
      if (one.is_string() &&
          field->enum_type()->FindValueByName(one.get<std::string>()) == nullptr) {
        throw Status(Code::kInvalidArgument,
                     "unknown value for enum " + field->enum_type()->full_name());
      }
    }
  }
}

// When protobuf ignores unknown fields, it also ignores unknown enum names.  A misspelled
// comparison would then silently become a different one.
void parse_with_unknown_fields(std::string_view object, Message* message) {
  util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  const auto parsed = util::JsonStringToMessage({object.data(), object.size()}, message, options);
  if (!parsed.ok()) {
    const std::string why(parsed.message());
    throw Status(Code::kInvalidArgument,
                 why.substr(0, kJsonErrorBytesMax) +
                     (why.ends_with("TYPE_BYTES") ? ": keys and values must be in base64" : ""));
  }
  const auto document = sdk::parse_json<nlohmann::json>(object, kJsonLimits);
  if (document.is_discarded()) throw Status(Code::kInvalidArgument, "the body is not valid JSON");
  check_enum_names(document, *message->GetDescriptor());
}

}  // namespace

bool take_message(std::string_view* text, Message* message) {
  message->Clear();
  text->remove_prefix(std::min(text->find_first_not_of(" \t\r\n"), text->size()));
  if (text->empty()) return false;
  const size_t length = object_length(*text);
  if (!util::JsonStringToMessage({text->data(), length}, message).ok()) {
    parse_with_unknown_fields(text->substr(0, length), message);
  }
  text->remove_prefix(length);
  return true;
}

std::string encode_message(const Message& message) {
  util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string text;
  const auto printed = util::MessageToJsonString(message, &text, options);
  if (!printed.ok()) throw Status(Code::kInternal, std::string(printed.message()));
  return text;
}

int http_status_of(Code code) {
  switch (code) {
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kOutOfRange:
      return 400;
    case Code::kUnauthenticated:
      return 401;
    case Code::kPermissionDenied:
      return 403;
    case Code::kNotFound:
      return 404;
    case Code::kAlreadyExists:
    case Code::kAborted:
      return 409;
    case Code::kResourceExhausted:
      return 429;
    case Code::kUnimplemented:
      return 501;
    case Code::kUnavailable:
      return 503;
    case Code::kDeadlineExceeded:
      return 504;
    default:
      return 500;
  }
}

// Errors have the fields of both etcd 3.5 and 3.6, because clients expect one set or the other.
std::string encode_error(const Status& status) {
  const std::string text = quote_json(status.message);
  return R"({"error":)" + text + R"(,"code":)" + std::to_string(static_cast<int>(status.code)) +
         R"(,"message":)" + text + "}";
}

std::string encode_stream_error(const Status& status) {
  const std::string code = std::to_string(static_cast<int>(status.code));
  const int http_status = http_status_of(status.code);
  return R"({"error":{"code":)" + code + R"(,"grpc_code":)" + code + R"(,"http_code":)" +
         std::to_string(http_status) + R"(,"http_status":)" +
         quote_json(net::reason_phrase(http_status)) + R"(,"message":)" +
         quote_json(status.message) + "}}\n";
}

std::string quote_json(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace kvstore::grpc::gateway
