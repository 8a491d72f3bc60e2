#include "runtime/listen_check.hpp"

#include <algorithm>
#include <optional>

#include <kvstore/sdk/text/host_port.hpp>

#include <boost/asio/io_context.hpp>
#include <fmt/format.h>

namespace kvstore::node::runtime {
namespace {

// An IPv6 socket also accepts IPv4 connections, by Linux's default.
bool covers(const boost::asio::ip::address& a, const boost::asio::ip::address& b) {
  if (a.is_unspecified() && (a.is_v6() || b.is_v4())) return true;
  return a == b || (b.is_v4() &&
                    a == boost::asio::ip::make_address_v6(boost::asio::ip::v4_mapped, b.to_v4()));
}

}  // namespace

Status ListenCheck::add(const std::string& address) {
  using boost::asio::ip::tcp;
  const std::optional<sdk::HostPort> parsed =
      sdk::parse_host_port(address.starts_with(':') ? "0.0.0.0" + address : address);
  if (!parsed) return Status();  // the plugin has accepted another form
  boost::asio::io_context loop(1);
  boost::system::error_code error;
  const auto found = tcp::resolver(loop).resolve(parsed->host, std::to_string(parsed->port),
                                                 tcp::resolver::numeric_service, error);
  if (error) return Status();  // the plugin may give the name a meaning of its own
  // The plugins prefer IPv4.
  const auto ipv4 = std::find_if(found.begin(), found.end(), [](const auto& entry) {
    return entry.endpoint().address().is_v4();
  });
  const tcp::endpoint endpoint = *(ipv4 != found.end() ? ipv4 : found.begin());

  tcp::acceptor probe(loop);
  if (!probe.open(endpoint.protocol(), error) &&
      !probe.set_option(tcp::acceptor::reuse_address(true), error))
    error = probe.bind(endpoint, error);
  const auto overlaps = [&](const tcp::endpoint& other) {
    return other.port() == endpoint.port() && (covers(other.address(), endpoint.address()) ||
                                               covers(endpoint.address(), other.address()));
  };
  if (endpoint.port() != 0 && std::ranges::any_of(taken_, overlaps))
    error = boost::asio::error::address_in_use;
  taken_.push_back(endpoint);
  if (!error) return Status();
  return {Code::kIo, fmt::format("cannot listen on {}: {} (errno {})", address, error.message(),
                                 error.value())};
}

}  // namespace kvstore::node::runtime
