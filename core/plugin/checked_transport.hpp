// A proxy between the host and any plugin that offers kvstore.transport/1: it checks both sides of
// the contract and measures every call.
#pragma once

#include <kvstore/abi/transport.h>

#include "plugin/options.hpp"

namespace kvstore::plugin {

// An open instance and the table to call it through. Both come either from the plugin or from the
// proxy, whose handle wraps the plugin's.
struct OpenedTransport {
  const kvs_transport_api* table = nullptr;
  kvs_transport* transport = nullptr;
};

// Opens a plugin instance, behind a proxy if `proxy` requires one. `host` and `table` must outlive
// the instance. For threads and errors, see open() in kvstore/abi/transport.h.
kvs_status open_transport(const kvs_transport_api* table, const kvs_host* host,
                          const kvs_transport_options& options, const ProxyOptions& proxy,
                          OpenedTransport* out, kvs_error* err);

}  // namespace kvstore::plugin
