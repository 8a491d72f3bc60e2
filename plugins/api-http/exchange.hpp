// One request in progress.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/concurrency_limit.hpp"
#include "api/engine.hpp"
#include "api/keyspace_cache.hpp"
#include "net/http_session.hpp"
#include "router.hpp"

namespace kvstore::http {

using api::ConcurrencyLimit;
using api::Permit;

class Service;

struct KeyspaceState : api::Keyspace {
  std::atomic<uint64_t> newest_term{0}, newest_revision{0};
};

// The decision about a request whose header has arrived.
struct Admission {
  const Route* route = nullptr;             // NULL: unknown path or method
  uint64_t client = 0;                      // the share that the permits count against; 0: none
  std::shared_ptr<KeyspaceState> keyspace;  // null: the header was malformed
  Permit permit, body;
  std::optional<Response> response;       // if set, send it instead of calling the handler
  Poco::Net::NameValueCollection fields;  // headers for any response
  uint64_t started_ns = 0;
  bool is_background = false;  // it has X-Kvstore-Background
  // Set if a limit is more than half used. Clients without a user cannot fill the other half by
  // sending their bodies slowly.
  bool awaits_user = false;
};

// Admits a request, reads its body and runs the handler of its route. The handler responds once,
// or throws ApiError or EngineError. If the client disconnects or the server stops first, the
// response is ignored, and the functions that wait throw.
class Exchange final : public api::Call {
 public:
  Exchange(Service* service, net::HttpSession* session);

  // ---- For handlers

  // Responds with the page that `build` makes on a worker, and the reader's revision and term.
  Task<> respond_with_page(kvs_call call, kvs_read_options options, bool has_cursor,
                           std::function<Response(const sdk::Reader&)> build);
  void respond(Response response);
  // [any-thread] Charges a response that is built on another thread, where many can pile up before
  // the event loop sends the first.  Release it before responding.  Throws ApiError(429).
  Permit reserve_response(uint64_t bytes) const;
  // Counts `part` in the metrics as a request of this route. The request itself then does not
  // count.
  void count_part(std::string_view route, const Response& part);
  // Runs `fn`, on the work pool if the body is so large that parsing it would delay others.
  Task<> parse(std::function<void()> fn);
  // Replaces Request::body with the next piece of a body that is not complete.
  Task<> read_more();

  // Begins a response with more_bytes. It ends when the handler does. Until the first piece, an
  // error can still replace it. Returns false if no pieces are wanted, as for HEAD.
  bool begin_response(Response response);
  // Waits until the client can take another piece.
  Task<> writable();
  void write(std::string_view piece);
  // Does both, for a piece of about 1 MiB that `produce` appends on the work pool.
  Task<> write_from(std::function<void(std::string*)> produce);

  // Makes the request last as long as its client wants. It no longer counts as a connection.
  void begin_watch();
  void check_active() const override;

  // ---- For the session

  bool is_watch() const { return is_watch_; }
  // Responds with `error` instead of the handler.
  void refuse(const ApiError& error);
  // Returns true if the handler has all that it needs to write.
  bool may_write() const;
  // Counts the request and frees its slots. The exchange no longer uses the session afterwards.
  void end();

 private:
  Task<> serve() override;
  void check_body_length() const;
  void fail(const ApiError& error);
  void send(Response response);
  void count();

  Service& service_;
  net::HttpSession& session_;  // invalid once cancelled
  const std::shared_ptr<const net::RequestHead> head_;
  const std::string remote_address_, principal_;
  std::string body_, next_piece_;
  Request request_;
  Admission admission_;
  std::optional<Response> unsent_;   // of begin_response()
  net::MemoryCharge source_charge_;  // of what the handler keeps to produce the pieces
  bool is_watch_ = false;
  bool has_counted_parts_ = false;
  int status_ = 400;  // for the metrics; 0: not to be counted
  std::string error_code_ = "client_gone";
};

}  // namespace kvstore::http
