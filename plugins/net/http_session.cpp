#include "net/http_session.hpp"

#include <utility>

namespace kvstore::net {
namespace {

// Pipelined requests are served, and pieces are accepted, until this many bytes are unsent.
constexpr size_t kUnsentBytesMax = 64 << 10, kScarceUnsentBytesMax = 8 << 10;

}  // namespace

HttpSession::HttpSession(SessionContext context)
    : context_(std::move(context)),
      limits_(context_.service->limits),
      // Empty lines do not earn a new connection the longer timeout of a reused one.
      due_ns_(context_.service->host.now_ns() + limits_.header_timeout_ms * kNsPerMs),
      send_timeout_ms_(limits_.send_timeout_ms),
      output_charge_(context_.service) {}

// ---- Requests

size_t HttpSession::receive(std::string_view input, uint64_t now_ns) {
  input_ = input;
  for (bool has_advanced = true; has_advanced;) {
    try {
      has_advanced = step(now_ns);
    } catch (const HttpError& error) {
      fail(error);
    }
  }
  const size_t rest = std::exchange(input_, std::nullopt)->size();
  return input.size() - (phase_ == Phase::kClosing ? 0 : rest);
}

bool HttpSession::step(uint64_t now_ns) {
  switch (phase_) {
    case Phase::kIdle:
      return await_request(now_ns);
    case Phase::kHead:
      return read_head(now_ns);
    case Phase::kRequest:
      return is_reading_body() && receive_body(now_ns);
    case Phase::kResponse:
      if (is_full()) return false;
      end_request();
      may_be_endless_ = false;
      enter(framing_.keep_alive ? Phase::kSkip : Phase::kClosing);
      return true;
    case Phase::kSkip:
      return skip_body(now_ns);
    case Phase::kStream:
    case Phase::kClosing:
      break;
  }
  return false;
}

bool HttpSession::await_request(uint64_t now_ns) {
  while (input_->starts_with("\r\n")) input_->remove_prefix(2);
  if (!input_->empty() && *input_ != "\r") {
    enter(Phase::kHead);
    due_ns_ = now_ns + limits_.header_timeout_ms * kNsPerMs;
    framing_ = Framing();
    decoder_.reset();
    return true;
  }
  if (due_ns_ == kNever) due_ns_ = now_ns + limits_.keep_alive_timeout_ms * kNsPerMs;
  if (now_ns >= due_ns_ || has_input_ended_) enter(Phase::kClosing);
  return false;
}

bool HttpSession::read_head(uint64_t now_ns) {
  const size_t end = find_head_end(*input_, &head_checked_);
  if ((end == 0 ? input_->size() : end) > limits_.max_header_bytes) {
    throw HttpError(431, "header_too_large",
                    "the header exceeds the limit of " + std::to_string(limits_.max_header_bytes) +
                        " bytes (max_header_bytes)");
  }
  if (end == 0) {
    if (now_ns >= due_ns_)
      throw HttpError(408, "request_timeout", "the header did not arrive in time");
    if (has_input_ended_) enter(Phase::kClosing);
    return false;
  }
  if (head_.use_count() != 1) head_ = std::make_shared<RequestHead>();
  head_->parse(input_->substr(0, end));
  input_->remove_prefix(end);
  head_checked_ = 0;
  decoder_.emplace(*head_);
  body_timeout_ = TransferTimeout(limits_.body_timeout_ms, limits_.min_bytes_per_second);
  owes_continue_ = head_->expects_continue();
  framing_ = {head_->http_1_1(), head_->getMethod() == RequestHead::HTTP_HEAD, head_->keep_alive(),
              limits_.keep_alive_timeout_ms / 1000};
  enter(Phase::kRequest);
  start_request();
  return true;
}

// ---- Request bodies

void HttpSession::read_body(std::string* out, size_t size_max) {
  body_ = out;
  body_size_max_ = size_max;
  // A small body usually arrives with its head.  Only chunks can be malformed and throw.
  if (input_ && !head_->chunked()) decode_body(out, size_max - out->size());
  if (is_body_complete() || out->size() == size_max) body_ = nullptr;
  if (is_reading_body()) on_change();
}

bool HttpSession::receive_body(uint64_t now_ns) {
  const size_t bytes = decode_body(body_, body_size_max_ - body_->size());
  if (is_body_complete() || body_->size() == body_size_max_) {
    body_ = nullptr;
    due_ns_ = kNever;
  } else if (bytes == 0) {
    return await_body(now_ns);
  }
  on_progress();
  return true;
}

bool HttpSession::skip_body(uint64_t now_ns) {
  std::string discarded;
  decode_body(&discarded, input_->size());
  if (!is_body_complete()) return await_body(now_ns);
  enter(Phase::kIdle);
  return true;
}

size_t HttpSession::decode_body(std::string* out, size_t bytes_max) {
  if (is_body_complete()) return 0;
  const size_t before = out->size();
  decoder_->decode(&*input_, bytes_max, out);
  const size_t bytes = out->size() - before;
  if (bytes != 0) body_timeout_.on_transferred(context_.service->host.now_ns(), bytes);
  return bytes;
}

// Throws if no more of the body will be accepted.
bool HttpSession::await_body(uint64_t now_ns) {
  if (has_input_ended_) {
    throw HttpError(400, "client_gone", "the connection broke before the body was complete");
  }
  if (std::exchange(owes_continue_, false)) {
    output_.append("HTTP/1.1 100 Continue\r\n\r\n");
    has_new_response_ = true;
  }
  due_ns_ = body_timeout_.wait(now_ns);
  if (now_ns >= due_ns_) throw HttpError(408, "request_timeout", "the body did not arrive in time");
  return false;
}

// Nothing that follows a request that could not be read can be trusted.
void HttpSession::fail(const HttpError& error) {
  framing_.keep_alive = false;
  if (phase_ == Phase::kSkip) return enter(Phase::kClosing);  // it has its response
  enter(Phase::kRequest);
  refuse(error);
}

// ---- Responses

void HttpSession::respond(const HttpResponse& response, const MoreFields& more_fields) {
  is_chunked_ = !response.more_bytes;
  // A client that is still waiting for "100 Continue" may or may not send the body.
  const bool is_rest_short =
      is_body_complete() || (decoder_ && !owes_continue_ && decoder_->rest_is_short());
  // In HTTP/1.0, a body of unknown length ends with the connection.
  if (response.close || !is_rest_short || (is_chunked_ && !framing_.http_1_1))
    framing_.keep_alive = false;
  append_response(response, framing_, &output_, more_fields);
  has_new_response_ = true;
  enter(response.more_bytes == 0u || framing_.head_only ? Phase::kResponse : Phase::kStream);
  on_change();
}

void HttpSession::send_piece(std::string_view piece) {
  if (piece.empty()) return;
  if (is_chunked_) {
    append_chunk(piece, framing_, &output_);
  } else {
    output_.append(piece);
  }
  // Thousands of streams may get their pieces in one turn of the loop.
  is_memory_short_ = is_memory_short_ || is_memory_short(*context_.service);
  on_change();
}

void HttpSession::end_response(bool is_complete) {
  if (!is_complete) framing_.keep_alive = false;
  if (is_complete && is_chunked_) append_chunk({}, framing_, &output_);
  enter(Phase::kResponse);
  on_change();
}

bool HttpSession::is_full() const {
  return output_.size() + in_flight_bytes_ >=
         (is_memory_short_ ? kScarceUnsentBytesMax : kUnsentBytesMax);
}

void HttpSession::send(std::string* output, TransferTimeout* timeout) {
  const bool was_full = is_full();
  output->swap(output_);
  output_charge_.set(0);
  in_flight_bytes_ = output->size();
  is_memory_short_ = is_memory_short(*context_.service);
  if (std::exchange(has_new_response_, false) || may_be_endless_) {
    *timeout = TransferTimeout(send_timeout_ms_, limits_.min_bytes_per_second);
  }
  // The connection calls again only after it has sent everything.
  if (was_full || is_full()) context_.wake();
  if (was_full && !is_full() && phase_ == Phase::kStream) on_progress();
}

// ---- The connection

void HttpSession::stop() {
  framing_.keep_alive = false;
  if (phase_ == Phase::kIdle || phase_ == Phase::kSkip) {
    enter(Phase::kClosing);
  } else if (phase_ == Phase::kHead || is_reading_body()) {
    fail(HttpError(503, "closed", "the server is shutting down"));
  }
}

Session::State HttpSession::state() const {
  if (!output_.empty()) return State::kBusy;
  if (phase_ == Phase::kClosing) return State::kDone;
  return phase_ == Phase::kIdle || phase_ == Phase::kHead ? State::kIdle : State::kBusy;
}

void HttpSession::enter(Phase phase) {
  phase_ = phase;
  due_ns_ = kNever;
  body_ = nullptr;
}

void HttpSession::on_change() {
  output_charge_.set(output_.size());
  if (!input_) context_.wake();
}

}  // namespace kvstore::net
