// Goal: the buffers of a socket stay small however long it is in use.  Method: a peer that reads a
// little at a time, so something is always unsent.
#include "net/buffered_socket.hpp"

#include <algorithm>

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/event_loop.hpp"

namespace kvstore::net::buffered_socket_test {
TEST_CASE("sent data is released even if some data is always unsent") {
  int fds[2];
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == 0);
  BufferedSocket socket{Socket(fds[0])};
  constexpr size_t kAhead = 64 << 10;
  std::string received(32 << 10, '\0');
  uint8_t next = 0, expected = 0;
  size_t total = 0, largest = 0;
  while (total < (16u << 20)) {
    while (socket.unsent() < kAhead) socket.output()->push_back(static_cast<char>(next++));
    while (socket.send(1) == Socket::Io::kOk && socket.unsent() != 0) {
    }
    while (socket.unsent() < kAhead) socket.output()->push_back(static_cast<char>(next++));
    largest = std::max(largest, socket.output()->size());
    const ssize_t n = ::read(fds[1], received.data(), received.size());
    REQUIRE(n > 0);
    for (ssize_t i = 0; i < n; ++i) {
      if (static_cast<uint8_t>(received[i]) != expected++) FAIL("byte ", total + i);
    }
    total += n;
    socket.take_events(kWritable);
  }
  CHECK(largest < 4 * kAhead);
  socket.close();
  ::close(fds[1]);
}

}  // namespace kvstore::net::buffered_socket_test
