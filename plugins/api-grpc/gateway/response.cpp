#include "gateway/response.hpp"

#include <utility>

#include <Poco/Net/HTTPResponse.h>
#include <Poco/NumberFormatter.h>

#include "net/http.hpp"

namespace kvstore::grpc::gateway {
namespace {

constexpr size_t kBufferedResponseBytes = 64 << 10;

}  // namespace

std::string_view reason_phrase(int status) {
  using Poco::Net::HTTPResponse;
  return HTTPResponse::getReasonForStatus(static_cast<HTTPResponse::HTTPStatus>(status));
}

void ResponseWriter::append_head(const Reply& reply) {
  buffer_.append("HTTP/1.1 ").append(std::to_string(reply.status)).append(" ");
  buffer_.append(reason_phrase(reply.status)).append("\r\n");
  buffer_.append("Content-Type: ").append(reply.content_type).append("\r\n");
  buffer_.append("X-Content-Type-Options: nosniff\r\n").append(framing.fields);
  if (reply.status == 401) buffer_.append(net::kChallengeField);
  if (!is_streaming_) {
    buffer_.append("Content-Length: ").append(std::to_string(reply.body.size())).append("\r\n");
  } else if (framing.http_1_1) {
    buffer_.append("Transfer-Encoding: chunked\r\n");
  } else {
    framing.keep_alive = false;  // the only way to end a stream in HTTP/1.0
  }
  // Without this field, nginx buffers streams.
  if (is_streaming_) buffer_.append("X-Accel-Buffering: no\r\n");
  if (!framing.keep_alive) {
    buffer_.append("Connection: close\r\n");
  } else if (!framing.http_1_1) {
    buffer_.append("Connection: keep-alive\r\n");
  }
  buffer_.append("\r\n");
}

void ResponseWriter::on_written() {
  charge_.set(buffer_.size());
  session_.wake();
}

void ResponseWriter::write_continue() {
  buffer_.append("HTTP/1.1 100 Continue\r\n\r\n");
  on_written();
}

void ResponseWriter::write(const Reply& reply) {
  append_head(reply);
  if (!framing.head_only) buffer_.append(reply.body);
  on_written();
}

void ResponseWriter::write_line(std::string_view line) {
  if (!std::exchange(is_streaming_, true)) append_head(Reply());
  if (framing.http_1_1) {
    Poco::NumberFormatter::appendHex(buffer_, line.size());
    buffer_.append("\r\n").append(line).append("\r\n");
  } else {
    buffer_.append(line);
  }
  on_written();
}

void ResponseWriter::end_stream() {
  write_line("");  // an empty chunk is the last
  is_streaming_ = false;
}

bool ResponseWriter::is_full() const {
  return buffer_.size() >= kBufferedResponseBytes;
}

std::string ResponseWriter::take() {
  charge_.set(0);
  return std::exchange(buffer_, {});
}

}  // namespace kvstore::grpc::gateway
