// The gRPC transport of the client library.
#pragma once

#include <kvstore/client/types.hpp>

namespace kvstore::client {

// A value for ClientOptions::transport.  The servers must then be gRPC addresses.
extern const Transport kGrpcTransport;

}  // namespace kvstore::client
