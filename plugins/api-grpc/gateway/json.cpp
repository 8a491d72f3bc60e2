#include "gateway/json.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <etcd/kv.pb.h>
#include <google/protobuf/util/json_util.h>
#include <nlohmann/json.hpp>

#include "net/response_text.hpp"
#include "rpc/nesting.hpp"

namespace kvstore::grpc::gateway {
namespace {

namespace util = google::protobuf::util;

// Each element costs far more time and memory than its two or three bytes of text.  Each level of a
// transaction is two objects and an array.
constexpr sdk::JsonLimits kJsonLimits{.depth_max = 3 * kTxnLevelsMax + 4, .elements_max = 16384};
// protobuf parses 100 nested objects and prints 64, so deeper transactions go level by level.
constexpr size_t kWholeDepthMax = 32;
// protobuf continues after a wrong element, and formats the whole path to each of them.
constexpr size_t kJsonDepthSumMax = 8 * kJsonLimits.elements_max;
// protobuf's error messages quote the offending value.
constexpr size_t kJsonErrorBytesMax = 300;

struct ObjectExtent {
  size_t bytes = 0;
  size_t depth = 0;
  size_t depth_sum = 0;  // of all elements
};

// Measures the object at the start of `text`, without validating its content.
ObjectExtent measure_object(std::string_view text) {
  if (text.front() != '{') throw Status(Code::kInvalidArgument, "the body must be a JSON object");
  ObjectExtent extent;
  const sdk::JsonExtent object = sdk::scan_json(text, kJsonLimits, [&](size_t i, size_t depth) {
    extent.depth = std::max(extent.depth, depth);
    // protobuf would accept it as the start of a string.
    if (text[i] == '\'') throw Status(Code::kInvalidArgument, "JSON strings need double quotes");
    if (text[i] == ',' || text[i] == '{' || text[i] == '[') extent.depth_sum += depth;
  });
  using End = sdk::JsonExtent::End;
  if (object.end == End::kIncomplete)
    throw Status(Code::kInvalidArgument, "the JSON object is incomplete");
  if (object.end == End::kTooLarge)
    throw Status(Code::kInvalidArgument, "etcdserver: request is too large");
  if (object.end == End::kTooDeep) throw nested_too_deeply();
  extent.bytes = object.bytes;
  return extent;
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

void parse_whole(std::string_view object, const ObjectExtent& extent, Message* message) {
  if (extent.depth_sum > kJsonDepthSumMax)
    throw Status(Code::kInvalidArgument, "the JSON object is nested too deeply");
  if (!util::JsonStringToMessage({object.data(), object.size()}, message).ok())
    parse_with_unknown_fields(object, message);
}

// Moves the nested transactions out of a branch, and leaves empty ones.
std::vector<nlohmann::json> take_nested(nlohmann::json* txn, const char* branch) {
  std::vector<nlohmann::json> nested;
  const auto ops = txn->find(branch);
  if (ops == txn->end() || !ops->is_array()) return nested;
  for (nlohmann::json& op : *ops) {
    for (const char* name : {"request_txn", "requestTxn"}) {
      if (const auto found = op.find(name); found != op.end() && found->is_object())
        nested.push_back(std::exchange(*found, nlohmann::json::object()));
    }
  }
  return nested;
}

void parse_levels(nlohmann::json txn, etcdserverpb::TxnRequest* request) {
  std::vector nested{take_nested(&txn, "success"), take_nested(&txn, "failure")};
  const std::string level = txn.dump();
  parse_whole(level, measure_object(level), request);
  for (size_t branch = 0; branch < nested.size(); ++branch) {
    auto& ops = branch == 0 ? *request->mutable_success() : *request->mutable_failure();
    if (nested[branch].empty()) continue;
    if (std::ranges::count_if(ops, &etcdserverpb::RequestOp::has_request_txn) !=
        std::ssize(nested[branch]))
      throw Status(Code::kInvalidArgument, "an operation has several requests");
    auto next = nested[branch].begin();
    for (etcdserverpb::RequestOp& op : ops) {
      if (op.has_request_txn()) parse_levels(std::move(*next++), op.mutable_request_txn());
    }
  }
}

std::string print_whole(const Message& message) {
  util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string text;
  const auto printed = util::MessageToJsonString(message, &text, options);
  if (!printed.ok()) throw Status(Code::kInternal, std::string(printed.message()));
  return text;
}

void print_levels(const etcdserverpb::TxnResponse& txn, std::string* out) {
  if (std::ranges::none_of(txn.responses(), &etcdserverpb::ResponseOp::has_response_txn)) {
    out->append(print_whole(txn));
    return;
  }
  out->push_back('{');
  if (txn.has_header()) out->append(R"("header":)" + print_whole(txn.header()) + ",");
  if (txn.succeeded()) out->append(R"("succeeded":true,)");
  out->append(R"("responses":[)");
  for (const etcdserverpb::ResponseOp& op : txn.responses()) {
    if (op.has_response_txn()) {
      print_levels(op.response_txn(), &out->append(R"({"response_txn":)"));
      out->push_back('}');
    } else {
      out->append(print_whole(op));
    }
    out->push_back(',');
  }
  out->replace(out->size() - 1, 1, "]}");
}

}  // namespace

bool take_message(std::string_view* text, Message* message) {
  message->Clear();
  text->remove_prefix(std::min(text->find_first_not_of(" \t\r\n"), text->size()));
  if (text->empty()) return false;
  const ObjectExtent extent = measure_object(*text);
  const std::string_view object = text->substr(0, extent.bytes);
  auto* txn = dynamic_cast<etcdserverpb::TxnRequest*>(message);
  if (txn != nullptr && extent.depth > kWholeDepthMax) {
    auto document = sdk::parse_json<nlohmann::json>(object, kJsonLimits);
    if (document.is_discarded()) throw Status(Code::kInvalidArgument, "the body is not valid JSON");
    parse_levels(std::move(document), txn);
  } else {
    parse_whole(object, extent, message);
  }
  text->remove_prefix(extent.bytes);
  return true;
}

std::string encode_message(const Message& message) {
  const auto* txn = dynamic_cast<const etcdserverpb::TxnResponse*>(&message);
  if (txn == nullptr) return print_whole(message);
  std::string text;
  print_levels(*txn, &text);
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
