#include "request.hpp"

#include <algorithm>
#include <stdexcept>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json_input.hpp>

#include <kvstore.pb.h>
#include <nlohmann/json.hpp>

#include "documents.hpp"
#include "percent.hpp"

namespace kvstore::client {
namespace {

using google::protobuf::Message;
using v1::Document;

struct Route {
  std::string_view http_method;
  std::string_view path;  // below /api/v1; "*" is the value of `field`
  const char* method;
  const char* field = nullptr;
};

constexpr Route kRoutes[] = {
    {"PUT", "/kv/*", "Put", "key"},
    {"GET", "/kv/*", "Download", "key"},
    {"DELETE", "/kv/*", "Delete", "key"},
    {"GET", "/kv", "List"},
    {"DELETE", "/kv", "DeleteRange"},
    {"POST", "/txn", "Txn"},
    {"POST", "/batch", "Batch"},
    {"GET", "/watch", "Watch"},
    {"GET", "/history", "History"},
    {"POST", "/leases", "GrantLease"},
    {"POST", "/leases/*/keepalive", "KeepAlive", "id"},
    {"GET", "/leases/*", "GetLease", "id"},
    {"DELETE", "/leases/*", "RevokeLease", "id"},
    {"GET", "/leases", "ListLeases"},
    {"GET", "/cluster/status", "ClusterStatus"},
    {"GET", "/cluster/top", "Top"},
    {"POST", "/cluster/nodes", "AddNode"},
    {"DELETE", "/cluster/nodes/*", "RemoveNode", "node_id"},
    {"POST", "/cluster/leader", "TransferLeader"},
    {"POST", "/keyspaces", "CreateKeyspace"},
    {"GET", "/keyspaces", "ListKeyspaces"},
    {"GET", "/keyspaces/*", "GetKeyspace", "name"},
    {"PUT", "/keyspaces/*", "UpdateKeyspace", "name"},
    {"DELETE", "/keyspaces/*", "DeleteKeyspace", "name"},
    {"POST", "/cluster/move", "MoveReplica"},
    {"POST", "/cluster/recover-keyspace", "RecoverKeyspace"},
    {"POST", "/cluster/rebuild", "RebuildNode"},
    {"POST", "/cluster/recover", "RecoverCluster"},
    {"POST", "/cluster/rebalance", "Rebalance"},
    {"POST", "/cluster/drain", "DrainNode"},
    {"POST", "/cluster/replace", "ReplaceNode"},
    {"GET", "/health", "Health"},
    {"GET", "/metrics", "Metrics"},
    {"POST", "/admin/compact", "Compact"},
    {"POST", "/admin/bump-revision", "BumpRevision"},
    {"POST", "/admin/snapshot", "TakeSnapshot"},
    {"GET", "/admin/snapshot", "SaveSnapshot"},
    {"POST", "/auth/login", "Login"},
};

// Removes and returns the text up to `separator`, or all of it.
std::string_view take_until(char separator, std::string_view* text) {
  const std::string_view first = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(first.size() + 1, text->size()));
  return first;
}

void add_parameter(std::string_view name, std::string_view value, Document* fields) {
  constexpr std::string_view kTexts[] = {"key",    "prefix",  "start", "end",
                                         "cursor", "node_id", "name"};
  Document& field = (*fields)[std::string(name)] = percent_decode(value);
  if (std::ranges::count(kTexts, name) != 0) return;
  if (value == "true") field = true;
  if (const auto number = sdk::parse_number<uint64_t>(value)) field = *number;
}

// Returns the name of the method, and adds the parameters in the path and the query to `fields`.
std::string parse_target(const HttpRequest& request, Document* fields) {
  std::string_view query = request.target;
  const std::string_view path = take_until('?', &query).substr(std::string_view("/api/v1").size());
  while (!query.empty()) {
    const std::string_view name = take_until('=', &query);
    const std::string_view value = take_until('&', &query);
    if (name == "after" && path != "/leases") {  // a key
      (*fields)["after_base64"] = sdk::base64_encode(percent_decode(value));
    } else {
      add_parameter(name, value, fields);
    }
  }
  if (fields->contains("origin"))
    throw std::invalid_argument("a gRPC watch has no times and users: use --protocol http");
  for (const Route& route : kRoutes) {
    if (route.http_method != request.method) continue;
    if (route.path == path) return route.method;
    std::string_view suffix = route.path;
    const std::string_view prefix = take_until('*', &suffix);
    if (route.field == nullptr || !path.starts_with(prefix) || !path.ends_with(suffix)) continue;
    std::string_view rest = path.substr(prefix.size());
    add_parameter(route.field, take_until('/', &rest), fields);
    return fields->erase("if_empty") != 0 ? "DeleteEmptyKeyspace" : route.method;
  }
  throw std::invalid_argument("there is no gRPC method for " + std::string(path) +
                              ": use --protocol http");
}

void add_headers(const Headers& headers, Document* fields) {
  for (const auto& [name, value] : headers) {
    if (name == "If-Match")
      add_parameter("if_mod_revision", value.substr(1, value.size() - 2), fields);
    if (name == "If-None-Match") (*fields)["if_absent"] = true;
    // A quoted string of visible ASCII is also a JSON string.
    if (name == "Idempotency-Key") (*fields)["request_id"] = Document::parse(value);
    if (name == "Idempotency-Revision") add_parameter("request_revision", value, fields);
  }
}

bool read_source(const ValueSource& source, uint64_t offset, uint64_t bytes, std::string* out) {
  out->resize(bytes);
  for (size_t done = 0; done < bytes;) {
    const size_t got = source.read(offset + done, out->data() + done, bytes - done);
    if (got == 0 || got > bytes - done) return false;
    done += got;
  }
  return true;
}

// In a message, the operator is an enum, and the operand has one field for each type.
void adapt_compare(Document& compare) {
  static constexpr std::pair<const char*, const char*> kOperators[] = {
      {"=", "equal"}, {"!=", "not_equal"}, {"<", "less"}, {">", "greater"}};
  for (const auto& [symbol, name] : kOperators) {
    if (compare.contains("op") && compare["op"] == symbol) compare["op"] = name;
  }
  if (compare["target"] == "value") return;
  const bool is_exists = compare["target"] == "exists";
  if (!compare.contains("value") && !is_exists) return;
  const Document operand = compare.contains("value") ? compare["value"] : Document(true);
  compare.erase("value");
  compare[is_exists ? "exists" : "number"] = operand;
}

// Rewrites the fields of a compare or an operation that have another form in its message.
void adapt_object(Document& object) {
  if (object.contains("text") && object["text"].is_string() && !object.contains("value")) {
    object["value"] = sdk::base64_encode(object["text"].get<std::string>());
    object.erase("text");
  }
  if (object.contains("target")) adapt_compare(object);
  // A message cannot tell 0 from an absent field.
  for (const char* name : {"limit", "lease"}) {
    if (object.contains(name) && object[name] == 0) {
      throw std::invalid_argument(std::string(name) + ": must be a positive integer");
    }
  }
}

void adapt_objects(Document& value) {
  if (!value.is_structured()) return;
  for (Document& element : value) adapt_objects(element);
  if (value.is_object()) adapt_object(value);
}

Document parse_body(const ValueSource& body) {
  std::string text, error;
  if (!read_source(body, 0, body.bytes, &text))
    throw std::invalid_argument("the document cannot be read");
  auto document = sdk::read_json<Document>(text, "the document", &error);
  if (!document) throw std::invalid_argument(error);
  adapt_objects(*document);
  return std::move(*document);
}

std::unique_ptr<Message> new_message(const google::protobuf::Descriptor* type) {
  auto* factory = google::protobuf::MessageFactory::generated_factory();
  return std::unique_ptr<Message>(factory->GetPrototype(type)->New());
}

}  // namespace

GrpcRequest::GrpcRequest(const HttpRequest& request, const std::string& cluster_id) {
  Document fields = {{"cluster_id", cluster_id}};
  std::string name = parse_target(request, &fields);
  add_headers(request.headers, &fields);
  if (name == "List" && request.sink) name = "Export";
  // The service has no call that counts a range of any size, so GrpcReply counts the keys.
  if (fields.erase("count_only") != 0) {
    name = "Export";
    fields["keys_only"] = true;
  }
  if (name == "Put") {
    value_ = request.body;
    fields["value_bytes"] = value_->bytes;
    if (value_->bytes > kUploadPieceBytes) name = "Upload";
  }
  method_ = v1::Item::descriptor()->file()->service(0)->FindMethodByName(name);
  message_ = new_message(method_->input_type());
  v1::merge_document(fields, message_.get());
  if (request.body != nullptr && value_ == nullptr) {
    v1::merge_document(parse_body(*request.body), message_.get());
  }
}

std::unique_ptr<Message> GrpcRequest::new_response() const {
  return new_message(method_->output_type());
}

bool GrpcRequest::next(std::string* out) {
  if (value_ != nullptr) {
    auto& put = static_cast<v1::PutRequest&>(*message_);
    if (offset_ != 0) put.Clear();
    const uint64_t bytes = std::min(kUploadPieceBytes, value_->bytes - offset_);
    if (!read_source(*value_, offset_, bytes, put.mutable_value())) return false;
    offset_ += bytes;
  }
  return message_->SerializeToString(out);
}

}  // namespace kvstore::client
