// Internals shared by the source files that implement Client.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/client/client.hpp>

#include "caller.hpp"
#include "json.hpp"
#include "nearest.hpp"
#include "outage.hpp"
#include "percent.hpp"
#include "request_id.hpp"
#include "watcher.hpp"

namespace kvstore::client {

inline const std::string kApi = "/api/v1";

inline Error invalid_argument(std::string message) {
  return {ErrorKind::kInvalidArgument, "invalid_argument", std::move(message)};
}

// Reports a successful response whose body is not a valid `what`.  A write may have taken effect.
inline Error malformed(const Response& response, const std::string& what) {
  return {.kind = response.is_write ? ErrorKind::kUnknownOutcome : ErrorKind::kMalformedResponse,
          .code = "malformed_response",
          .message = response.info.server + ": the response is not a valid " + what +
                     " (is it a kvstore server?)",
          .request = response.request};
}

// Parses the body of a response, and adds the metadata.  `what` is as for malformed().
template <typename T>
Result<T> parse_response(const Result<Response>& response,
                         std::optional<T> (*parse)(const std::string&), const char* what) {
  if (!response) return response.error();
  std::optional<T> parsed = parse(response->http.body);
  if (!parsed) return malformed(*response, what);
  parsed->info = response->info;
  return std::move(*parsed);
}

inline Result<ResponseInfo> info_of(const Result<Response>& response) {
  if (!response) return response.error();
  return response->info;
}

inline Result<std::string> body_of(Result<Response> response) {
  if (!response) return response.error();
  return std::move(response->http.body);
}

inline std::string read_query(const ReadOptions& options) {
  // The server's default_consistency may be weaker.
  std::string query = "&" + consistency_parameter(options.consistency);
  if (options.max_staleness) {
    query += "&max_staleness=" + std::to_string(options.max_staleness->count()) + "ms";
  }
  if (options.min_revision != 0) query += "&min_revision=" + std::to_string(options.min_revision);
  if (options.revision != 0) query += "&revision=" + std::to_string(options.revision);
  return query;
}

// Any node that has reached a revision can serve it.
inline ReadOptions pinned_at(uint64_t revision) {
  ReadOptions read;
  read.consistency = Consistency::kStale;
  read.revision = read.min_revision = revision;
  return read;
}

// "&a=1&b=2" becomes "?a=1&b=2".
inline std::string with_query(const std::string& target, std::string query) {
  if (query.empty()) return target;
  query.front() = '?';
  return target + query;
}

// Builds a call that is safe to retry.  This includes some POST requests.
inline Call read_call(std::string target, std::string method = "GET") {
  Call call;
  call.request.method = std::move(method);
  call.request.target = std::move(target);
  return call;
}

inline Call key_read_call(const std::string& path, std::string query) {
  Call call = read_call(with_query(path, std::move(query)));
  call.reads_keys = call.is_cheap = true;
  return call;
}

inline Call write_call(std::string method, std::string target) {
  Call call = read_call(std::move(target), std::move(method));
  call.is_write = true;
  return call;
}

inline std::string text_of(const Json& document) {
  return document.dump(-1, ' ', false, Json::error_handler_t::replace);
}

class Client::Impl {
 public:
  Impl(std::vector<Endpoint> servers, SharedState shared, const ClientOptions& options)
      : options_(options),
        servers_(servers),
        shared_(std::move(shared)),
        caller_(std::move(servers), shared_, options) {}

  // Returns a client for a thread of the library, with the same session and limits.
  std::unique_ptr<Impl> for_background() const {
    ClientOptions options = options_;
    options.request_ids = true;
    auto other = std::make_unique<Impl>(servers_, shared_, options);
    other->set_limits(limits_);
    other->caller_.inherit(caller_);
    other->caller_.set_persistent(true);
    return other;
  }

  bool has_succeeded() const { return shared_.cluster->has_succeeded(); }

  void set_limits(CallLimits limits) {
    limits_ = limits;
    caller_.set_limits(std::move(limits));
  }
  const CallLimits& limits() const { return limits_; }
  // The deadline of a call that starts now.
  Deadline deadline() const {
    return std::min<Deadline>(Clock::now() + options_.timeout,
                              limits_.deadline.value_or(Deadline::max()));
  }

  // A watch has its own connections.  Its first is that of the last call, whose node has worked.
  Result<WatchEnd> watch(const WatchOptions& options, const ChangeSink& sink) {
    std::vector<Endpoint> servers = servers_;
    std::shared_ptr<Connection> proven;
    if (shared_.nearest) {
      std::ranges::transform(shared_.nearest->order(options_.timeout, limits_), servers.begin(),
                             [this](size_t index) { return servers_[index]; });
    } else if (caller_.current_server() < servers.size()) {
      proven = caller_.take_connection();
      std::rotate(servers.begin(),
                  servers.begin() + static_cast<ptrdiff_t>(caller_.current_server()),
                  servers.end());
    }
    return Watcher(servers, shared_, options_, limits_, options, sink).run(std::move(proven));
  }

  Credentials* credentials() { return shared_.credentials.get(); }
  // Requires credentials().
  Credentials::State acquire_token() {
    return credentials()->acquire(deadline(), limits_.cancel ? &limits_.cancel->state() : nullptr);
  }

  Caller& caller() { return caller_; }
  bool uses_request_ids() const { return options_.request_ids; }

  // Attaches a request id to the call.  Returns an error if the id is not valid in a header.
  std::optional<Error> identify(Call* call, const RequestId& request) const {
    if (request.id.empty() && !options_.request_ids) return std::nullopt;
    call->request_id = request.id.empty() ? RequestId(random_request_id()) : request;
    const std::string& id = call->request_id.id;
    if (!is_request_id(id)) {
      return invalid_argument("the request id must be 1 to 128 visible ASCII characters");
    }
    // Quote the id, so that every character is taken literally.
    call->request.headers.emplace_back("Idempotency-Key", quoted_string(id));
    return std::nullopt;
  }

  Result<Response> run(const Call& call) { return caller_.run(call); }

  Result<Response> run_json(Call call, const Json& document) {
    return run_text(std::move(call), text_of(document));
  }

  // `json` is borrowed for the call.
  Result<Response> run_text(Call call, std::string_view json) {
    const ValueSource body = ValueSource::of(json);
    call.request.body = &body;
    call.request.headers.emplace_back("Content-Type", "application/json");
    return caller_.run(call);
  }

 private:
  const ClientOptions options_;
  const std::vector<Endpoint> servers_;
  const SharedState shared_;
  CallLimits limits_;
  Caller caller_;
};

}  // namespace kvstore::client
