// A proxy between the host and any plugin that offers kvstore.api/1: it checks both sides of the
// contract and measures every call.
#pragma once

#include <kvstore/abi/api.h>

#include "plugin/options.hpp"

namespace kvstore::plugin {

// An open instance and the table to call it through. Both come either from the plugin or from the
// proxy, whose handle wraps the plugin's.
struct OpenedApi {
  const kvs_api_api* table = nullptr;
  kvs_api* api = nullptr;
};

// Opens a plugin instance, behind a proxy if `proxy` requires one. `host` and `table` must outlive
// the instance. For threads and errors, see open() in kvstore/abi/api.h.
kvs_status open_api(const kvs_api_api* table, const kvs_host* host, const kvs_api_options& options,
                    const ProxyOptions& proxy, OpenedApi* out, kvs_error* err);

}  // namespace kvstore::plugin
