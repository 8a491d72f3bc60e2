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
  bool reads_keys = false;       // ClientOptions::read_from applies
  bool reads_copy = false;       // of other data that a mirror copies, such as users
  bool accepts_standby = false;  // an old result does no harm
  bool is_urgent = false;        // backs off only if a server is overloaded
  bool is_cheap = false;         // a late attempt may continue beside the next one
  bool may_repeat = false;       // a write that does no harm if it takes effect twice
  RequestId request_id;          // if set, the write takes effect only once across retries
  // For a write with an id: returns true if a successful response is partial and should be retried.
  // If the retries fail, the partial response is returned.
  std::function<bool(const HttpResponse&)> is_incomplete;
  // If set, the partial response with the highest result is returned once each server was tried.
  std::function<size_t(const HttpResponse&)> fullness;
  int accepted_status = 0;  // a non-2xx status to treat as success (503 for health)

  bool has_request_id() const { return !request_id.id.empty(); }
  bool reads_data() const {
    return !is_write && !is_urgent && (is_cheap || reads_keys || reads_copy);
  }
  bool needs_primary() const {
    return reads_data() && !accepts_standby &&
           request.target.find("consistency=stale") == std::string::npos;
  }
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
  // Returns the cluster's revision, from a linearizable read.
  Result<uint64_t> read_revision();

  // The result of a search that finds no new primary.  Later values take precedence.
  enum class Sites { kOnlyOwn, kUnknown, kSwitching };
  struct Search {
    Sites sites = Sites::kOnlyOwn;
    std::vector<std::string> unknown;  // the addresses of silent servers, and of unrelated ones
    bool is_demoted = false;           // the client's cluster was the last primary
  };
  // Asks all servers for their cluster, which moves the client if one is its primary.
  Search find_primary(Deadline deadline);

  // Makes all calls wait out the refusals of a proxy, as urgent ones do.
  void set_persistent(bool is_persistent) { is_persistent_ = is_persistent; }
  bool is_persistent() const { return is_persistent_; }
  // Starts with the server and the knowledge of `other`, which has the same servers.
  void inherit(const Caller& other);
  size_t current_server() const { return current_; }
  // Hands over the connection to that server if it has just responded.  Otherwise returns null.
  std::shared_ptr<Connection> take_connection();
  // Details of the latest call.
  bool was_repeated() const { return was_repeated_; }  // another attempt may have taken effect
  Deadline last_sent() const { return last_sent_; }    // when the final attempt began

 private:
  struct Progress;
  enum class Step { kNextServer, kSameServer, kFinished };

  void plan(const Call& call, Progress& progress);
  Clock::duration time_to_connect(const Call& call, const Progress& progress) const;
  Result<Response> run_until(const Call& call, Deadline deadline);
  Result<Response> run_attempts(const Call& call, Progress& progress);
  Result<Response> run_rounds(const Call& call, Progress& progress);
  std::optional<Error> end_of_round(const Progress& progress) const;
  void choose_next_server(Progress& progress);
  Step attempt(const Call& call, Progress& progress);
  Step send(const Call& call, HttpRequest request, Progress& progress);
  Step await_pending(const Call& call, Deadline until, Progress& progress);
  Step conclude(const Call& call, Exchange exchange, Deadline sent, Progress& progress);
  Step handle_response(const Call& call, Exchange& exchange, Progress& progress);
  Step handle_foreign_success(const Call& call, const Exchange& exchange, Progress& progress);
  Step handle_exchange(const Call& call, Exchange& exchange, Progress& progress);
  Step handle_lost_response(const Call& call, const Exchange& exchange, Progress& progress);
  Step handle_error_response(const Call& call, const HttpResponse& response, Progress& progress);
  Step handle_too_old(Error error, Progress& progress) const;
  Step handle_standby(const Call& call, Progress& progress);
  bool may_read_standby(Search search, const Progress& progress);
  bool has_moved(Progress& progress) const;
  bool follows_switch(const Call& call, const HttpResponse& response, const Error& error,
                      Progress& progress);
  bool follows_with_batch(const Call& call, const Response& response, Progress& progress);
  bool wait_for_next_round(const Call& call, Progress& progress);
  bool is_revision_old() const;
  Clock::duration latency() const { return shared_.cluster->latency(); }
  bool retries_unknown(const Call& call) const {
    return call.has_request_id() || call.may_repeat || repeat_unknown_writes_;
  }
  bool is_cancelled() const { return limits_.cancel && limits_.cancel->is_cancelled(); }
  Error timeout_error(const Call& call, const Progress& progress) const;

  const SharedState shared_;
  const Transport transport_;
  ConnectionList connections_;
  std::chrono::milliseconds timeout_;
  bool repeat_unknown_writes_;
  bool waits_for_server_;
  bool is_http_;
  bool is_persistent_ = false, was_repeated_ = false;
  CallLimits limits_;
  uint64_t newest_revision_ = 1;  // highest seen in any response; an empty store counts as 1
  size_t current_ = 0;            // index of the server to try next
  uint64_t term_ = 0, searched_term_ = 0, attempt_count_ = 0, moves_ = 0;
  Deadline last_sent_ = Deadline::min();
};

}  // namespace kvstore::client
