#include "h2/stream.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/base64.hpp>

#include "h2/gzip.hpp"
#include "h2/message.hpp"
#include "rpc/etcd_metrics.hpp"
#include "rpc/request_metrics.hpp"

namespace kvstore::grpc::h2 {
namespace {

// Estimates for a stream, including its state in nghttp2, and for a call with its coroutines.
constexpr uint64_t kStreamBaseBytes = 1 << 10;
constexpr uint64_t kCallBaseBytes = 3 << 10;
// An admitted call may always buffer this much, so that leases are renewed when memory is short.
constexpr uint64_t kSmallBufferBytes = 2 << 10;
// A handler should wait while its stream has this much unsent output.
constexpr size_t kStreamOutputBytes = 64 << 10;
// A client that does not end its stream after the only request is still served, after this time.
constexpr uint64_t kEndOfStreamWaitNs = 1'000'000'000;
constexpr const char* kNoMemoryText = "not enough memory for this connection (max_memory_bytes)";

// nghttp2 copies the name and the value when the field is submitted.
nghttp2_nv header_field(std::string_view name, std::string_view value) {
  const auto bytes = [](std::string_view text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE};
}

}  // namespace

// A call that counts against its connection until the handler returns, even after a reset.
class Http2Stream::ChargedCall final : public Call {
 public:
  ChargedCall(const SharedState& shared, Stream* transport, Metadata fields)
      : Call(shared.scheduler, transport, std::move(fields)), account_(shared.account) {
    ++account_->handlers;
    set_request_bytes(0);
  }
  ~ChargedCall() {
    account_->charge(&bytes_, 0);
    --account_->handlers;
  }

  void set_request_bytes(uint64_t bytes) {
    account_->charge(&bytes_, kCallBaseBytes + metadata().credential.size() + bytes);
  }

 private:
  uint64_t connection_bytes() const override { return account_->bytes; }
  void charge(uint64_t* part, uint64_t bytes) override { account_->charge(part, bytes); }

  const std::shared_ptr<Account> account_;
  uint64_t bytes_ = 0;
};

void Http2Stream::Buffer::consume(size_t count) {
  offset += count;
  if (offset < 3 * size()) return;  // copying the rest more often would slow large responses
  std::string(view()).swap(bytes);
  offset = 0;
}

// ---- Lifecycle

Http2Stream::Http2Stream(SharedState* shared, int32_t id)
    : shared_(*shared),
      id_(id),
      receive_timeout_(options().body_timeout_ms, options().min_bytes_per_second) {}

Http2Stream::~Http2Stream() {
  if (call_ != nullptr) call_->cancel();
  shared_.account->charge(&charged_bytes_, 0);
}

Status Http2Stream::busy(const char* reason) const {
  return headers_.method->protocol.translate(EngineError(KVS_E_BUSY, reason));
}

void Http2Stream::update_charge() {
  const uint64_t buffers = input_.bytes.capacity() + output_.bytes.capacity();
  const uint64_t texts = headers_.metadata.credential.size() + status_.message.size();
  shared_.account->charge(&charged_bytes_, kStreamBaseBytes + buffers + texts);
}

void Http2Stream::on_header(std::string_view name, std::string_view value) {
  if (phase_ == Phase::kHeaders) headers_.add(name, value, *shared_.router, shared_.now_ns);
}

void Http2Stream::on_headers_end() {
  if (phase_ != Phase::kHeaders) return;  // trailers
  if (const std::optional<Rejection> rejection = headers_.check()) return reject(*rejection);
  if (!shared_.account->has_room(kStreamBaseBytes)) return reject({"200", busy(kNoMemoryText)});
  update_charge();
  phase_ = Phase::kRequest;
  shared_.has_transfers = true;
  if (headers_.method->streams_requests) notify_input();
}

void Http2Stream::start() {
  if (phase_ != Phase::kStartable) return;
  // The factor lets a client replace all of its calls at once.
  if (shared_.account->handlers >= 2 * options().max_streams_per_connection) {
    return reject({"200", busy("too many cancelled calls (max_streams_per_connection)")});
  }
  if (!shared_.account->has_room(kCallBaseBytes)) return reject({"200", busy(kNoMemoryText)});
  phase_ = Phase::kRunning;
  headers_.metadata.remote_address = shared_.remote_address;
  headers_.metadata.principal = shared_.principal;
  headers_.metadata.is_encrypted = shared_.is_encrypted;
  call_ = std::make_shared<ChargedCall>(shared_, this, std::move(headers_.metadata));
  call_->start(*headers_.method);
}

void Http2Stream::reject(const Rejection& rejection) {
  shared_.context->metrics->count(headers_.method, rejection.status.code);
  phase_ = Phase::kFinished;
  status_ = rejection.status;
  submit_status(rejection.http_status);
  // The stream remains until the response is sent, so free what the client has made it store.
  std::exchange(headers_, {});
  close_input();
}

void Http2Stream::reset(nghttp2_error_code code) {
  if (call_ != nullptr) std::exchange(call_, nullptr)->cancel();
  phase_ = Phase::kReset;
  std::exchange(headers_, {});
  output_head_.clear();
  output_.consume(output_.size());
  close_input();
  nghttp2_submit_rst_stream(shared_.library, NGHTTP2_FLAG_NONE, id_, code);
}

bool Http2Stream::check_timeouts() {
  const uint64_t now_ns = shared_.now_ns;
  if (phase_ == Phase::kRequest &&
      now_ns >= std::min(start_due_ns_, headers_.metadata.deadline_ns)) {
    notify_input();
  }
  const bool is_receiving = phase_ == Phase::kRequest || (input_.size() != 0 && !has_message());
  if (is_receiving && !has_message() && receive_timeout_.wait(now_ns) <= now_ns) {
    fail_input(Status(Code::kUnavailable, "the message did not arrive in time (body_timeout_ms)"));
  }
  const bool is_sending = unsent() != 0;
  const bool is_stalled =
      is_sending && (send_timeout_.wait(now_ns) <= now_ns ||
                     send_timeout_.has_waited(now_ns, options().send_timeout_ms));
  if (is_stalled && is_memory_short(*shared_.context)) {
    reset(NGHTTP2_INTERNAL_ERROR);  // after this code, etcd's clients resume their watches
  }
  return is_receiving || is_sending;
}

// ---- Input

// Returns true if receive() can decode or reject the next message.
bool Http2Stream::has_message() const {
  if (input_.size() < kPrefixBytes) return false;
  const uint64_t length = message_length(input_.view());
  return length <= input_.size() - kPrefixBytes || length > options().message_bytes_max();
}

void Http2Stream::on_data(std::string_view data) {
  if (has_input_ended_) return;
  if (input_.size() + data.size() > kSmallBufferBytes && !shared_.account->has_room(data.size())) {
    return fail_input(busy(kNoMemoryText));
  }
  input_.bytes.append(data);
  update_charge();
  receive_timeout_.on_transferred(shared_.now_ns, data.size());
  withheld_bytes_ += data.size();
  if (!has_message()) return open_window();
  const uint64_t length = message_length(input_.view());
  if (headers_.method->streams_requests || length > options().message_bytes_max()) {
    return notify_input();
  }
  if (input_.size() > kPrefixBytes + length) {
    return fail_input(Status(Code::kInternal, "the call has more than one request message"));
  }
  // Only the end of the stream shows that this message is the only one.
  start_due_ns_ = std::min(start_due_ns_, shared_.now_ns + kEndOfStreamWaitNs);
}

void Http2Stream::on_input_end() {
  has_input_ended_ = true;
  notify_input();
}

void Http2Stream::notify_input() {
  if (call_ != nullptr) return call_->wake();
  if (phase_ != Phase::kRequest) return;
  phase_ = Phase::kStartable;
  shared_.startable.push_back(id_);
}

// Lets the client send more.  Called only when the handler has no message to read, so the input is
// at most one message and one window.
void Http2Stream::open_window() {
  nghttp2_session_consume_stream(shared_.library, id_, std::exchange(withheld_bytes_, 0));
  shared_.has_transfers = true;
}

// Discards the buffered input and all that follows.
void Http2Stream::close_input() {
  has_input_ended_ = true;
  input_.consume(input_.size());
  update_charge();
}

void Http2Stream::fail_input(Status status) {
  input_error_ = std::move(status);
  close_input();
  notify_input();
}

std::string Http2Stream::decompress(std::string_view bytes) const {
  if (!headers_.uses_gzip || input_.view().front() != 1) {
    throw Status(Code::kInternal, "grpc: compressed flag set with identity or empty encoding");
  }
  return gunzip(bytes, options().message_bytes_max());
}

Input Http2Stream::receive(Message* request) {
  if (input_error_) throw *input_error_;
  if (!has_message()) {
    if (!has_input_ended_) return Input::kLater;
    if (input_.size() != 0) throw Status(Code::kInternal, "the stream ended inside a message");
    return Input::kEnd;
  }
  const uint64_t length = message_length(input_.view());
  if (length > options().message_bytes_max()) {
    throw Status(Code::kResourceExhausted, "grpc: received message larger than max (" +
                                               std::to_string(length) + " vs. " +
                                               std::to_string(options().message_bytes_max()) + ")");
  }
  std::string_view bytes = input_.view().substr(kPrefixBytes, length);
  std::string plain;
  if (input_.view().front() != 0) {
    plain = decompress(bytes);
    bytes = plain;
  }
  if (const EtcdMetrics* metrics = shared_.context->etcd_metrics)
    metrics->on_received(bytes.size());
  const uint64_t decoded_bytes = estimate_decoded_bytes(bytes, *request->GetDescriptor());
  if (decoded_bytes > kSmallBufferBytes && !shared_.account->has_room(decoded_bytes)) {
    throw busy(kNoMemoryText);
  }
  parse_message(bytes, request);
  call_->set_request_bytes(decoded_bytes);
  if (!headers_.method->streams_requests) {
    close_input();
    return Input::kMessage;
  }
  input_.consume(kPrefixBytes + length);
  update_charge();
  receive_timeout_ =
      net::TransferTimeout(options().body_timeout_ms, options().min_bytes_per_second);
  if (!has_message()) {
    open_window();
    shared_.wake();
  }
  return Input::kMessage;
}

// ---- Output

bool Http2Stream::can_send() const {
  return awaits_piece_ ? unsent() == 0 : unsent() < kStreamOutputBytes;
}

void Http2Stream::send(const Message& response) {
  const size_t length = encoded_length(response);
  check_room(length);
  begin_output(length);
  append_message(response, length, &output_.bytes);
  end_output();
}

Stream::Encoder Http2Stream::slow_encoder() const {
  return [](const Message& response) {
    std::string encoded;
    append_message(response, encoded_length(response), &encoded);
    return encoded;
  };
}

void Http2Stream::send_encoded(std::string response) {
  check_room(response.size());
  send_piece({}, std::move(response), 0);
}

void Http2Stream::send_piece(std::string head, std::string piece, uint64_t rest_bytes) {
  begin_output(head.size() + piece.size());
  output_head_ = std::move(head);
  output_.bytes = std::move(piece);
  awaits_piece_ = rest_bytes != 0;
  end_output();
}

void Http2Stream::check_room(size_t bytes) const {
  if (unsent() + bytes > kSmallBufferBytes && !shared_.account->has_room(bytes)) {
    // Not "too many requests", because a write may already have taken effect.
    throw Status(Code::kUnavailable, kNoMemoryText);
  }
}

void Http2Stream::begin_output(size_t bytes) {
  if (const EtcdMetrics* metrics = shared_.context->etcd_metrics) metrics->on_sent(bytes);
  if (unsent() == 0) {
    send_timeout_ = net::TransferTimeout(options().send_timeout_ms, options().min_bytes_per_second);
  }
}

void Http2Stream::end_output() {
  update_charge();
  if (!can_send()) {
    // By default, nghttp2 sends all output of one stream before that of the next.
    const nghttp2_extpri interleaved{NGHTTP2_EXTPRI_DEFAULT_URGENCY, 1};
    nghttp2_session_change_extpri_stream_priority(shared_.library, id_, &interleaved, 1);
  }
  if (!std::exchange(has_response_, true)) submit_headers();
  if (std::exchange(is_deferred_, false)) nghttp2_session_resume_data(shared_.library, id_);
  shared_.has_transfers = true;
  shared_.wake();
}

void Http2Stream::finish(const Status& status) {
  const bool may_have_written = call_ != nullptr && call_->may_have_written();
  call_.reset();
  if (awaits_piece_) {
    // Clients would report the truncated message instead of the status.  They map these codes to
    // DEADLINE_EXCEEDED or CANCELLED, and to UNAVAILABLE.  A repeated read shows the cause.
    const auto code =
        status.code == Code::kDeadlineExceeded ? NGHTTP2_CANCEL : NGHTTP2_REFUSED_STREAM;
    reset(may_have_written ? NGHTTP2_INTERNAL_ERROR : code);  // clients retry after the others
    return shared_.wake();
  }
  phase_ = Phase::kFinished;
  status_ = status;
  if (!has_response_) submit_status("200");
  if (std::exchange(is_deferred_, false)) nghttp2_session_resume_data(shared_.library, id_);
  close_input();
  shared_.wake();
}

void Http2Stream::submit_headers() {
  const nghttp2_nv fields[] = {header_field(":status", "200"),
                               header_field("content-type", "application/grpc")};
  nghttp2_data_provider provider{};
  provider.source.ptr = this;
  provider.read_callback = [](nghttp2_session*, int32_t, uint8_t*, size_t bytes_max,
                              uint32_t* flags, nghttp2_data_source* source, void*) -> ssize_t {
    try {
      return static_cast<Http2Stream*>(source->ptr)->prepare_data(bytes_max, flags);
    } catch (const std::exception&) {
      return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
  };
  nghttp2_submit_response(shared_.library, id_, fields, std::size(fields), &provider);
}

// Submits the trailers.  If no message was sent, they share a frame with the response headers.
void Http2Stream::submit_status(std::string_view http_status) {
  const Status status = std::move(status_);
  const std::string code = std::to_string(static_cast<int>(status.code));
  const std::string message = encode_status_message(status.message);
  std::string details = sdk::base64_encode(status.details);
  while (details.ends_with('=')) details.pop_back();

  nghttp2_nv fields[6];
  size_t count = 0;
  if (!has_response_) {
    fields[count++] = header_field(":status", http_status);
    fields[count++] = header_field("content-type", "application/grpc");
    fields[count++] = header_field("grpc-accept-encoding", "identity,gzip");
  }
  fields[count++] = header_field("grpc-status", code);
  if (!message.empty()) fields[count++] = header_field("grpc-message", message);
  if (!details.empty()) fields[count++] = header_field("grpc-status-details-bin", details);
  if (has_response_) {
    nghttp2_submit_trailer(shared_.library, id_, fields, count);
  } else {
    nghttp2_submit_response(shared_.library, id_, fields, count, nullptr);
  }
}

// Returns the length of the next DATA frame.  nghttp2 then calls send_data() for its content.
ssize_t Http2Stream::prepare_data(size_t bytes_max, uint32_t* flags) {
  if (unsent() == 0 && phase_ != Phase::kFinished) {
    is_deferred_ = true;
    return NGHTTP2_ERR_DEFERRED;
  }
  *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
  if (unsent() <= bytes_max && phase_ == Phase::kFinished) {
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    submit_status("200");
  }
  return static_cast<ssize_t>(std::min(unsent(), bytes_max));
}

void Http2Stream::send_data(size_t bytes, std::string* out) {
  const bool was_full = !can_send();
  const size_t head_bytes = std::min(bytes, output_head_.size());
  out->append(output_head_, 0, head_bytes).append(output_.view().substr(0, bytes - head_bytes));
  output_head_.erase(0, head_bytes);
  output_.consume(bytes - head_bytes);
  update_charge();
  send_timeout_.on_transferred(shared_.now_ns, bytes);
  if (was_full && can_send() && call_ != nullptr) call_->wake();
}

}  // namespace kvstore::grpc::h2
