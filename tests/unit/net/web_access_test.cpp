// Goal: only clients on the loopback interface count as local.
// Method: socket addresses are formatted as the servers format them.
#include "net/web_access.hpp"

#include <Poco/Net/SocketAddress.h>
#include <doctest/doctest.h>

namespace kvstore::net::web_access_test {

TEST_CASE("loopback clients are recognised in both address families") {
  const auto is_local = [](const char* host) {
    return is_loopback_client(Poco::Net::SocketAddress(host, 1270).toString());
  };
  for (const char* host : {"127.0.0.1", "127.9.8.7", "::1", "::ffff:127.0.0.1"})
    CHECK_MESSAGE(is_local(host), host);
  for (const char* host : {"10.0.0.127", "12.7.0.1", "::11", "1::1", "127::", "::ffff:10.0.0.1"})
    CHECK_MESSAGE(!is_local(host), host);
}

}  // namespace kvstore::net::web_access_test
