// A connection to one server, and its implementation for HTTP/1.1.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <iosfwd>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <kvstore/client/types.hpp>
#include <kvstore/sdk/host_addresses.hpp>

#include "cancel.hpp"
#include "cluster_pin.hpp"
#include "credentials.hpp"
#include "endpoint.hpp"
#include "tls.hpp"

namespace Poco::Net {
class HTTPResponse;
class StreamSocket;
}  // namespace Poco::Net

namespace kvstore::client {

using Clock = std::chrono::steady_clock;
using Deadline = Clock::time_point;
using Headers = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method;
  std::string target;  // path and query, percent-encoded
  Headers headers;
  const ValueSource* body = nullptr;  // borrowed; null: no body
  bool has_secret = false;            // the body or the response contains a credential
  // If set, receives the body of a 200 response.  Other bodies go to HttpResponse::body.
  ValueSink sink;
  // Called before `sink` with the body size, if the response declares it.
  std::function<void(uint64_t bytes)> on_size;
  // If true, each received chunk restarts the timeout.  For responses that may be large.
  bool progress_extends = false;
  CancelState* cancel = nullptr;  // borrowed; may be null
  // If nonzero, the body of a 200 response is streamed to the sink with this idle timeout.  The
  // deadline then applies only to the response header.
  std::chrono::milliseconds idle_timeout{0};
  // If true, the exchange ends with kPending once the request is sent.  Only for HTTP.
  bool defers_response = false;
  // If nonzero, the exchange ends after this time without progress, even before its deadline.
  Clock::duration silence{0};
  bool prefers_primary = false;  // see ExchangeEnd::kStandby
  bool needs_primary = false;    // likewise, even if a recent search has found none
};

struct HttpResponse {
  int status = 0;
  Headers headers;
  std::string body;            // at most kResponseBytesMax
  bool is_from_login = false;  // the login failed, and the request itself was not sent

  // Returns the first header called `name`, ignoring case, or "" if there is none.
  std::string_view header(std::string_view name) const;
};

inline constexpr uint64_t kResponseBytesMax = uint64_t{256} << 20;

enum class ExchangeEnd {
  kResponded,       // a complete response was received
  kNotConnected,    // the server never saw the request
  kUnusable,        // as above, and a retry will not help: a refused certificate, or clear text
  kTimedOut,        // sent, and the deadline passed before the response was complete
  kConnectionLost,  // sent, and the connection failed before the response was complete
  kTooLarge,        // the response is larger than kResponseBytesMax
  kSourceFailed,    // HttpRequest::body could not be read; the server has no complete request
  kSinkStopped,     // HttpRequest::sink returned false
  kOtherCluster,    // the server belongs to another cluster and did nothing
  kOtherClusterResponded,  // as above, but it may have executed the request
  kOtherSite,              // like kOtherCluster, but it may be the other side of a switch
  kMoved,    // it did nothing, because the request named the cluster that the client has left
  kStandby,  // the response was dropped, because the client should look for the primary first
  kForeign,  // a success that does not come from kvstore
  kPending,  // see Connection::finish()
};

struct Exchange {
  ExchangeEnd end = ExchangeEnd::kNotConnected;
  HttpResponse response;       // valid when kResponded
  std::string message;         // otherwise a readable reason, such as "connection refused"
  bool has_new_token = false;  // after finish(): the token was rejected, and there is another
};

// Returns how the exchange ends if its response must not be used.  `wanted` is the cluster that the
// request has named.
std::optional<Exchange> check_site(ClusterPin& pin, const HttpRequest& request,
                                   std::string_view wanted, const Site& site, int status);

class NearestServers;

// Common to all connections of a client, or of a pool of clients.
struct SharedState {
  // Errors: kInvalidArgument.
  static Result<SharedState> create(const ClientOptions& options);

  std::shared_ptr<ClusterPin> cluster;
  std::shared_ptr<TlsContext> tls{};
  std::shared_ptr<Credentials> credentials{};  // null: none
  std::string keyspace{};                      // see ClientOptions
  std::shared_ptr<NearestServers> nearest{};   // null: ReadFrom::kAny
};

// Reports how far each exchange got before it failed.  Requests and responses have the form of the
// HTTP API, whatever the protocol is.
class Connection {
 public:
  Connection(Endpoint endpoint, SharedState shared);
  virtual ~Connection();

  const Endpoint& endpoint() const { return endpoint_; }

  // Reuses the open connection, or connects to the first address of the host that accepts.  Stops
  // at `deadline` or on cancellation.  Returns an error message, or nullopt on success.
  std::optional<std::string> connect(Deadline deadline, CancelState* cancel);

  // Sends a request and waits for the full response until `deadline`.  Call connect() first.  With
  // a password, logs in when a session is needed, and once more if the server rejects the session.
  Exchange exchange(const HttpRequest& request, Deadline deadline);

  // Returns the certificates of the server as PEM, or "" without an open TLS connection.
  std::string server_certificates() const { return tls_ ? tls_->server_certificates() : ""; }

  // Completes an exchange that is pending, without waiting for the response to begin.
  Exchange finish(const HttpRequest& request, Deadline deadline);
  // These two require an open connection.
  bool has_input();
  int descriptor() const;

  // Makes later connections prefer the other addresses of the host.
  void avoid_address();
  void close();

 protected:
  // Closes the connection, and completes `failure` with the reason that TLS has given.
  Exchange close_after(Exchange failure);
  // The next three require an open connection.
  // Like recv() and send(), but never block.
  ssize_t receive(char* buffer, size_t capacity);
  ssize_t send(std::string_view bytes);
  // Returns true if receive() may have data although the socket is not readable.
  bool has_pending() const { return tls_ && tls_->has_pending(); }
  // Returns true if the open connection may carry a credential.
  bool is_private() const { return is_private_; }

  const SharedState shared_;

 private:
  virtual TlsStream::Protocol protocol() const = 0;
  // Returns true if the connection is open and can take a request.
  virtual bool is_idle() = 0;
  // `socket` encrypts if the endpoint has TLS.  It is usable until detach().
  virtual void attach(const Poco::Net::StreamSocket& socket) = 0;
  virtual void detach() = 0;
  // `authorization` is the value of that header; empty: none.
  virtual Exchange transmit(const HttpRequest& request, const std::string& authorization,
                            Deadline deadline) = 0;
  // Only for a protocol that honours HttpRequest::defers_response.
  virtual Exchange receive_response(const HttpRequest&, Deadline) { return {}; }

  std::optional<std::string> open(const sdk::SocketAddress& address, Deadline deadline,
                                  CancelState* cancel);
  Exchange log_in(const HttpRequest& original, Deadline deadline, Token* token);

  friend class ConnectionList;
  const Endpoint endpoint_;
  std::shared_ptr<sdk::HostAddresses> addresses_;
  sdk::SocketAddress address_;                       // of the latest connection
  std::vector<sdk::SocketAddress> avoided_;          // the latest failure last
  std::string sent_token_;                           // of the latest request
  std::unique_ptr<Poco::Net::StreamSocket> socket_;  // null: not connected
  std::unique_ptr<TlsStream> tls_;                   // null: not encrypted
  bool is_private_ = false;                          // encrypted, or to a loopback address
};

// Creates the connections of one protocol.
struct Transport {
  std::unique_ptr<Connection> (*create)(Endpoint endpoint, SharedState shared);
};

// The connections of one caller: to the configured servers, and to those it was redirected to.
class ConnectionList {
 public:
  ConnectionList(Transport transport, std::vector<Endpoint> servers, SharedState shared);

  size_t size() const { return connections_.size(); }
  Connection& operator[](size_t index) const { return *connections_[index]; }
  const std::shared_ptr<Connection>& share(size_t index) const { return connections_[index]; }
  // Replaces a connection that is in use elsewhere.
  void renew(size_t index);
  // Puts such a connection back.
  void restore(size_t index, std::shared_ptr<Connection> connection) {
    connections_[index] = std::move(connection);
  }
  // Returns the index of a server that another has named.  It may replace another such server.
  size_t find_or_add(Endpoint endpoint, bool from_tls);

 private:
  const Transport transport_;
  const SharedState shared_;
  const size_t configured_count_;
  std::vector<std::shared_ptr<Connection>> connections_;
  size_t discovered_count_ = 0;
};

template <typename Type>
std::unique_ptr<Connection> make_connection(Endpoint endpoint, SharedState shared) {
  return std::make_unique<Type>(std::move(endpoint), std::move(shared));
}

Transport transport_of(const ClientOptions& options);

class HttpConnection final : public Connection {
 public:
  HttpConnection(Endpoint endpoint, SharedState shared);
  ~HttpConnection() override;

 private:
  class Session;
  TlsStream::Protocol protocol() const override { return TlsStream::Protocol::kHttp1; }
  bool is_idle() override;
  void attach(const Poco::Net::StreamSocket& socket) override;
  void detach() override;
  Exchange transmit(const HttpRequest& request, const std::string& authorization,
                    Deadline deadline) override;
  Exchange receive_response(const HttpRequest& request, Deadline deadline) override;
  // Runs `step` cancellably, and closes the connection if it is not reusable afterwards.
  Exchange guarded(const HttpRequest& request, const std::function<Exchange()>& step);
  Exchange write_request(const HttpRequest& request, const std::string& authorization,
                         Deadline deadline);
  Exchange read_head(const HttpRequest& request, Deadline deadline);
  // Reads the body that follows `response_head`.  Progress extends `deadline` by `extension`.
  Exchange read_response(const HttpRequest& request, const Poco::Net::HTTPResponse& response_head,
                         std::istream& in, Deadline deadline, Clock::duration extension);

  std::unique_ptr<Session> session_;  // null: not connected
  // State of the latest request.
  Deadline sent_at_;
  std::string sent_cluster_;
  bool has_sent_all_ = false;
};

}  // namespace kvstore::client
