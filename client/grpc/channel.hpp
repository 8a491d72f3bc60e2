// A connection that moves the bytes of a GrpcSession.  Subclasses make the calls.
#pragma once

#include "http.hpp"
#include "session.hpp"

namespace kvstore::client {

class GrpcChannel : public Connection {
 public:
  GrpcChannel(Endpoint endpoint, SharedState shared, GrpcLimits limits = {})
      : Connection(std::move(endpoint), std::move(shared)), limits_(limits) {}

 protected:
  // Waits for the socket until `deadline`, and then reads or writes once.  Returns false if the
  // connection is unusable.
  bool try_transfer(Deadline deadline);
  // Writes without waiting.  Returns true if the socket took everything.
  bool write_some();

  std::optional<GrpcSession> session_;  // absent: not connected

 private:
  TlsStream::Protocol protocol() const override { return TlsStream::Protocol::kHttp2; }
  bool is_idle() override;
  void attach(const Poco::Net::StreamSocket& socket) override;
  void detach() override;
  bool read_some();

  const GrpcLimits limits_;
  std::string output_;
  bool may_have_input_ = false;  // TLS has buffered it, so the socket is not readable
};

}  // namespace kvstore::client
