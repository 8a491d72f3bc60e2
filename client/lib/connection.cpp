// The part of a connection that HTTP and gRPC share: connecting, TLS and credentials.
#include <cerrno>

#include <kvstore/sdk/text/keyspace_name.hpp>

#include <Poco/Exception.h>
#include <Poco/Net/SocketAddress.h>
#include <sys/socket.h>

#include "credentials.hpp"
#include "http.hpp"
#include "nearest.hpp"
#include "poco_support.hpp"
#include "response.hpp"
#include "tls_socket.hpp"

namespace kvstore::client {
namespace {

// For each address of a server.
constexpr std::chrono::milliseconds kConnectLimit{2000};
// How often a call checks for cancellation while it waits for DNS.
constexpr std::chrono::milliseconds kCancelInterval{50};

constexpr size_t kDiscoveredServersMax = 16;

bool is_rejection(const Exchange& exchange, std::string_view code) {
  return exchange.end == ExchangeEnd::kResponded && exchange.response.status == 401 &&
         read_error_response(exchange.response, false).error.code == code;
}

bool rejects_token(const Exchange& exchange) {
  return is_rejection(exchange, "invalid_token");
}

}  // namespace

std::optional<Exchange> check_site(ClusterPin& pin, const HttpRequest& request,
                                   std::string_view wanted, const Site& site, int status) {
  using enum ExchangeEnd;
  if (site.cluster.empty()) return std::nullopt;
  const bool is_own = pin.accepts(site, status);
  const bool is_standby = pin.follows() && site.role == "standby";
  // The named cluster has executed the request, even if the client has left it meanwhile.
  if (wanted.empty() ? is_own : wanted == site.cluster) {
    const bool is_copy = is_standby || (pin.follows() && site.role == "separate");
    const bool is_refusal = status == 401 || status == 409 || status >= 500;
    const bool must_search =
        is_copy && request.needs_primary && !is_refusal
            ? pin.next_search() != Deadline::max()
            : is_standby && request.prefers_primary && Clock::now() >= pin.next_search();
    if (!must_search) return std::nullopt;
    return Exchange{kStandby, {}, "is a standby"};
  }
  if (is_own && status != 421) return std::nullopt;  // a proxy has dropped the name
  if (is_own) return Exchange{kMoved, {}, "has become the primary"};
  const bool is_related = is_standby && (site.primary() == pin.id() || site.ids.empty());
  if (is_related && !wanted.empty())
    return Exchange{kOtherSite, {}, "its site is not the primary: see 'mirror status'"};
  return Exchange{wanted.empty() ? kOtherClusterResponded : kOtherCluster,
                  {},
                  "belongs to cluster " + std::string(site.cluster) + ", not to " + pin.id()};
}

Result<SharedState> SharedState::create(const ClientOptions& options) {
  const auto refuse = [](std::string why) {
    return Error{ErrorKind::kInvalidArgument, "invalid_argument", std::move(why)};
  };
  if (!options.keyspace.empty() && !sdk::is_keyspace_name(options.keyspace))
    return refuse("invalid keyspace name '" + options.keyspace + "': " + sdk::kKeyspaceNameRule);
  if (!options.keyspace.empty() && options.transport != nullptr)
    return refuse("a gRPC port serves one keyspace: name no keyspace, and use its port");
  auto tls = TlsContext::create(options.tls);
  if (!tls) return tls.error();
  auto credentials = Credentials::create(options);
  if (!credentials) return credentials.error();
  const std::string cluster = options.cluster == kFirstCluster ? "" : options.cluster;
  SharedState shared{std::make_shared<ClusterPin>(cluster, options.cluster.empty()), *tls,
                     *credentials, options.keyspace};
  if (options.read_from == ReadFrom::kAny) return shared;
  auto nearest = NearestServers::create(options, *tls);
  if (!nearest) return nearest.error();
  shared.nearest = *nearest;
  return shared;
}

ConnectionList::ConnectionList(Transport transport, std::vector<Endpoint> servers,
                               SharedState shared)
    : transport_(transport), shared_(std::move(shared)), configured_count_(servers.size()) {
  for (Endpoint& server : servers)
    connections_.push_back(transport_.create(std::move(server), shared_));
}

size_t ConnectionList::find_or_add(Endpoint endpoint, bool from_tls) {
  endpoint.tls = endpoint.tls || from_tls;  // a redirect never leads from TLS to clear text
  for (size_t i = 0; i < connections_.size(); ++i) {
    if (connections_[i]->endpoint() == endpoint) return i;
  }
  const size_t index = configured_count_ + discovered_count_++ % kDiscoveredServersMax;
  if (index == connections_.size()) connections_.emplace_back();
  connections_[index] = transport_.create(std::move(endpoint), shared_);
  return index;
}

void ConnectionList::renew(size_t index) {
  const auto busy =
      std::exchange(connections_[index], transport_.create((*this)[index].endpoint(), shared_));
  connections_[index]->addresses_ = busy->addresses_;
  connections_[index]->avoided_ = busy->avoided_;
}

Connection::Connection(Endpoint endpoint, SharedState shared)
    : shared_(std::move(shared)),
      endpoint_(std::move(endpoint)),
      addresses_(std::make_shared<sdk::HostAddresses>(endpoint_.host, endpoint_.port)) {}

Connection::~Connection() = default;

std::optional<std::string> Connection::connect(Deadline deadline, CancelState* cancel) {
  try {
    if (is_idle()) return std::nullopt;
  } catch (const Poco::Exception&) {
    // The connection was closed.  Open a new one below.
  }
  close();
  const auto must_stop = [&] {
    return Clock::now() >= deadline || (cancel != nullptr && cancel->is_cancelled());
  };
  sdk::HostAddresses::Found found;
  do {
    found = addresses_->find(kCancelInterval);
  } while (found.is_pending && !must_stop());
  std::erase_if(avoided_, [&](const auto& address) {
    return std::ranges::count(found.addresses, address) == 0;
  });
  for (const sdk::SocketAddress& address : avoided_) {
    std::erase(found.addresses, address);
    found.addresses.push_back(address);
  }
  std::string error = found.error;
  for (const sdk::SocketAddress& address : found.addresses) {
    if (!error.empty() && must_stop()) break;
    address_ = address;
    const auto failure = open(address, deadline, cancel);
    if (!failure) {
      addresses_->prefer(address);
      return std::nullopt;
    }
    // An address that accepted the connection has the more useful error.
    if (error.empty() || tls_) error = *failure;
    avoid_address();
    close();
  }
  return error;
}

std::optional<std::string> Connection::open(const sdk::SocketAddress& address, Deadline deadline,
                                            CancelState* cancel) {
  is_private_ = endpoint_.tls || is_loopback(address.get());
  if (shared_.credentials && !is_private_) return kClearTextError;
  try {
    socket_ = std::make_unique<Poco::Net::StreamSocket>();
    socket_->connect(Poco::Net::SocketAddress(address.get(), address.bytes),
                     time_left(std::min<Deadline>(deadline, Clock::now() + kConnectLimit)));
    socket_->setNoDelay(true);
    if (!endpoint_.tls) {
      attach(*socket_);
      return std::nullopt;
    }
    const CancelGuard guard(cancel, descriptor());
    tls_ = std::make_unique<TlsStream>(shared_.tls, descriptor(), endpoint_, protocol());
    if (auto error = finish_handshake(*tls_, descriptor(), deadline)) return error;
    attach(make_tls_socket(*tls_, descriptor()));
    return std::nullopt;
  } catch (const Poco::Exception& e) {
    return describe(e);
  }
}

void Connection::avoid_address() {
  std::erase(avoided_, address_);
  avoided_.push_back(address_);
}

bool Connection::has_input() {
  char byte = 0;
  if (tls_) return tls_->has_input();
  return ::recv(descriptor(), &byte, 1, MSG_DONTWAIT | MSG_PEEK) >= 0 || errno != EAGAIN;
}

void Connection::close() {
  detach();
  tls_.reset();
  socket_.reset();
}

int Connection::descriptor() const {
  return socket_->impl()->sockfd();
}

ssize_t Connection::receive(char* buffer, size_t capacity) {
  return tls_ ? tls_->read(buffer, capacity) : ::recv(descriptor(), buffer, capacity, MSG_DONTWAIT);
}

ssize_t Connection::send(std::string_view bytes) {
  return tls_ ? tls_->write(bytes.data(), bytes.size())
              : ::send(descriptor(), bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

Exchange Connection::close_after(Exchange failure) {
  // After a failed write, the server's alert has not been read.
  char byte = 0;
  if (tls_ && failure.end == ExchangeEnd::kConnectionLost) tls_->read(&byte, 1);
  if (tls_ && tls_->was_refused()) failure.end = ExchangeEnd::kUnusable;
  if (tls_ && !tls_->error().empty()) failure.message = tls_->error();
  close();
  return failure;
}

Exchange Connection::exchange(const HttpRequest& request, Deadline deadline) {
  if (request.has_secret && !is_private_) return {ExchangeEnd::kUnusable, {}, kClearTextError};
  Credentials* const credentials = shared_.credentials.get();
  if (credentials == nullptr || request.target.starts_with(kLoginPath)) {
    return transmit(request, "", deadline);
  }
  for (bool is_first = true;; is_first = false) {
    Credentials::State state = credentials->acquire(deadline, request.cancel);
    if (state.must_log_in) {
      Exchange failure = log_in(request, deadline, &state.token);
      if (state.token.text.empty()) return failure;
    }
    if (state.token.text.empty() || Clock::now() >= deadline) {
      return {ExchangeEnd::kNotConnected, {}, "the login did not complete in time"};
    }
    if (state.must_log_in || !is_first) {
      if (auto error = connect(deadline, request.cancel)) {
        return {ExchangeEnd::kNotConnected, {}, std::move(*error)};
      }
    }
    sent_token_ = state.token.text;
    Exchange result = transmit(request, "Bearer " + sent_token_, deadline);
    // A rejected request had no effect, so it can be sent again.
    if (!rejects_token(result) || !credentials->discard(sent_token_) || !is_first) return result;
  }
}

Exchange Connection::finish(const HttpRequest& request, Deadline deadline) {
  if (!has_input()) return close_after({ExchangeEnd::kTimedOut, {}, "timed out"});
  Exchange result = receive_response(request, deadline);
  result.has_new_token =
      shared_.credentials && rejects_token(result) && shared_.credentials->discard(sent_token_);
  return result;
}

// Sets `token` on success.  Otherwise returns the outcome for `original`, which was not sent.
Exchange Connection::log_in(const HttpRequest& original, Deadline deadline, Token* token) {
  Credentials& credentials = *shared_.credentials;
  const auto send_login = [&](const std::string& document) {
    const ValueSource body = ValueSource::of(document);
    HttpRequest request;
    request.method = "POST";
    request.target = kLoginPath;
    request.headers = {{"Content-Type", "application/json"}};
    request.body = &body;
    request.cancel = original.cancel;
    request.silence = original.silence;
    auto error = connect(deadline, request.cancel);
    return error ? Exchange{ExchangeEnd::kNotConnected, {}, std::move(*error)}
                 : transmit(request, "", deadline);
  };
  const std::string document = credentials.login_document();
  Exchange result = send_login(document);
  // The file may be about to change.  Repeating a wrong password would lock the user out.
  if (token->text.empty() && shared_.cluster->has_succeeded() &&
      is_rejection(result, "login_failed")) {
    if (const auto next = credentials.await_change(document, deadline, original.cancel))
      result = send_login(*next);
  }
  const bool responded = result.end == ExchangeEnd::kResponded;
  const int status = responded ? result.response.status : 0;
  if (auto fresh = credentials.finish_login(status == 200 ? result.response.body : "")) {
    *token = std::move(*fresh);
    return result;
  }
  if (status >= 400) {
    result.response.is_from_login = true;
  } else if (result.end != ExchangeEnd::kOtherCluster && result.end != ExchangeEnd::kOtherSite &&
             result.end != ExchangeEnd::kUnusable) {
    result = {ExchangeEnd::kNotConnected,
              {},
              responded ? "the response to the login has no token" : result.message};
  }
  return result;
}

}  // namespace kvstore::client
