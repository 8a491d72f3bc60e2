#include "http.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <istream>
#include <ostream>

#include <kvstore/sdk/text/ascii.hpp>

#include <Poco/Exception.h>
#include <Poco/Net/HTTPClientSession.h>
#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/NetException.h>
#include <Poco/Net/StreamSocket.h>

#include "codec.hpp"
#include "poco_support.hpp"
#include "response.hpp"

namespace kvstore::client {
namespace {

constexpr size_t kChunkBytes = size_t{256} << 10;
constexpr size_t kChunkLineBytesMax = 8192;

}  // namespace

std::string_view HttpResponse::header(std::string_view name) const {
  for (const auto& [key, value] : headers) {
    if (sdk::equal_ignoring_case(key, name)) return value;
  }
  return {};
}

// A Poco session with automatic reconnects disabled.  Only the caller knows whether a request may
// be sent twice.
class HttpConnection::Session : public Poco::Net::HTTPClientSession {
 public:
  Session(const Endpoint& endpoint, const Poco::Net::StreamSocket& stream)
      : HTTPClientSession(endpoint.host, endpoint.port) {
    setKeepAlive(true);
    attachSocket(stream);
  }

  void set_deadline(Deadline deadline, Clock::duration silence = {}) {
    if (silence.count() != 0) deadline = std::min(deadline, Clock::now() + silence);
    socket().setSendTimeout(time_left(deadline));
    socket().setReceiveTimeout(time_left(deadline));
  }

  using HTTPClientSession::flushRequest;
  // Ends a request whose body could not be sent in full, so that an early response can be read.
  void abandon_request() {
    try {
      flushRequest();
    } catch (const Poco::Exception&) {
      // The write failure that brought us here.
    }
    clearException();
  }
  // Waits for the next byte.  peek() cannot tell the byte 0xff from the end.
  bool has_ended() {
    if (buffered() == 0) refill();
    return buffered() == 0;
  }
  // Reads a piece of a chunked body.  Returns 0 at its end.  Poco's own stream would also take the
  // end of the connection for that.
  size_t read_chunk(char* buffer, size_t capacity, uint64_t* left) {
    if (*left == 0) {
      std::string line = read_line();
      if (line.empty()) line = read_line();  // the end of the previous chunk
      if (std::from_chars(line.data(), line.data() + line.size(), *left, 16).ec != std::errc())
        throw Poco::Net::MessageException("the response has a malformed chunk");
      while (*left == 0 && !line.empty()) line = read_line();  // the trailer
      if (*left == 0) return 0;
    }
    const int got = read(buffer, static_cast<std::streamsize>(std::min<uint64_t>(*left, capacity)));
    if (got <= 0) throw Poco::Net::ConnectionResetException();
    *left -= static_cast<uint64_t>(got);
    return static_cast<size_t>(got);
  }

 protected:
  int write(const char* buffer, std::streamsize length) override {
    return HTTPSession::write(buffer, length);
  }
  bool mustReconnect() const override { return false; }

 private:
  std::string read_line() {
    std::string line;
    for (char c = 0; c != '\n';) {
      if (has_ended() || line.size() > kChunkLineBytesMax)
        throw Poco::Net::ConnectionResetException();
      c = static_cast<char>(get());
      if (c != '\r' && c != '\n') line += c;
    }
    return line;
  }
};

namespace {

enum class Upload { kDone, kWriteFailed, kSourceFailed, kTimedOut };

Upload send_body(std::ostream& out, const ValueSource& body, const std::function<void()>& rearm,
                 Deadline deadline) {
  std::string chunk(std::min<uint64_t>(body.bytes, kChunkBytes), '\0');
  for (uint64_t offset = 0; offset < body.bytes;) {
    if (Clock::now() >= deadline) return Upload::kTimedOut;
    const size_t want = static_cast<size_t>(std::min<uint64_t>(chunk.size(), body.bytes - offset));
    const size_t got = body.read(offset, chunk.data(), want);
    if (got == 0 || got > want) return Upload::kSourceFailed;
    rearm();
    out.write(chunk.data(), static_cast<std::streamsize>(got));
    if (!out.good()) return Upload::kWriteFailed;
    offset += got;
  }
  out.flush();
  return out.good() ? Upload::kDone : Upload::kWriteFailed;
}

enum class Download { kDone, kLost, kTimedOut, kTooLarge, kStopped };

// `read` fills a buffer, and returns 0 at the end.
template <typename Read>
Download receive_body(Read read, const ValueSink& sink, Deadline& deadline,
                      Clock::duration extension, uint64_t& total) {
  // Most responses are small, and clearing the buffer would cost more than reading them.
  const auto chunk = std::make_unique_for_overwrite<char[]>(kChunkBytes);
  for (total = 0; Clock::now() < deadline;) {
    const size_t got = read(chunk.get(), kChunkBytes);
    if (got == 0) return Download::kDone;
    if (!sink(total, std::string_view(chunk.get(), got))) return Download::kStopped;
    total += got;
    if (extension.count() > 0) deadline = std::max(deadline, Clock::now() + extension);
  }
  return Download::kTimedOut;
}

// Receives an unbounded response body, delivering data as soon as it arrives.
Download receive_stream(std::istream& in, const ValueSink& sink) {
  std::string chunk(kChunkBytes, '\0');
  for (uint64_t total = 0;;) {
    const bool some = in.peek() != std::istream::traits_type::eof();
    if (in.bad()) return Download::kLost;
    if (!some) return Download::kDone;
    const std::streamsize got =
        in.readsome(chunk.data(), static_cast<std::streamsize>(chunk.size()));
    if (!sink(total, std::string_view(chunk).substr(0, static_cast<size_t>(got)))) {
      return Download::kStopped;
    }
    total += static_cast<uint64_t>(got);
  }
}

bool has_body(const HttpRequest& request, const Poco::Net::HTTPResponse& head) {
  return request.method != "HEAD" && head.getStatus() != 204 && head.getStatus() != 304 &&
         head.get("Content-Length", "") != "0";
}

bool is_marked(const Poco::Net::HTTPResponse& head) {
  return head.has("X-Kvstore-Node") || head.has(kClusterField) || head.has("X-Kvstore-Revision");
}

// Another program may answer everything with 200, but a proxy may also remove kvstore's headers.
bool is_plausible(const HttpRequest& request, const HttpResponse& head) {
  const std::string_view type = head.header("Content-Type");
  if (!request.sink)
    return type.starts_with(request.target.starts_with("/api/v1/metrics") ||
                                    request.target == "/metrics"
                                ? "text/plain"
                                : "application/json");
  if (!request.target.starts_with("/api/v1/kv/"))
    return type == "application/x-ndjson" || request.target.starts_with("/api/v1/admin/snapshot");
  return type == "application/octet-stream" && read_etag(head) != 0;
}

bool is_data_document(const std::string& body) {
  const auto document = parse_object(body);
  const auto has = [&](const char* name) {
    return document && document->value(name, Json()).is_number();
  };
  return has("revision") || has("mod_revision") || has("ttl_ms") || has("deleted");
}

Exchange foreign_success() {
  return {
      ExchangeEnd::kForeign, {}, "the response is not one of this API (is it a kvstore server?)"};
}

}  // namespace

Transport transport_of(const ClientOptions& options) {
  return options.transport != nullptr ? *options.transport
                                      : Transport{make_connection<HttpConnection>};
}

HttpConnection::HttpConnection(Endpoint endpoint, SharedState shared)
    : Connection(std::move(endpoint), std::move(shared)) {}

HttpConnection::~HttpConnection() {
  close();
}

// An idle connection with input was closed by the server.  Session tickets do not count as input.
bool HttpConnection::is_idle() {
  char byte = 0;
  return session_ && session_->connected() && receive(&byte, 1) < 0 && errno == EAGAIN;
}

void HttpConnection::attach(const Poco::Net::StreamSocket& socket) {
  session_ = std::make_unique<Session>(endpoint(), socket);
}

void HttpConnection::detach() {
  session_.reset();
}

Exchange HttpConnection::transmit(const HttpRequest& request, const std::string& authorization,
                                  Deadline deadline) {
  if (request.cancel != nullptr && request.cancel->is_cancelled()) {
    close();
    return {ExchangeEnd::kNotConnected, {}, "cancelled"};
  }
  return guarded(request, [&] {
    Exchange sent = write_request(request, authorization, deadline);
    if (sent.end != ExchangeEnd::kPending || request.defers_response) return sent;
    return read_head(request, deadline);
  });
}

Exchange HttpConnection::receive_response(const HttpRequest& request, Deadline deadline) {
  return guarded(request, [&] { return read_head(request, deadline); });
}

Exchange HttpConnection::guarded(const HttpRequest& request,
                                 const std::function<Exchange()>& step) {
  Exchange result;
  const CancelGuard guard(request.cancel, descriptor());
  try {
    result = step();
  } catch (const Poco::TimeoutException&) {
    result = {ExchangeEnd::kTimedOut, {}, "timed out"};
  } catch (const Poco::Exception& e) {
    result = {ExchangeEnd::kConnectionLost, {}, describe(e)};
  }
  if (result.end == ExchangeEnd::kPending) return result;
  if (result.end != ExchangeEnd::kResponded) return close_after(std::move(result));
  if (sdk::equal_ignoring_case(result.response.header("Connection"), "close")) close();
  return result;
}

Exchange HttpConnection::write_request(const HttpRequest& request, const std::string& authorization,
                                       Deadline deadline) {
  sent_at_ = Clock::now();
  std::string target = request.target;
  if (!shared_.keyspace.empty())
    target.insert(std::string_view("/api/v1").size(), "/keyspaces/" + shared_.keyspace);
  Poco::Net::HTTPRequest head(request.method, target, Poco::Net::HTTPMessage::HTTP_1_1);
  for (const auto& [name, value] : request.headers) head.set(name, value);
  if (!authorization.empty()) head.set("Authorization", authorization);
  sent_cluster_ = shared_.cluster->id();
  if (!sent_cluster_.empty()) head.set(kClusterField, sent_cluster_);
  head.setContentLength64(request.body ? static_cast<int64_t>(request.body->bytes) : 0);

  const auto rearm = [&] { session_->set_deadline(deadline, request.silence); };
  rearm();
  std::ostream& out = session_->sendRequest(head);
  has_sent_all_ = true;
  if (request.body) {
    const Upload upload = send_body(out, *request.body, rearm, deadline);
    if (upload == Upload::kTimedOut) return {ExchangeEnd::kTimedOut, {}, "timed out"};
    if (upload == Upload::kSourceFailed) {
      return {ExchangeEnd::kSourceFailed, {}, "the value could not be read"};
    }
    // A server may reject a request before reading the whole body.  Prefer its response to the
    // write error.
    has_sent_all_ = upload == Upload::kDone;
    if (!has_sent_all_) session_->abandon_request();
  }
  session_->flushRequest();
  return {ExchangeEnd::kPending, {}, {}};
}

Exchange HttpConnection::read_head(const HttpRequest& request, Deadline deadline) {
  const Clock::duration extension =
      request.progress_extends ? deadline - sent_at_ : Clock::duration::zero();
  Poco::Net::HTTPResponse response_head;
  session_->set_deadline(deadline, request.silence);
  std::istream& in = session_->receiveResponse(response_head);
  // Poco takes the end of the connection for the end of the header.
  if (request.idle_timeout.count() != 0)
    session_->set_deadline(Clock::now() + request.idle_timeout);
  if (has_body(request, response_head) && session_->has_ended())
    return {ExchangeEnd::kConnectionLost, {}, "connection lost while reading the response"};
  const std::string cluster = response_head.get(kClusterField, "");
  const std::string site = response_head.get(kSiteField, "");
  if (auto end = check_site(*shared_.cluster, request, sent_cluster_, {cluster, site},
                            response_head.getStatus())) {
    // A search for the primary needs them.
    if (shared_.cluster->follows())
      end->response.headers = {{kClusterField, cluster}, {kSiteField, site}};
    return std::move(*end);
  }
  Exchange result = read_response(request, response_head, in, deadline, extension);
  if (!has_sent_all_ && result.end == ExchangeEnd::kResponded) {
    result.response.headers.emplace_back("Connection", "close");
  }
  return result;
}

Exchange HttpConnection::read_response(const HttpRequest& request,
                                       const Poco::Net::HTTPResponse& response_head,
                                       std::istream& in, Deadline deadline,
                                       Clock::duration extension) {
  Exchange result;
  result.response.status = static_cast<int>(response_head.getStatus());
  result.response.headers.assign(response_head.begin(), response_head.end());
  const bool is_doubtful = result.response.status / 100 == 2 && !is_marked(response_head);
  if (is_doubtful && !is_plausible(request, result.response)) return foreign_success();

  bool too_large = false;
  const ValueSink collect = [&](uint64_t, std::string_view bytes) {
    too_large = result.response.body.size() + bytes.size() > kResponseBytesMax;
    if (!too_large) result.response.body.append(bytes);
    return !too_large;
  };
  const bool to_sink = request.sink && result.response.status == 200;
  if (to_sink && request.on_size && response_head.hasContentLength()) {
    request.on_size(static_cast<uint64_t>(response_head.getContentLength64()));
  }
  if (to_sink && request.idle_timeout.count() != 0) {
    // read_head() has set the idle timeout, which applies to each read from the socket.
    const Download ended = receive_stream(in, request.sink);
    if (const auto* error = session_->networkException()) error->rethrow();
    result.response.headers.emplace_back("Connection", "close");
    result.end = ended == Download::kStopped ? ExchangeEnd::kSinkStopped
                 : ended == Download::kLost  ? ExchangeEnd::kConnectionLost
                                             : ExchangeEnd::kResponded;
    result.message = "the response ended";
    return result;
  }
  const bool is_chunked =
      response_head.getChunkedTransferEncoding() && has_body(request, response_head);
  uint64_t total = 0, chunk_left = 0;
  const auto read = [&](char* buffer, size_t capacity) -> size_t {
    if (!in.good()) return 0;
    session_->set_deadline(deadline, request.silence);
    if (is_chunked) return session_->read_chunk(buffer, capacity, &chunk_left);
    return static_cast<size_t>(in.read(buffer, static_cast<std::streamsize>(capacity)).gcount());
  };
  const Download download =
      receive_body(read, to_sink ? request.sink : collect, deadline, extension, total);
  if (too_large) return {ExchangeEnd::kTooLarge, {}, "the response is too large"};
  if (download == Download::kStopped) return {ExchangeEnd::kSinkStopped, {}, "stopped"};
  if (download == Download::kTimedOut) return {ExchangeEnd::kTimedOut, {}, "timed out"};
  if (const auto* error = session_->networkException()) error->rethrow();
  const bool short_body = response_head.hasContentLength() && request.method != "HEAD" &&
                          total != static_cast<uint64_t>(response_head.getContentLength64());
  if (in.bad() || short_body) {
    return {ExchangeEnd::kConnectionLost, {}, "connection lost while reading the response"};
  }
  const bool is_data_call =
      request.defers_response || request.target.starts_with("/api/v1/leases/");
  if (is_doubtful && is_data_call && !to_sink && !is_data_document(result.response.body))
    return foreign_success();
  result.end = ExchangeEnd::kResponded;
  return result;
}

}  // namespace kvstore::client
