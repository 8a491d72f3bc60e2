#include "response.hpp"

#include <algorithm>
#include <sstream>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/json.hpp>

namespace kvstore::client {
namespace {

constexpr size_t kHostsMax = 14;  // the replicas of a keyspace, including those that leave

uint64_t number_or_zero(std::string_view text) {
  return sdk::parse_number<uint64_t>(text).value_or(0);
}

ErrorKind kind_of(int status, const std::string& code, bool retryable) {
  if (status == 401 || code == "too_many_logins") return ErrorKind::kUnauthenticated;
  if (code == "permission_denied") return ErrorKind::kPermissionDenied;
  if (status == 412 || code == "lease_exists" || code == "user_exists" || code == "role_exists" ||
      code == "keyspace_exists") {
    return ErrorKind::kConditionFailed;
  }
  constexpr std::string_view kNotFound[] = {
      "not_found",      "not_a_member", "lease_not_found",       "user_not_found",
      "role_not_found", "not_granted",  "service_key_not_found", "namespace_not_found"};
  if (std::ranges::count(kNotFound, code) != 0) return ErrorKind::kNotFound;
  if (retryable) return ErrorKind::kNoLeader;
  return ErrorKind::kRefused;
}

// Interprets a response without an error document, as sent by a proxy or an unrelated server.
ErrorResponse read_non_api_error(const HttpResponse& response, bool is_write) {
  ErrorResponse out;
  out.error.http_status = response.status;
  out.error.code = "http_" + std::to_string(response.status);
  out.error.message = "the server returned HTTP " + std::to_string(response.status) +
                      " without an error document (is it a kvstore server? "
                      "Its gRPC port needs --protocol grpc)";
  const int status = response.status;
  if (status == 413)
    out.error.message = "a proxy returned HTTP 413: the request is too large for it";
  const bool busy = status == 429 || status == 408;
  const bool gateway = status == 502 || status == 503 || status == 504;
  out.retryable = busy || (gateway && !is_write);
  const bool unknown = is_write && !busy && status >= 500;
  out.error.kind =
      unknown ? ErrorKind::kUnknownOutcome : kind_of(status, out.error.code, out.retryable);
  return out;
}

bool is_not_done(const Json& error) {
  return get_string(error, "committed") != "unknown";
}

std::vector<Endpoint> redirects_of(const Json& error) {
  std::vector<Endpoint> servers;
  const auto add = [&servers](const Json& node) {
    const std::string address = get_string(node, "api_address");
    const auto endpoint = parse_endpoint(address);
    if (!address.empty() && endpoint && servers.size() < kHostsMax) servers.push_back(*endpoint);
  };
  if (const Json* leader = find_object(error, "leader")) add(*leader);
  for (const Json& host : get_array(error, "hosts")) add(host);
  return servers;
}

}  // namespace

Error error_of(const Json& error, int status, bool is_write) {
  Error out;
  out.http_status = status;
  out.code = get_string(error, "code");
  out.message = get_string(error, "message");
  const bool unknown = is_write && !is_not_done(error);
  out.kind = unknown ? ErrorKind::kUnknownOutcome
                     : kind_of(status, out.code, get_bool(error, "retryable"));
  return out;
}

ErrorResponse read_error_response(const HttpResponse& response, bool is_write) {
  if (response.is_from_login) is_write = false;
  const Json document = sdk::parse_json<Json>(response.body);
  const Json* error = document.is_object() ? find_object(document, "error") : nullptr;
  ErrorResponse out = read_non_api_error(response, is_write);
  out.is_foreign = error == nullptr ||
                   (!error->contains("committed") && response.header("X-Kvstore-Node").empty());
  if (!out.is_foreign) {
    const bool not_done = is_not_done(*error);
    out.error = error_of(*error, response.status, is_write);
    out.retryable = get_bool(*error, "retryable") && (not_done || !is_write);
    out.is_absent =
        out.error.code == "keyspace_not_found" && response.header(kSiteField) == "absent";
    if (response.status == 421 && out.retryable) out.redirects = redirects_of(*error);
  }
  out.error.current_revision = read_etag(response);
  return out;
}

std::optional<std::vector<Endpoint>> hosts_elsewhere(const Exchange& exchange) {
  if (exchange.end != ExchangeEnd::kOtherCluster) return std::nullopt;
  std::istringstream words{std::string(exchange.response.header(kSiteField))};
  std::string word;
  if (!(words >> word) || word != "elsewhere") return std::nullopt;
  std::vector<Endpoint> hosts;
  while (hosts.size() < kHostsMax && words >> word) {
    if (auto host = parse_endpoint(word)) hosts.push_back(std::move(*host));
  }
  return hosts;
}

ResponseInfo read_info(const HttpResponse& response, const Endpoint& endpoint) {
  ResponseInfo info;
  info.server = endpoint.url();
  info.node = response.header("X-Kvstore-Node");
  info.cluster = response.header(kClusterField);
  info.revision = number_or_zero(response.header("X-Kvstore-Revision"));
  info.replayed = response.header("Idempotency-Replayed") == "true";
  info.shortened = response.header("Idempotency-Shortened") == "true";
  return info;
}

uint64_t read_etag(const HttpResponse& response) {
  std::string_view tag = response.header("ETag");
  if (tag.size() < 2 || tag.front() != '"' || tag.back() != '"') return 0;
  return number_or_zero(tag.substr(1, tag.size() - 2));
}

}  // namespace kvstore::client
