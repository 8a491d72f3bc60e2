#include "host/issuers/discovery.hpp"

#include <chrono>
#include <istream>
#include <memory>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/host_port.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/HTTPSClientSession.h>
#include <Poco/URI.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "data_dir/durable_file.hpp"

namespace kvstore::host::issuers {
namespace {

namespace net = Poco::Net;

// A node that stops waits for its download.
constexpr std::chrono::seconds kStepTimeout{3};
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
  return context;
}

Result<std::string> read_body(std::istream& in) {
  const auto deadline = std::chrono::steady_clock::now() + kStepTimeout;
  in.exceptions(std::ios::badbit);
  std::string body;
  for (char next = 0; in.get(next); body += next) {
    if (body.size() == kDocumentBytesMax || std::chrono::steady_clock::now() > deadline)
      return invalid("the response is too long or too slow");
  }
  return body;
}

// Throws Poco's errors.
Result<std::string> exchange(const IssuerConfig& config, const Poco::URI& uri) {
  const std::unique_ptr<net::HTTPClientSession> session =
      uri.getScheme() == "https"
          ? std::make_unique<net::HTTPSClientSession>(uri.getHost(), uri.getPort(),
                                                      tls_context(config))
          : std::make_unique<net::HTTPClientSession>(uri.getHost(), uri.getPort());
  session->setTimeout({kStepTimeout.count(), 0});
  net::HTTPRequest request("GET", uri.getPathEtc(), net::HTTPMessage::HTTP_1_1);
  if (!config.token_file.empty()) {
    const Result<std::string> token = read_whole_file(config.token_file);
    if (!token) return token.status();
    request.setCredentials("Bearer", std::string(sdk::trim(*token)));
  }
  session->sendRequest(request);
  net::HTTPResponse response;
  std::istream& body = session->receiveResponse(response);
  if (response.getStatus() == net::HTTPResponse::HTTP_OK) return read_body(body);
  return invalid(fmt::format("HTTP status {}", static_cast<int>(response.getStatus())));
}

Result<std::string> download(const IssuerConfig& config, const std::string& url) {
  Status status = check_url(url);
  try {
    Result<std::string> body = status.ok() ? exchange(config, Poco::URI(url)) : status;
    if (body) return body;
    status = body.status();
  } catch (const Poco::Exception& error) {
    status = invalid(error.displayText());
  }
  return invalid(fmt::format("cannot get {}: {}", url, status.message()));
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

Result<std::string> download_keys(const IssuerConfig& config) {
  if (!config.jwks_url.empty()) return download(config, config.jwks_url);
  const std::string base = config.url.substr(0, config.url.find_last_not_of('/') + 1);
  Result<std::string> text = download(config, base + "/.well-known/openid-configuration");
  if (!text) return text;
  auto document = sdk::parse_json<nlohmann::json>(*text);
  if (!document.is_object() || !document["jwks_uri"].is_string())
    return invalid("its discovery document has no jwks_uri");
  if (document["issuer"] != config.url)
    return invalid("it calls itself " + document["issuer"].dump() + ": use exactly that URL");
  const std::string url = document["jwks_uri"];
  if (config.url.starts_with("https:") && !url.starts_with("https:"))
    return invalid("its jwks_uri does not have https://");
  return download(config, url);
}

}  // namespace kvstore::host::issuers
