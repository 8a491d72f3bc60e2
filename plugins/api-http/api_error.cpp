#include "api_error.hpp"

#include "message.hpp"
#include "text/etag.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// In this API, a transaction above any of its limits is "invalid".
std::string_view code_of(const ApiError& error) {
  return error.code == "txn_too_large" ? std::string_view("invalid") : error.code;
}

std::string_view message_of(const ApiError& error) {
  if (error.code != "idempotency_mismatch") return error.what();
  return "the Idempotency-Key was already used for a different request: use a new key";
}

void append_leader(const ApiError& error, std::string* out) {
  out->append(",\"leader\":{");
  if (!error.leader_name.empty()) {
    out->append("\"node_id\":");
    append_json_string(to_utf8(error.leader_name), out);
  }
  if (!error.leader_api_address.empty()) {
    out->append(error.leader_name.empty() ? "" : ",").append("\"api_address\":");
    append_json_string(to_utf8(error.leader_api_address), out);
  }
  out->push_back('}');
}

}  // namespace

ApiError too_large(std::string_view what, uint64_t limit_bytes, std::string_view option) {
  std::string message(what);
  message.append(" exceeds the limit of ").append(std::to_string(limit_bytes)).append(" bytes (");
  return ApiError(413, "too_large", message.append(option).append(")"));
}

void add_replayed_headers(uint32_t replayed, Response* response) {
  if (replayed != 0) response->headers.add("Idempotency-Replayed", "true");
  // The second header distinguishes data that was too large to store from data that did not exist.
  if (replayed == KVS_REPLAYED_SHORTENED) response->headers.add("Idempotency-Shortened", "true");
}

void append_error(const ApiError& error, std::string* out) {
  out->append("{\"code\":");
  append_json_string(code_of(error), out);
  out->append(",\"message\":");
  append_json_string(to_utf8(message_of(error)), out);
  out->append(",\"retryable\":").append(error.retryable ? "true" : "false");
  out->append(",\"committed\":");
  out->append(error.deleted ? "\"partial\"" : error.committed_unknown ? "\"unknown\"" : "\"no\"");
  if (error.deleted) append_number(",\"deleted\":", *error.deleted, out);
  if (!error.leader_name.empty() || !error.leader_api_address.empty()) append_leader(error, out);
  if (!error.hosts.empty()) out->append(",\"hosts\":").append(error.hosts);
  out->push_back('}');
}

Response error_response(const ApiError& error) {
  Response response;
  response.status = error.http_status;
  response.revision = error.revision;
  response.term = error.term;
  if (error.current_revision > 0u) response.headers.add("ETag", etag_of(*error.current_revision));
  add_replayed_headers(error.replayed, &response);
  if (error.retry_after_s != 0) {
    response.headers.add("Retry-After", std::to_string(error.retry_after_s));
  }
  response.close = error.close;
  response.error_code = code_of(error);
  response.body = "{\"error\":";
  append_error(error, &response.body);
  response.body.append("}\n");
  return response;
}

}  // namespace kvstore::http
