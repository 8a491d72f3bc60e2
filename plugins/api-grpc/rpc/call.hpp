// One remote procedure call: the boundary between a transport and a handler.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include <google/protobuf/message.h>

#include "api/call.hpp"
#include "rpc/context.hpp"
#include "rpc/status.hpp"

namespace kvstore::grpc {

using api::Task;
using google::protobuf::Message;

class Call;
class RangeFormat;

enum class Input : uint8_t { kMessage, kLater, kEnd };

// The transport's side of a call: an HTTP/2 stream, or a request to the JSON gateway.
//
// The transport calls Call::wake() when input arrives or ends, and when can_send() becomes true.
// It calls Call::cancel() before it destroys a stream that has not been finished.
class Stream {
 public:
  // Decodes the next request.  Throws Status if it is malformed.
  virtual Input receive(Message* request) = 0;
  // Returns true if the requests take so long to decode that the client must be a user.
  virtual bool is_costly() const { return false; }
  // Encodes and queues a response, even if can_send() is false.
  virtual void send(const Message& response) = 0;
  // Returns a function for large responses that runs on any thread.  Its result for the only
  // response of a call may be passed to send_encoded() instead of calling send().
  using Encoder = std::string (*)(const Message&);
  virtual Encoder slow_encoder() const { return nullptr; }
  virtual void send_encoded(std::string) {}
  // Queues a piece of the only response of a call, which `rest_bytes` will follow.  It is never
  // refused, so wait for can_send() before the next one.  `head` precedes it.
  virtual void send_piece(std::string head, std::string piece, uint64_t rest_bytes) = 0;
  // Throws Status if the connection may not hold this many further bytes of responses.
  virtual void check_room(size_t) const {}
  virtual const RangeFormat& range_format() const = 0;
  // Returns false while the client has too much output left to read.
  virtual bool can_send() const = 0;
  // Called when the handler has returned.  The call does not use the stream afterwards.
  virtual void finish(const Status& status) = 0;

 protected:
  ~Stream() = default;
};

struct Metadata {
  uint64_t deadline_ns = net::kNever;  // from `grpc-timeout`
  bool requires_leader = false;        // `hasleader: true`
  bool is_etcd_go_client = false;      // it sent `client-api-version`
  std::string credential;              // `authorization` with its scheme, or etcd's bare `token`
  std::string remote_address;
  std::string principal;  // from the client's certificate
  bool is_encrypted = false;
};

// Error translation and admission for all methods of one API.
struct Protocol {
  Status (*translate)(const EngineError& error);
  Task<> (*admit)(Call& call);  // runs before each handler; may be null
  bool extends_sessions = false;
};

struct Method {
  std::string path;  // "/package.Service/Method"
  bool streams_requests = false, streams_responses = false;
  Protocol protocol;
  std::function<Task<>(Call&)> handler;
};

// See api::Call.  After cancel(), the call no longer uses its stream.
class Call : public api::Call {
 public:
  Call(Scheduler* scheduler, Stream* stream, Metadata metadata)
      : api::Call(scheduler), stream_(stream), metadata_(std::move(metadata)) {}

  // Runs the handler until it first waits.  `method` must outlive the call.
  void start(const Method& method);

  // ---- For handlers

  Context& context() const { return static_cast<Context&>(scheduler().context()); }  // [any-thread]
  const Metadata& metadata() const { return metadata_; }                             // [any-thread]
  // [any-thread] The keyspace that had the name of the instance's when the call began.
  KeyspaceState& keyspace() const { return *keyspace_; }
  const Method& method() const { return *method_; }
  NodeInfo& node() const { return context().nodes[scheduler().loop_index()]; }

  // Waits for wake() or until the given time, and may return earlier.  Throws if the call is
  // cancelled, its deadline has passed or the server is stopping.  One wait at a time.
  Task<> wait(uint64_t until_ns = net::kNever);
  // The same, but throws only if the client is slow, and its keyspace is replaced.
  Task<> pause(uint64_t until_ns);
  // [any-thread] Throws Status if the call is cancelled or its deadline has passed.
  void check_active() const override;

  // These do not wait.  They throw Status if the call is cancelled.
  Input try_receive(Message* request) { return stream().receive(request); }
  void send(const Message& response) { stream().send(response); }
  void send_piece(std::string head, std::string piece, uint64_t rest_bytes) {
    stream().send_piece(std::move(head), std::move(piece), rest_bytes);
  }
  void check_room(size_t bytes) const { stream().check_room(bytes); }
  bool can_send() const { return stream().can_send(); }
  const RangeFormat& range_format() const { return stream().range_format(); }

  // Waits for the next request.  Returns false if the client has sent its last.
  Task<bool> receive(Message* request);
  // Waits for the request of a method that takes exactly one.
  Task<> receive_one(Message* request);
  // Waits until can_send().
  Task<> writable();
  // Sends the only response.  May encode a large one on the work pool.
  Task<> send_one(const Message& response);

  // Ends the call for the client now.  The handler continues as after a cancellation.
  void fail_early(const Status& status);

  // Gives the error the code that its cause has in VERBS.md, if the engine could not.
  void add_code(EngineError* error);

  // [any-thread] Counts memory of a response against max_memory_bytes, until release_memory() or
  // the end of the handler.  Throws EngineError(BUSY) at the limit.
  void reserve_memory(uint64_t bytes);
  void release_memory();
  uint64_t reserved_bytes() const { return reserved_bytes_; }
  // [any-thread] Returns a size for send_piece().  It shrinks as the memory fills up.
  uint64_t piece_bytes() const;
  // [any-thread] Sets the memory of the piece that waits for send_piece().  It must end as 0.
  void charge_piece(uint64_t bytes) { charge(&piece_charge_, bytes); }

 private:
  // [any-thread] Returns the memory that the calls of this connection use.
  virtual uint64_t connection_bytes() const { return 0; }
  // [any-thread] Changes one part of the memory in use, whose previous size is in `*part`.
  virtual void charge(uint64_t* part, uint64_t bytes) {
    context().memory_bytes += bytes - std::exchange(*part, bytes);  // wraps around to subtract
  }
  Task<> serve() override;
  void note_transaction(const kvs_result& result) noexcept override;
  Stream& stream() const;
  bool is_past_deadline() const;
  void check_running() const;

  Stream* const stream_;  // invalid once cancelled
  Metadata metadata_;     // constant after start()
  const std::shared_ptr<KeyspaceState> keyspace_ = context().states.find(context().keyspaces.own());
  const Method* method_ = nullptr;
  std::atomic<uint64_t> reserved_bytes_{0};
  uint64_t piece_charge_ = 0;
  uint64_t retry_after_ms_ = 0;  // of a rate limit
};

}  // namespace kvstore::grpc
