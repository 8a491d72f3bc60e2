// Checks that the APIs will be able to listen. They start only after the stores are open, so their
// own errors would come after files have changed.
#pragma once

#include <string>
#include <vector>

#include <boost/asio/ip/tcp.hpp>

#include "base/status.hpp"

namespace kvstore::node::runtime {

class ListenCheck {
 public:
  // IO if no socket can be bound to "host:port", or if it overlaps an address that was added
  // before. No client can connect, except for a moment if two addresses have the same port.
  Status add(const std::string& address);

 private:
  std::vector<boost::asio::ip::tcp::endpoint> taken_;
};

}  // namespace kvstore::node::runtime
