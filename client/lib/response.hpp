// Interprets server responses.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

#include "endpoint.hpp"
#include "http.hpp"
#include "json.hpp"

namespace kvstore::client {

// An error response and its retry hints.
struct ErrorResponse {
  Error error;
  bool retryable = false;   // safe to retry later or on another server
  bool is_foreign = false;  // from a proxy or another program
  bool is_absent = false;   // this site lacks the keyspace, but its primary may have it
  // The servers that accept this request instead: the leader, or the hosts of the keyspace.
  std::vector<Endpoint> redirects;
};

// Parses an unsuccessful response.  If `is_write` is true and the response does not state the
// outcome, the error is kUnknownOutcome.
ErrorResponse read_error_response(const HttpResponse& response, bool is_write);

// Returns the hosts that a node of another cluster names because it is not one itself.  Only they
// can tell whether that cluster has become the primary.  Returns nullopt for other responses.
std::optional<std::vector<Endpoint>> hosts_elsewhere(const Exchange& exchange);

// Returns true for a rejected token whose file may be about to change.
inline bool awaits_credential(const SharedState& shared, const Error& error) {
  return error.code == "invalid_token" && shared.credentials && shared.credentials->follows_file();
}

// Converts the "error" object of a response or batch operation.  `is_write` is as above.
Error error_of(const Json& error, int status, bool is_write);

// Reads the response metadata from the headers.
ResponseInfo read_info(const HttpResponse& response, const Endpoint& endpoint);

// Returns the mod_revision in the ETag, or 0 if there is none.
uint64_t read_etag(const HttpResponse& response);

}  // namespace kvstore::client
