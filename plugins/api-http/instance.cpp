#include "instance.hpp"

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include "net/listener.hpp"

namespace kvstore::http {

Instance::Instance(const kvs_host* host, const kvs_api_options& options)
    : host_(host),
      name_(sdk::view(options.name)),
      node_name_(sdk::view(options.node_name)),
      engine_table_(options.engine),
      config_(parse_config(options.config_json)),
      listen_(net::parse_listen_address(std::string(sdk::view(options.listen_address)))),
      tls_(host, {"http/1.1", "http/1.0"}) {
  if (engine_table_ == nullptr) throw sdk::Error(KVS_E_INVALID, "the host provided no engine");
  net::check_resolves(listen_.host, listen_.port);
}

void Instance::start() {
  std::lock_guard lock(mutex_);
  if (server_ != nullptr) return;
  auto engine = std::make_shared<Engine>(engine_table_, host_);
  auto stats = std::make_unique<StatsSampler>(*engine);
  auto service = std::make_unique<Service>(engine, config_, *stats, name_, node_name_,
                                           net::is_loopback(listen_));
  auto server = std::make_unique<Server>(service.get(), listen_, &tls_);
  service->learn_cluster_id();
  server->start();
  engine_ = std::move(engine);
  stats_ = std::move(stats);
  service_ = std::move(service);
  server_ = std::move(server);
  const std::string url = (tls_.is_off() ? "http://" : "https://") + server_->bound_address();
  host_.log(KVS_LEVEL_INFO, "listening on " + url);
  if (config_.ui) host_.log(KVS_LEVEL_INFO, "the web console is at " + url + "/ui/");
}

void Instance::stop() {
  std::unique_ptr<Server> server;
  {
    std::lock_guard lock(mutex_);
    server = std::move(server_);
  }
  if (server == nullptr) return;
  server->stop();
  server.reset();
  stats_.reset();
  if (engine_->shut()) {
    service_.reset();
  } else {
    // Leak the service, because a pending completion may still use it.
    host_.log(KVS_LEVEL_HOST_BUG, "stop() was called while completions are outstanding");
    static_cast<void>(service_.release());
  }
  engine_.reset();
}

std::string Instance::bound_address() const {
  std::lock_guard lock(mutex_);
  if (server_ == nullptr) throw sdk::Error(KVS_E_CLOSED, "the server is not started");
  return server_->bound_address();
}

}  // namespace kvstore::http
