#include "transport.hpp"

#include <algorithm>
#include <stdexcept>

#include "channel.hpp"
#include "reply.hpp"

namespace kvstore::client {
namespace {

// The kernel accepts connections for a suspended server, which must not use all the time.
constexpr std::chrono::seconds kHandshakeLimit{2};

class GrpcConnection final : public GrpcChannel {
 public:
  using GrpcChannel::GrpcChannel;

 private:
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
      const Deadline established_by = std::min(deadline, Clock::now() + kHandshakeLimit);
      while (!session_->is_established()) transfer(established_by);
      if (request.cancel != nullptr && request.cancel->is_cancelled()) {
        throw ExchangeFailure{ExchangeEnd::kNotConnected, "cancelled"};
      }
      GrpcReply reply(request, *call, shared_.cluster.get(), cluster_id);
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

  void transfer(Deadline deadline) {
    if (Clock::now() >= deadline) throw ExchangeFailure{ExchangeEnd::kTimedOut, "timed out"};
    if (try_transfer(deadline)) return;
    if (session_->outcome().is_too_large)
      throw ExchangeFailure{ExchangeEnd::kTooLarge, "the response is too large"};
    throw ExchangeFailure{ExchangeEnd::kConnectionLost, "connection lost"};
  }
};

}  // namespace

const Transport kGrpcTransport{make_connection<GrpcConnection>};

}  // namespace kvstore::client
