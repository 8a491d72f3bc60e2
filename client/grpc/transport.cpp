#include "transport.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <stdexcept>

#include <poll.h>

#include "reply.hpp"

namespace kvstore::client {
namespace {

class GrpcConnection final : public Connection {
 public:
  using Connection::Connection;

 private:
  TlsStream::Protocol protocol() const override { return TlsStream::Protocol::kHttp2; }

  Exchange transmit(const HttpRequest& request, const std::string& authorization,
                    Deadline deadline) override {
    const CancelGuard guard(request.cancel, descriptor());
    const std::string cluster_id = shared_.cluster->id();
    std::optional<GrpcRequest> call;
    try {
      call.emplace(request, cluster_id);
    } catch (const std::invalid_argument& error) {
      return {ExchangeEnd::kResponded, invalid_request_response(error.what()), {}};
    }
    try {
      // Nothing is sent before the handshake, so a failure here has a known outcome.
      while (!session_->is_established()) transfer(deadline);
      if (request.cancel != nullptr && request.cancel->is_cancelled()) {
        throw ExchangeFailure{ExchangeEnd::kNotConnected, "cancelled"};
      }
      GrpcReply reply(request, *call, shared_.cluster.get(), !cluster_id.empty());
      session_->start(call->method(), authorization);
      run(request, deadline, &*call, &reply);
      return {ExchangeEnd::kResponded, reply.finish(session_->outcome()), {}};
    } catch (const ExchangeFailure& failure) {
      if (session_->is_established()) return close_after({failure.end, {}, failure.message});
      const char* hint = endpoint().tls ? "" : " If it has TLS, use https://";
      return close_after({ExchangeEnd::kNotConnected,
                          {},
                          failure.message + " (is this the gRPC port?" + hint + ")"});
    }
  }

  bool is_idle() override {
    // The first read takes frames such as GOAWAY.  The second detects a close that followed them.
    return session_ && read_some() && read_some() && session_->can_start();
  }

  void attach(const Poco::Net::StreamSocket&) override {
    session_.emplace(endpoint().authority(), endpoint().tls);
  }

  void detach() override {
    session_.reset();
    output_.clear();
    may_have_input_ = false;
  }

  void run(const HttpRequest& request, Deadline deadline, GrpcRequest* call, GrpcReply* reply) {
    const Clock::duration idle_timeout =
        request.progress_extends ? deadline - Clock::now() : request.idle_timeout;
    std::string encoded;
    while (!session_->outcome().has_ended) {
      if (session_->wants_message()) {
        if (!call->next(&encoded)) {
          throw ExchangeFailure{ExchangeEnd::kSourceFailed, "the value could not be read"};
        }
        session_->send(encoded, call->is_complete());
      }
      transfer(deadline);
      while (const auto message = session_->receive()) {
        reply->add(*message);
        if (idle_timeout.count() != 0) deadline = Clock::now() + idle_timeout;
      }
    }
    if (session_->has_input()) {
      throw ExchangeFailure{ExchangeEnd::kConnectionLost, "the response is truncated"};
    }
  }

  // Waits for the socket, and then reads or writes once.
  void transfer(Deadline deadline) {
    const auto left_ms =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()).count();
    if (left_ms <= 0) throw ExchangeFailure{ExchangeEnd::kTimedOut, "timed out"};
    if (output_.empty()) session_->take_output(&output_);
    pollfd ready{descriptor(), static_cast<short>(output_.empty() ? POLLIN : POLLIN | POLLOUT), 0};
    if (!may_have_input_ &&
        ::poll(&ready, 1, static_cast<int>(std::min<int64_t>(left_ms, INT_MAX))) <= 0)
      return;
    if (ready.revents == POLLOUT) {
      // After an error, the next read returns the server's response or fails too.
      const ssize_t sent = send(output_);
      if (sent > 0) output_.erase(0, static_cast<size_t>(sent));
    } else if (!read_some()) {
      throw ExchangeFailure{ExchangeEnd::kConnectionLost, "connection lost"};
    }
  }

  // Returns false if the connection is unusable.
  bool read_some() {
    char buffer[64 << 10];
    const ssize_t got = receive(buffer, sizeof buffer);
    may_have_input_ = got > 0 && has_pending();
    if (got < 0) return errno == EAGAIN || errno == EINTR;
    return got > 0 && session_->feed({buffer, static_cast<size_t>(got)});
  }

  std::optional<GrpcSession> session_;  // absent: not connected
  std::string output_;
  bool may_have_input_ = false;  // TLS has buffered it, so the socket is not readable
};

}  // namespace

const Transport kGrpcTransport{make_connection<GrpcConnection>};

}  // namespace kvstore::client
