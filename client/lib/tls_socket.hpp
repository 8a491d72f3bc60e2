// Blocking use of a TlsStream.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include <Poco/Net/StreamSocket.h>

#include "tls.hpp"

namespace kvstore::client {

// Completes the handshake of `tls` on the socket `fd`.  Returns an error message, or nullopt.
std::optional<std::string> finish_handshake(TlsStream& tls, int fd,
                                            std::chrono::steady_clock::time_point deadline);

// Returns a socket for a Poco session that sends and receives through `tls`.  It borrows `tls` and
// `fd`, and honours the send and receive timeouts.
Poco::Net::StreamSocket make_tls_socket(TlsStream& tls, int fd);

}  // namespace kvstore::client
