// HTTP/1.1 on one connection: framing, keep-alive, timeouts and flow control.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "net/body_decoder.hpp"
#include "net/memory_charge.hpp"
#include "net/request_head.hpp"
#include "net/response_text.hpp"

namespace kvstore::net {

// Reads requests, and passes them to a subclass one at a time.  For each request, the subclass:
// 1. Examines head() in start_request().
// 2. May call read_body(), any number of times.
// 3. Calls respond() once, now or later.  If more bytes follow, it calls send_piece() for them, and
//    then end_response().
//
// None of these functions calls back.  Concurrency: runs on the event loop.
class HttpSession : public Session {
 public:
  explicit HttpSession(SessionContext context);

  size_t receive(std::string_view input, uint64_t now_ns) override;
  void end_input() override { has_input_ended_ = true; }
  void send(std::string* output, TransferTimeout* timeout) override;
  void stop() override;
  void stop_now() override { enter(Phase::kClosing); }
  State state() const override;
  uint64_t due_ns() const override { return due_ns_; }
  bool outlives_input() const override { return !may_be_endless_; }
  bool expects_input() const override { return !is_body_complete(); }

  const SessionContext& context() const { return context_; }
  // The session does not change a head while someone else shares it.
  const std::shared_ptr<RequestHead>& head() const { return head_; }

  // Appends the body to `out` as it arrives, until `out` has `size_max` bytes or the body ends.
  // `out` must live until then, or until respond().  A later call replaces the earlier one.
  void read_body(std::string* out, size_t size_max);
  bool is_reading_body() const { return body_ != nullptr; }
  bool is_body_complete() const { return decoder_ && decoder_->at_end(); }

  void respond(const HttpResponse& response, const MoreFields& more_fields = {});
  bool has_responded() const { return phase_ != Phase::kRequest; }
  // Returns true between a respond() after which more bytes must follow and end_response().
  bool is_streaming() const { return phase_ == Phase::kStream; }
  // If the length is unknown, a piece is one chunk, because some clients parse chunk by chunk.
  void send_piece(std::string_view piece);
  // Closing the connection is the only way to signal that a body is not complete.
  void end_response(bool is_complete = true);
  // Returns true while the client has too much output left to read.
  bool is_full() const;

  // Marks the request as one that may last until its client leaves.  It then ends when the client
  // stops sending, and each piece of its response has a send timeout of its own.
  void allow_endless_response() { may_be_endless_ = true; }
  // Replaces the option send_timeout_ms until it is called again.
  void set_send_timeout(uint64_t ms) { send_timeout_ms_ = ms; }

 protected:
  // May throw HttpError.
  virtual void start_request() = 0;
  // Called when read_body() has appended bytes, and when is_full() has become false.  May throw
  // HttpError.
  virtual void on_progress() = 0;
  // Must abandon the request, if one has started, and respond() with the error.  The connection
  // then closes.  Status 503 means that the server is stopping.
  virtual void refuse(const HttpError& error) = 0;
  // Called when most of the response has been sent.
  virtual void end_request() = 0;

 private:
  enum class Phase : uint8_t {
    kIdle,
    kHead,
    kRequest,   // waits for respond()
    kStream,    // waits for end_response()
    kResponse,  // waits until most of the response has been sent
    kSkip,      // discards the short remainder of an unread body
    kClosing,
  };

  // These return false if they have to wait.
  bool step(uint64_t now_ns);
  bool await_request(uint64_t now_ns);
  bool read_head(uint64_t now_ns);
  bool receive_body(uint64_t now_ns);
  bool skip_body(uint64_t now_ns);

  size_t decode_body(std::string* out, size_t bytes_max);
  bool await_body(uint64_t now_ns);
  void fail(const HttpError& error);
  void enter(Phase phase);
  void on_change();

  const SessionContext context_;
  const ServerOptions& limits_;
  Phase phase_ = Phase::kIdle;
  uint64_t due_ns_;
  std::optional<std::string_view> input_;  // the unconsumed input, during receive()
  bool has_input_ended_ = false;

  std::shared_ptr<RequestHead> head_;
  size_t head_checked_ = 0;
  std::optional<BodyDecoder> decoder_;  // absent after a malformed head
  TransferTimeout body_timeout_;
  std::string* body_ = nullptr;
  size_t body_size_max_ = 0;
  bool owes_continue_ = false;  // the client is waiting for "100 Continue"

  Framing framing_;
  bool is_chunked_ = false;
  bool may_be_endless_ = false;
  bool has_new_response_ = false;
  uint64_t send_timeout_ms_;
  std::string output_;
  size_t in_flight_bytes_ = 0;    // that the connection has taken, and may not have sent
  bool is_memory_short_ = false;  // only send() clears it, and then wakes the producer
  MemoryCharge output_charge_;
};

}  // namespace kvstore::net
