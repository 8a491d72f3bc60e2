// The function table kvs_tls.
#pragma once

#include <kvstore/abi/tls.h>

#include "host/tls/session.hpp"

namespace kvstore::host::tls {

// The state behind kvs_tls.ctx.
struct Shared {
  Policy policy;
  Registry registry;
  HandshakeMetrics client_handshakes, peer_handshakes;
};

// `shared` must have a context before a function other than mode() is called.
kvs_tls make_table(Shared* shared);

}  // namespace kvstore::host::tls
