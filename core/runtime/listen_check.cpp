#include "runtime/listen_check.hpp"

#include <algorithm>
#include <optional>

#include <kvstore/sdk/text/host_port.hpp>

#include <boost/asio/io_context.hpp>
#include <fmt/format.h>

namespace kvstore::node::runtime {
namespace {

using boost::asio::ip::tcp;

boost::system::error_code bind_probe(tcp::acceptor* probe, const tcp::endpoint& endpoint) {
  boost::system::error_code error;
  if (probe->open(endpoint.protocol(), error)) return error;
  if (probe->set_option(tcp::acceptor::reuse_address(true), error)) return error;
  return probe->bind(endpoint, error);
}

}  // namespace

Status ListenCheck::add(const std::string& address) {
  const std::optional<sdk::HostPort> parsed =
      sdk::parse_host_port(address.starts_with(':') ? "0.0.0.0" + address : address);
  if (!parsed) return Status();  // the plugin has accepted another form
  boost::asio::io_context loop(1);
  boost::system::error_code error;
  // Like Poco, which the plugins use: a name stands only for the families that this host has.
  boost::asio::ip::make_address(parsed->host, error);
  const auto flags = error ? tcp::resolver::address_configured : tcp::resolver::numeric_host;
  const auto found = tcp::resolver(loop).resolve(parsed->host, std::to_string(parsed->port),
                                                 flags | tcp::resolver::numeric_service, error);
  if (error) return Status();  // the plugin may give the name a meaning of its own
  // Poco then takes the lowest address, and IPv4 before IPv6.
  const tcp::endpoint endpoint =
      *std::min_element(found.begin(), found.end(),
                        [](const auto& a, const auto& b) { return a.endpoint() < b.endpoint(); });

  // Only the kernel knows which addresses overlap, and it tells only if one of them listens.
  std::vector<tcp::acceptor> listeners;
  for (const tcp::endpoint& other : taken_) {
    if (other.port() != endpoint.port()) continue;
    tcp::acceptor& listener = listeners.emplace_back(loop);
    if (!bind_probe(&listener, other)) error = listener.listen(1, error);
  }
  tcp::acceptor probe(loop);
  if (!error) error = bind_probe(&probe, endpoint);
  taken_.push_back(endpoint);
  if (!error) return Status();
  return {Code::kIo, fmt::format("cannot listen on {}: {} (errno {})", address, error.message(),
                                 error.value())};
}

}  // namespace kvstore::node::runtime
