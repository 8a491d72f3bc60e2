// Sends one request to the cluster, with failover, leader redirects and safe retries.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include <kvstore/client/limits.hpp>
#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

#include "http.hpp"
#include "response.hpp"

namespace kvstore::client {

struct Call {
  HttpRequest request;
  bool is_write = false;
  bool reads_keys = false;  // ClientOptions::read_from applies
  bool is_urgent = false;   // backs off only if a server is overloaded
  RequestId request_id;     // if set, the write takes effect only once across retries
  // For a write with an id: returns true if a successful response is partial and should be retried.
  // If the retries fail, the partial response is returned.
  std::function<bool(const HttpResponse&)> is_incomplete;
  bool settles_after_round = false;  // for a partial response, once each server was tried
  int accepted_status = 0;           // a non-2xx status to treat as success (503 for health)

  bool has_request_id() const { return !request_id.id.empty(); }
};

struct Response {
  HttpResponse http;
  ResponseInfo info;
  // If true, an earlier attempt may have executed operations that this response reports as failed.
  bool is_retry = false;
  bool is_write = false;
  RequestId request{};  // identifies the write in a later retry
};

class Caller {
 public:
  Caller(std::vector<Endpoint> servers, SharedState shared, const ClientOptions& options);

  void set_limits(CallLimits limits) { limits_ = std::move(limits); }

  // Blocks until there is a response, a permanent error or a timeout.
  Result<Response> run(const Call& call);

 private:
  struct Progress;
  enum class Step { kNextServer, kSameServer, kFinished };

  Result<Response> run_attempts(const Call& call, Progress& progress);
  Result<Response> run_rounds(const Call& call, Progress& progress);
  void choose_next_server(Progress& progress);
  Step attempt(const Call& call, Progress& progress);
  Step handle_exchange(const Call& call, Exchange& exchange, Progress& progress);
  Step handle_lost_response(const Call& call, const Exchange& exchange, Progress& progress);
  Step handle_error_response(const Call& call, const HttpResponse& response, Progress& progress);
  Step handle_too_old(Error error, Progress& progress) const;
  bool wait_for_next_round(Progress& progress) const;
  bool retries_unknown(const Call& call) const {
    return call.has_request_id() || repeat_unknown_writes_;
  }
  bool is_cancelled() const { return limits_.cancel && limits_.cancel->is_cancelled(); }
  Error timeout_error(const Call& call, const Progress& progress) const;

  const SharedState shared_;
  ConnectionList connections_;
  std::chrono::milliseconds timeout_;
  bool repeat_unknown_writes_;
  bool waits_for_server_;
  CallLimits limits_;
  uint64_t newest_revision_ = 1;  // highest seen in any response; an empty store counts as 1
  size_t current_ = 0;            // index of the server to try next
};

}  // namespace kvstore::client
