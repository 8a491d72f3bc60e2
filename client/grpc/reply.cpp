#include "reply.hpp"

#include <algorithm>

#include <nlohmann/json.hpp>

namespace kvstore::client {
namespace {

using google::protobuf::Message;
using v1::Document;
using v1::to_document;
using Operations = google::protobuf::RepeatedPtrField<v1::Operation>;
using OperationResults = google::protobuf::RepeatedPtrField<v1::OperationResult>;

constexpr uint32_t kUnimplemented = 12;

void expect_valid(bool condition) {
  if (!condition) throw ExchangeFailure{ExchangeEnd::kConnectionLost, "malformed gRPC response"};
}

std::string line_of(const Document& document) {
  return document.dump(-1, ' ', false, Document::error_handler_t::replace) + '\n';
}

std::string entity_tag(uint64_t revision) {
  return '"' + std::to_string(revision) + '"';
}

v1::Error rejection(uint64_t http_status, const char* code, const std::string& message) {
  v1::Error error;
  error.set_http_status(http_status);
  error.set_code(code);
  error.set_message(message);
  error.set_committed("no");
  return error;
}

// A status without details comes from the HTTP/2 server or from a proxy.
v1::Error error_in(const GrpcSession::Outcome& outcome) {
  v1::StatusDetails details;
  if (details.ParseFromString(outcome.details) && details.detail().error().http_status() >= 400 &&
      details.detail().type_url().ends_with("/kvstore.v1.Error")) {
    return details.detail().error();
  }
  if (outcome.status == kUnimplemented) {
    return rejection(501, "unsupported", outcome.message + " (is it a kvstore server?)");
  }
  throw ExchangeFailure{ExchangeEnd::kConnectionLost,
                        "gRPC status " + std::to_string(*outcome.status) + ": " + outcome.message};
}

Document result_document(const v1::Operation& op, const v1::OperationResult& result) {
  constexpr const char* kNames[] = {"", "put", "delete", "get", "range"};
  Document out = {{"op", kNames[op.op()]}};
  if (result.has_error()) {
    out["status"] = result.error().http_status();
    out["error"] = to_document(result.error());
    out["current_revision"] = result.error().current_revision();
    return out;
  }
  const auto add_items = [&](const char* name) {
    if (result.omitted()) return;
    Document list = Document::array();
    for (const v1::Item& item : result.items()) list.push_back(to_document(item));
    out[name] = op.range().key().empty() ? list : list[0];  // null if there is no item
  };
  if (op.op() == v1::Operation::PUT) out["mod_revision"] = result.mod_revision();
  if (op.op() == v1::Operation::DELETE) out["deleted"] = result.count();
  if (op.op() == v1::Operation::GET) add_items("item");
  if (op.op() == v1::Operation::RANGE) {
    if (!op.count_only()) add_items("items");
    out["count"] = result.count();
    if (!op.count_only()) out["more"] = result.more();
    if (op.total()) out["total"] = result.total();
  }
  if (op.prev()) add_items("prev");
  if (result.omitted()) out["omitted"] = true;
  if (result.replayed()) out["replayed"] = true;
  return out;
}

Document results_document(const Operations& ops, const OperationResults& results) {
  expect_valid(ops.size() == results.size());
  Document out = Document::array();
  for (int i = 0; i < ops.size(); ++i) out.push_back(result_document(ops[i], results[i]));
  return out;
}

Document event_document(const v1::Event& event) {
  Document out = to_document(event.item());
  out["type"] = event.type() == v1::Event::PUT ? "put" : "delete";
  out["revision"] = event.item().mod_revision();
  out["more"] = event.more();
  if (event.has_prev()) out["prev"] = to_document(event.prev());
  if (event.has_time_ms()) out["time_ms"] = event.time_ms();
  if (event.has_user()) out["user"] = event.user();
  if (event.has_user_id()) out["user_id"] = event.user_id();
  if (event.expired()) out["expired"] = true;
  return out;
}

Document response_document(const Message& request, const Message& response) {
  if (const auto* txn = dynamic_cast<const v1::TxnResponse*>(&response)) {
    const auto& sent = static_cast<const v1::TxnRequest&>(request);
    const Operations& ops = txn->succeeded() ? sent.then_ops() : sent.else_ops();
    return {{"succeeded", txn->succeeded()},
            {"revision", txn->header().revision()},
            {"results", results_document(ops, txn->results())}};
  }
  if (const auto* batch = dynamic_cast<const v1::BatchResponse*>(&response)) {
    const Operations& ops = static_cast<const v1::BatchRequest&>(request).operations();
    return {{"results", results_document(ops, batch->results())},
            {"revision", batch->header().revision()}};
  }
  if (const auto* history = dynamic_cast<const v1::HistoryResponse*>(&response)) {
    Document events = Document::array();
    for (const v1::Event& event : history->events()) events.push_back(event_document(event));
    return {{"events", std::move(events)},
            {"cursor", history->cursor()},
            {"oldest_revision", history->oldest_revision()}};
  }
  return to_document(response);
}

int http_status_of(const Message& response) {
  if (const auto* batch = dynamic_cast<const v1::BatchResponse*>(&response)) {
    for (const v1::OperationResult& result : batch->results()) {
      if (result.has_error()) return 207;
    }
  }
  const auto* health = dynamic_cast<const v1::HealthResponse*>(&response);
  return health != nullptr && health->status() == "unavailable" ? 503 : 200;
}

const v1::ResponseHeader& header_of(const Message& response) {
  return static_cast<const v1::ResponseHeader&>(
      response.GetReflection()->GetMessage(response, response.GetDescriptor()->field(0)));
}

}  // namespace

HttpResponse invalid_request_response(const std::string& message) {
  return {400, {}, line_of({{"error", to_document(rejection(400, "invalid", message))}})};
}

void GrpcReply::start(const v1::ResponseHeader& header, int status) {
  const std::string& cluster = header.cluster_id();
  if (const auto end = check_site(*cluster_, http_, wanted_, {cluster, header.site()}, status))
    throw ExchangeFailure{end->end, end->message};
  response_.status = status;
  response_.headers = {{kClusterField, cluster},
                       {kSiteField, header.site()},
                       {"X-Kvstore-Node", header.node_id()},
                       {"X-Kvstore-Revision", std::to_string(header.revision())},
                       {"Idempotency-Replayed", header.replayed() ? "true" : "false"},
                       {"Idempotency-Shortened", header.shortened() ? "true" : "false"}};
}

void GrpcReply::add(std::string_view encoded_message) {
  Message* const message = message_.get();
  expect_valid(
      message->ParseFromArray(encoded_message.data(), static_cast<int>(encoded_message.size())));
  if (response_.status == 0) start(header_of(*message), http_status_of(*message));
  if (const auto* chunk = dynamic_cast<v1::Chunk*>(message)) return add_chunk(*chunk);
  if (const auto* events = dynamic_cast<v1::WatchResponse*>(message)) return add_events(*events);
  if (const auto* metrics = dynamic_cast<v1::MetricsResponse*>(message))
    return write(metrics->text());
  write_line(response_document(request_.message(), *message));
}

void GrpcReply::add_chunk(const v1::Chunk& chunk) {
  if (request_.method() == "SaveSnapshot") return write(chunk.data());
  for (const v1::Item& item : chunk.items()) add_item(item);
  if (chunk.data().empty()) return;
  expect_valid(chunk.data().size() <= missing_bytes_);
  missing_bytes_ -= chunk.data().size();
  if (is_raw()) return write(chunk.data());
  large_item_.mutable_value()->append(chunk.data());
  if (missing_bytes_ == 0) write_line(to_document(large_item_));
}

void GrpcReply::add_item(const v1::Item& item) {
  expect_valid(missing_bytes_ == 0);
  missing_bytes_ = item.value_bytes();
  ++item_count_;
  if (request_.method() == "Export" && !http_.sink) return;  // only the count is wanted
  if (is_raw()) {
    expect_valid(item_count_ == 1);
    response_.headers.emplace_back("ETag", entity_tag(item.mod_revision()));
    if (http_.on_size) http_.on_size(item.value().size() + missing_bytes_);
    return write(item.value());
  }
  if (missing_bytes_ == 0) return write_line(to_document(item));
  if (missing_bytes_ > kResponseBytesMax) {
    throw ExchangeFailure{ExchangeEnd::kTooLarge, "the response is too large"};
  }
  large_item_ = item;
  large_item_.clear_value_bytes();
}

void GrpcReply::add_events(const v1::WatchResponse& response) {
  if (response.events().empty()) {
    write_line({{"type", "progress"}, {"revision", response.header().revision()}});
  }
  for (const v1::Event& event : response.events()) write_line(event_document(event));
}

void GrpcReply::add_error(const v1::Error& error) {
  const Document document = {{"type", "error"}, {"error", to_document(error)}};
  if (response_.status == 0) {
    start(error.header(), static_cast<int>(std::min<uint64_t>(error.http_status(), 599)));
    response_.headers.emplace_back("ETag", entity_tag(error.current_revision()));
    response_.body = line_of(document);
  } else if (http_.sink && (request_.method() == "Export" || request_.method() == "Watch")) {
    write_line(document);
  } else {
    throw ExchangeFailure{ExchangeEnd::kConnectionLost, error.message()};
  }
}

HttpResponse GrpcReply::finish(const GrpcSession::Outcome& outcome) {
  if (outcome.was_refused)
    throw ExchangeFailure{ExchangeEnd::kNotConnected, "the server refused the call"};
  if (!outcome.status)
    throw ExchangeFailure{ExchangeEnd::kConnectionLost, "the call ended without a status"};
  if (*outcome.status != 0) {
    add_error(error_in(outcome));
    return std::move(response_);
  }
  expect_valid(response_.status != 0 && missing_bytes_ == 0);
  if (request_.method() == "Export") {
    const auto& last = static_cast<const v1::Chunk&>(*message_);
    write_line({{"end", true},
                {"revision", last.header().revision()},
                {"count", item_count_},
                {"more", last.more()}});
  }
  return std::move(response_);
}

void GrpcReply::write(std::string_view bytes) {
  if (bytes.empty()) return;
  if (http_.sink) {
    if (!http_.sink(written_bytes_, bytes))
      throw ExchangeFailure{ExchangeEnd::kSinkStopped, "stopped"};
  } else if (written_bytes_ + bytes.size() > kResponseBytesMax) {
    throw ExchangeFailure{ExchangeEnd::kTooLarge, "the response is too large"};
  } else {
    response_.body.append(bytes);
  }
  written_bytes_ += bytes.size();
}

void GrpcReply::write_line(const Document& document) {
  write(line_of(document));
}

}  // namespace kvstore::client
