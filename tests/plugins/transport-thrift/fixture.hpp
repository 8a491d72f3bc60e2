// The plugin that KVS_TRANSPORT_PLUGIN names, and the test host of kvstore-plugin-check for it.
#pragma once

#include <cstdlib>

#include <kvstore/sdk/guard.hpp>

#include <dlfcn.h>

#include "transport/node.hpp"

namespace kvstore::transport_thrift_test {

using check::test_host;
using check::transport::handshake_of;
using check::transport::Received;

// The library is never unloaded, as in production.
inline const kvs_plugin_manifest& manifest() {
  static const kvs_plugin_manifest* const loaded = [] {
    const char* path = std::getenv("KVS_TRANSPORT_PLUGIN");
    KIT_REQUIRE(path != nullptr, "KVS_TRANSPORT_PLUGIN is not set");
    void* library = ::dlopen(path, RTLD_NOW | RTLD_LOCAL);
    KIT_REQUIRE(library != nullptr, ::dlerror());
    const auto* m =
        reinterpret_cast<kvs_plugin_entry_fn>(::dlsym(library, KVS_PLUGIN_ENTRY_NAME))();
    check::expect_ok("load()", m->load(test_host(), nullptr));
    return m;
  }();
  return *loaded;
}

inline const kvs_transport_api& api() {
  return *static_cast<const kvs_transport_api*>(manifest().get_interface(KVS_TRANSPORT_ID));
}

struct NodeOptions {
  kvs_node_id id = 1;
  uint64_t lane_queue_bytes_max = 4 << 20;
  uint64_t message_bytes_max = 1 << 20;
  std::string listen = "127.0.0.1:0";
  std::string config = {};
};

class Node : public check::transport::Node {
 public:
  explicit Node(const NodeOptions& o, bool start = true)
      : check::transport::Node(transport_thrift_test::api(),
                               {o.id, o.lane_queue_bytes_max, o.message_bytes_max, o.listen}) {
    open(o.config);
    if (start) this->start();
  }

  // The generous limit turns a hang into a failed check.
  bool wait(const std::function<bool()>& condition) const {
    return check::eventually(condition, std::chrono::seconds(60));
  }
  bool connected(kvs_node_id peer) const {
    return wait([&] { return is_connected(peer); });
  }
};

}  // namespace kvstore::transport_thrift_test
