// The plugin's manifest and the kvstore.api/1 table.
#include <memory>
#include <mutex>
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/slice.hpp>

#include "net/listener.hpp"
#include "net/server_options.hpp"
#include "server/server.hpp"
#include "services.hpp"

namespace kvstore::grpc {
namespace {

// The implementation of kvs_api.  Concurrency: [main], except that bound_address() is [any-thread].
class Instance {
 public:
  Instance(const kvs_host* host, const kvs_api_options& api)
      : host_(host),
        engine_(api.engine),
        options_(parse_options(api)),
        address_(net::parse_listen_address(std::string(sdk::view(api.listen_address)))),
        // gRPC clients offer only h2.  Clients that offer both, such as curl, want the gateway.
        tls_(host, {"http/1.1", "h2", "http/1.0"}) {
    if (engine_ == nullptr) throw sdk::Error(KVS_E_INVALID, "the host provided no engine");
    if (!KVS_HAS(engine_, calls_end) || !KVS_HAS(engine_, count) ||
        !KVS_HAS(engine_, watch_progress)) {
      throw sdk::Error(KVS_E_UNSUPPORTED, "the host is too old: api-grpc requires ABI 0.2");
    }
    net::check_resolves(address_.host, address_.port);
  }

  void start() {
    std::lock_guard lock(mutex_);
    if (server_ != nullptr) return;
    auto server =
        std::make_unique<Server>(host_, engine_, options_, address_, &tls_, all_services());
    server->start();
    server_ = std::move(server);
    host_.log(KVS_LEVEL_INFO, "listening for gRPC on " + server_->bound_address());
  }

  void stop() {
    std::unique_ptr<Server> server;  // destroyed after the lock is released
    std::lock_guard lock(mutex_);
    server.swap(server_);
  }

  std::string bound_address() const {
    std::lock_guard lock(mutex_);
    if (server_ == nullptr) throw sdk::Error(KVS_E_CLOSED, "the server is not started");
    return server_->bound_address();
  }

 private:
  const sdk::Host host_;
  const kvs_engine* const engine_;
  const Options options_;
  const sdk::HostPort address_;
  const net::ServerTls tls_;

  mutable std::mutex mutex_;  // guards server_
  std::unique_ptr<Server> server_;
};

constexpr kvs_api_api kTable = sdk::api_table<Instance>();

constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kTable>({.id = "kvstore.api-grpc",
                           .version = "0.2.0",
                           .summary = "etcd v3 API and native gRPC API",
                           .config_schema = kOptionsSchema});

}  // namespace
}  // namespace kvstore::grpc

KVS_PLUGIN_ENTRY(kvstore::grpc::kManifest)
