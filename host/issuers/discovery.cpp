#include "host/issuers/discovery.hpp"

#include <chrono>
#include <condition_variable>
#include <functional>
#include <istream>
#include <mutex>
#include <thread>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/host_port.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <Poco/Net/HTTPClientSession.h>
#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/SecureStreamSocket.h>
#include <Poco/URI.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "data_dir/durable_file.hpp"

namespace kvstore::host::issuers {
namespace {

namespace net = Poco::Net;

// A node that stops waits for the connection, but not for the response.
constexpr std::chrono::seconds kConnectTimeout{3}, kResponseTimeout{10};
constexpr size_t kDocumentBytesMax = 1 << 20;

// Returns INVALID unless the URL has https, or http and a loopback host.
Status check_url(const std::string& url) {
  try {
    const Poco::URI uri(url);
    const bool is_local = sdk::HostPort{uri.getHost()}.is_loopback();
    if (!uri.getHost().empty() &&
        (uri.getScheme() == "https" || (uri.getScheme() == "http" && is_local)))
      return Status();
  } catch (const Poco::SyntaxException& error) {
    return invalid(error.displayText());
  }
  return invalid("the keys need a URL with https://, or http:// on loopback");
}

// Throws if the CA's file is not usable.
net::Context::Ptr tls_context(const IssuerConfig& config) {
  net::Context::Params parameters;
  parameters.caLocation = config.ca_file;
  parameters.loadDefaultCAs = config.ca_file.empty();
  parameters.verificationMode = net::Context::VERIFY_STRICT;  // checks the name on loopback too
  net::Context::Ptr context =
      Poco::makeAuto<net::Context>(net::Context::TLS_CLIENT_USE, parameters);
  context->requireMinimumProtocol(net::Context::PROTO_TLSV1_2);
  // Some servers end a body by closing the socket.  A truncated document would not parse.
  SSL_CTX_set_options(context->sslContext(), SSL_OP_IGNORE_UNEXPECTED_EOF);
  return context;
}

// Shuts a socket down when the node stops, or after kResponseTimeout.  Poco limits only each read.
class Watchdog {
 public:
  Watchdog(int socket, const std::stop_token& stop)
      : socket_(::fcntl(socket, F_DUPFD_CLOEXEC, 0)),
        thread_(std::bind_front(&Watchdog::run, this)),
        on_stop_(stop, [this] { thread_.request_stop(); }) {}

 private:
  void run(const std::stop_token& stop) const {
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait_for(lock, stop, kResponseTimeout, [] { return false; });
    ::shutdown(socket_, SHUT_RDWR);
    ::close(socket_);
  }

  const int socket_;  // a copy, because Poco closes its own after an error
  std::jthread thread_;
  std::stop_callback<std::function<void()>> on_stop_;
};

// Throws Poco's errors.
Result<std::string> exchange(const IssuerConfig& config, const Poco::URI& uri,
                             const std::stop_token& stop) {
  net::HTTPRequest request("GET", uri.getPathEtc(), net::HTTPMessage::HTTP_1_1);
  request.setHost(uri.getHost(), uri.getPort());
  // The token is not for whatever host a discovery document may name.
  const Poco::URI configured(config.jwks_url.empty() ? config.url : config.jwks_url);
  if (!config.token_file.empty() && uri.getAuthority() == configured.getAuthority()) {
    const Result<std::string> token = read_whole_file(config.token_file);
    if (!token) return token.status();
    request.setCredentials("Bearer", std::string(sdk::trim(*token)));
  }
  net::StreamSocket socket;
  socket.connect({uri.getHost(), uri.getPort()}, {kConnectTimeout.count(), 0});
  const Watchdog watchdog(socket.impl()->sockfd(), stop);
  if (uri.getScheme() == "https")
    socket = net::SecureStreamSocket::attach(socket, uri.getHost(), tls_context(config));
  net::HTTPClientSession session(socket);
  session.setKeepAlive(true);  // otherwise it would replace the socket
  request.setKeepAlive(false);
  session.sendRequest(request);
  net::HTTPResponse response;
  std::istream& in = session.receiveResponse(response);
  if (response.getStatus() != net::HTTPResponse::HTTP_OK)
    return invalid(fmt::format("HTTP status {}", static_cast<int>(response.getStatus())));
  std::string body(kDocumentBytesMax, '\0');
  in.exceptions(std::ios::badbit);
  if (in.read(body.data(), kDocumentBytesMax)) return invalid("the response is too long");
  return body.substr(0, static_cast<size_t>(in.gcount()));
}

Result<std::string> download(const IssuerConfig& config, const std::string& url,
                             const std::stop_token& stop) {
  const auto deadline = std::chrono::steady_clock::now() + kResponseTimeout;
  Result<std::string> body = std::string();
  try {
    const Status allowed = check_url(url);
    body = allowed.ok() ? exchange(config, Poco::URI(url), stop) : allowed;
  } catch (const Poco::Exception& error) {
    body = invalid(error.displayText());
  }
  if (std::chrono::steady_clock::now() >= deadline) body = invalid("the response is too slow");
  return body ? body : invalid(fmt::format("cannot get {}: {}", url, body.status().message()));
}

}  // namespace

Status check_download(const IssuerConfig& config) {
  const bool discovers = config.jwks_url.empty();
  if (Status s = check_url(discovers ? config.url : config.jwks_url); !s.ok())
    return invalid((discovers ? "url: " : "jwks_url: ") + s.message());
  try {
    if (!config.ca_file.empty()) tls_context(config);
  } catch (const Poco::Exception& error) {
    return invalid("ca_file: " + error.displayText());
  }
  const Status read =
      config.token_file.empty() ? Status() : read_whole_file(config.token_file).status();
  return read.ok() ? read : invalid("token_file: " + read.message());
}

Result<std::string> download_keys(const IssuerConfig& config, const std::stop_token& stop) {
  if (!config.jwks_url.empty()) return download(config, config.jwks_url, stop);
  const std::string base = config.url.substr(0, config.url.find_last_not_of('/') + 1);
  Result<std::string> text = download(config, base + "/.well-known/openid-configuration", stop);
  if (!text) return text;
  auto document = sdk::parse_json<nlohmann::json>(*text);
  if (!document.is_object() || !document["jwks_uri"].is_string())
    return invalid("its discovery document has no jwks_uri");
  if (document["issuer"] != config.url)
    return invalid("it calls itself " + document["issuer"].dump() + ": use exactly that URL");
  const std::string url = document["jwks_uri"];
  if (config.url.starts_with("https:") && !url.starts_with("https:"))
    return invalid("its jwks_uri does not have https://");
  return download(config, url, stop);
}

}  // namespace kvstore::host::issuers
