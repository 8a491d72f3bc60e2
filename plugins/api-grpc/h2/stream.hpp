// One gRPC call on an HTTP/2 stream.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nghttp2/nghttp2.h>

#include "h2/account.hpp"
#include "h2/headers.hpp"
#include "net/transfer_timeout.hpp"
#include "rpc/router.hpp"

namespace kvstore::grpc::h2 {

// The part of a session that its streams use.
struct SharedState : net::SessionContext {
  explicit SharedState(net::SessionContext base) : SessionContext(std::move(base)) {}

  Context* const context = static_cast<Context*>(service);
  Scheduler* const scheduler = context->scheduler(loop_index);
  const Router* const router = context->router;
  const std::shared_ptr<Account> account = std::make_shared<Account>(context);
  nghttp2_session* library = nullptr;
  uint64_t now_ns = 0;
  std::vector<int32_t> startable;  // streams that wait for start()
  bool has_transfers = false;      // a stream may need check_timeouts()
};

// Lifecycle: exists from the first HEADERS frame until nghttp2 closes the stream.
//
// The on_*() methods run inside callbacks of nghttp2 and never run the handler.  A stream is
// therefore never destroyed while its handler is on the stack.
class Http2Stream final : public Stream {
 public:
  Http2Stream(SharedState* shared, int32_t id);
  Http2Stream(const Http2Stream&) = delete;
  ~Http2Stream();

  void on_header(std::string_view name, std::string_view value);
  void on_headers_end();
  void on_data(std::string_view data);
  void on_input_end();
  // Moves the content of a DATA frame to `out`.
  void send_data(size_t bytes, std::string* out);

  // Starts the handler.
  void start();
  // Cancels the call and frees the buffers immediately, even if RST_STREAM cannot be sent yet.
  void reset(nghttp2_error_code code);
  // Returns true if the stream is still waiting for the client.
  bool check_timeouts();

  Input receive(Message* request) override;
  void send(const Message& response) override;
  Encoder slow_encoder() const override;
  void send_encoded(std::string response) override;
  void send_piece(std::string head, std::string piece, uint64_t rest_bytes) override;
  void check_room(size_t bytes) const override;
  const RangeFormat& range_format() const override;
  bool can_send() const override;
  void finish(const Status& status) override;

 private:
  class ChargedCall;
  enum class Phase : uint8_t {
    kHeaders,
    kRequest,  // waits for the only request of the call
    kStartable,
    kRunning,
    kFinished,  // output may remain
    kReset,
  };
  // A queue of bytes.  It has no allocation while it is empty.
  struct Buffer {
    std::string_view view() const { return std::string_view(bytes).substr(offset); }
    size_t size() const { return bytes.size() - offset; }
    void consume(size_t count);

    std::string bytes;
    size_t offset = 0;
  };

  const Options& options() const { return shared_.context->options; }
  Status busy(const char* reason) const;
  void update_charge();
  void reject(const Rejection& rejection);

  bool has_message() const;
  std::string decompress(std::string_view bytes) const;
  void notify_input();
  void open_window();
  void close_input();
  void fail_input(Status status);

  size_t unsent() const { return output_head_.size() + output_.size(); }
  void begin_output(size_t bytes);
  void end_output();
  void submit_headers();
  void submit_status(std::string_view http_status);
  ssize_t prepare_data(size_t bytes_max, uint32_t* flags);

  SharedState& shared_;
  const int32_t id_;
  Phase phase_ = Phase::kHeaders;
  RequestHeaders headers_;
  std::shared_ptr<ChargedCall> call_;
  uint64_t charged_bytes_ = 0;

  Buffer input_;
  size_t withheld_bytes_ = 0;  // received, but not yet returned to the client's window
  bool has_input_ended_ = false;
  uint64_t start_due_ns_ = net::kNever;  // when the handler starts, if the input has not ended
  std::optional<Status> input_error_;
  net::TransferTimeout receive_timeout_;

  std::string output_head_;  // precedes output_, which need not be moved for it
  Buffer output_;
  bool has_response_ = false;  // the response headers have been submitted
  bool awaits_piece_ = false;  // the last message is incomplete
  bool is_deferred_ = false;   // nghttp2 waits for more output
  Status status_;
  net::TransferTimeout send_timeout_;
};

}  // namespace kvstore::grpc::h2
