// One request and its response, as seen by a handler. Independent of the HTTP server.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/abi/base.h>

#include "api_error.hpp"
#include "unique_function.hpp"

namespace kvstore::http {

using net::HeaderFields;
using net::Method;
using net::method_name;

// An HTTP request. Valid only while the handler function runs; copy anything that is needed later.
struct Request {
  Method method = Method::kOther;
  std::string_view path;   // as sent: not decoded, without the query
  std::string_view tail;   // the path from the route's first variable part on, as sent
  std::string_view query;  // as sent, without the '?'
  const HeaderFields* headers = nullptr;
  std::string_view remote_address;
  std::string_view principal;  // from the client's certificate
  bool is_encrypted = false;
  // The whole body, or its first part if body_complete is false. That happens only on routes that
  // stream their bodies. Use Exchange::read_body() to read the rest.
  std::string_view body;
  bool body_complete = true;
  std::optional<uint64_t> content_length;

  std::string_view header(std::string_view name) const {
    return headers->find(name).value_or(std::string_view());
  }
  // Returns true if Content-Type is application/json, ignoring parameters.
  bool is_json() const;
  // Returns true if the Accept header lists `media_type`.
  bool accepts(std::string_view media_type) const;
};

// Produces a response body that is too large to hold in memory. The server pulls one piece at a
// time, as fast as the client reads, on a thread that may block.
class BodySource {
 public:
  virtual ~BodySource() = default;
  // Appends the next piece, at most about 1 MiB, to the empty `out`. Returns KVS_OK if more may
  // follow, or KVS_E_END with the last piece, which may be empty. Any other status closes the
  // connection, which is the only remaining way to signal an incomplete response.
  virtual kvs_status next(std::string* out) = 0;
};

struct StreamPiece;

// An incremental or delayed response that does not occupy a thread while it waits.
//
// The server calls start() once and then take() repeatedly, never concurrently. It calls take()
// only after it has sent the previous piece. A stream therefore knows how much data is in flight,
// and a client that stops reading holds only that much.
class Stream {
 public:
  // `wake` must not be called after the destructor returns.
  virtual ~Stream() = default;
  // The stream calls `wake` when take() has new data. It may do so on any thread, at any time.
  virtual void start(std::function<void()> wake) = 0;
  // Returns the next piece. Called after start(), after a wake, after the previous piece has been
  // sent, and at StreamPiece::due_ns.
  virtual StreamPiece take(uint64_t now_ns) = 0;
};

struct Response {
  int status = 200;
  std::string_view content_type = "application/json";  // static
  std::string headers;                                 // extra headers, each "Name: value\r\n"
  std::string body;
  std::unique_ptr<BodySource> source;  // follows `body`
  // The total size of `source`. If it is unknown, the body is sent in chunks.
  std::optional<uint64_t> source_bytes;
  // If set, produces the body. The connection closes when the stream ends.
  std::unique_ptr<Stream> stream;
  // If true, the stream supplies the whole response, including the status, in StreamPiece::answer.
  // The other fields of this struct are ignored.
  bool deferred = false;
  uint64_t revision = 0;   // X-Kvstore-Revision; 0: not known
  uint64_t term = 0;       // X-Kvstore-Term; 0: not known
  bool close = false;      // close the connection after this response
  std::string error_code;  // for the metrics; empty: no error

  void set_header(std::string_view name, std::string_view value) {
    headers.append(name).append(": ").append(value).append("\r\n");
  }
};

struct StreamPiece {
  std::string text;                  // may be empty
  bool end = false;                  // this is the last piece
  std::optional<Response> response;  // ends a deferred stream; has no source or stream
  uint64_t due_ns = UINT64_MAX;      // when to call take() again without a wake
};

// A piece of a streamed request body. A piece with an error is the last one: the client
// disconnected, was too slow, or sent a malformed body. Pass the error to respond(), even though
// the client may be gone.
struct BodyPiece {
  std::string_view bytes;  // valid during the call
  bool end = false;
  const ApiError* error = nullptr;
};

// A request in progress. A handler receives an exchange, starts its work and returns without
// blocking. It must call respond() exactly once; further calls are ignored. If an exchange is
// dropped without a response, the client receives 500.
//
// Concurrency: every method may be called on any thread and returns immediately. Tasks and body
// callbacks run one at a time on a worker thread, called "the exchange's thread", and may block on
// disk I/O. That thread can change between tasks. State that only they access needs no lock.
//
// An exchange ends early if the server stops or the client disconnects. Pending tasks and body
// callbacks are then destroyed without being run, and respond() has no effect.
class Exchange {
 public:
  virtual ~Exchange() = default;

  virtual void respond(Response response) = 0;
  virtual void post(UniqueFunction<void()> task) = 0;
  // Calls `done` once with the next piece of the body. Only one call may be pending.
  virtual void read_body(UniqueFunction<void(const BodyPiece&)> done) = 0;

  void respond(const ApiError& error) { respond(error_response(error)); }

  // Records that the request may have written data.
  void note_write() { wrote_.store(true, std::memory_order_relaxed); }
  // Responds with `error`. After note_write(), reports the outcome as unknown instead.
  void fail(const ApiError& error) { respond(failure(error)); }

 protected:
  Response failure(const ApiError& error) const {
    const bool wrote = wrote_.load(std::memory_order_relaxed);
    return error_response(wrote ? error_after_write(error) : error);
  }

 private:
  std::atomic<bool> wrote_{false};
};
using ExchangePtr = std::shared_ptr<Exchange>;

}  // namespace kvstore::http
