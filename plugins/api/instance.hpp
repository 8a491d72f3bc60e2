// The implementation of kvs_api for a plugin that serves clients over TCP.
#pragma once

#include <memory>
#include <mutex>
#include <string>

#include "api/context.hpp"
#include "net/server.hpp"

namespace kvstore::api {

// Pass it to sdk::api_table().  `Service` derives from Context, and has:
//
//   static constexpr const char* kThreadName;
//   static constexpr bool kNeedsCompleteEngine;
//   static Options parse(const kvs_slice& config_json, const kvs_limits& limits);
//   static net::ServerTls offer_tls(const kvs_host* host);
//   Service(const Setup& setup, const Options& options);
//   void announce(const std::string& address, const net::ServerTls& tls);
//
// Concurrency: [main], except that bound_address() is [any-thread].
template <typename Service, typename Options>
class Instance {
 public:
  // Throws sdk::Error for bad options.
  Instance(const kvs_host* host, const kvs_api_options& given)
      : config_json_(sdk::view(given.config_json)),
        setup_{sdk::Host(host), sdk::Engine(given.engine), std::string(sdk::view(given.name)),
               std::string(sdk::view(given.node_name)),
               net::parse_listen_address(std::string(sdk::view(given.listen_address)))},
        tls_(Service::offer_tls(host)) {
    // The engine is not usable yet.
    const Options options = Service::parse(given.config_json, sdk::kDefaultLimits);
    sdk::require(given.engine != nullptr, "the host provided no engine");
    if (Service::kNeedsCompleteEngine && !setup_.engine.is_complete())
      throw sdk::Error(KVS_E_UNSUPPORTED, "the host is too old: this plugin requires ABI 0.2");
    net::check_can_listen(addresses(options));
  }

  void start() {
    const std::lock_guard lock(mutex_);
    if (running_ != nullptr) return;
    running_ = std::make_unique<Running>(*this);
    running_->service.announce(running_->server.bound_address(), tls_);
  }

  void stop() {
    std::unique_ptr<Running> stopping;  // destroyed after the lock is released
    const std::lock_guard lock(mutex_);
    stopping.swap(running_);
  }

  std::string bound_address() const {
    const std::lock_guard lock(mutex_);
    if (running_ == nullptr) throw sdk::Error(KVS_E_CLOSED, "the server is not started");
    return running_->server.bound_address();
  }

 private:
  std::vector<net::ListenAddress> addresses(const net::ServerOptions& options) const {
    std::vector<net::ListenAddress> all = options.other_addresses;
    all.insert(all.begin(), setup_.address)->is_plain = options.is_plain;
    return all;
  }

  struct Running {
    explicit Running(const Instance& instance)
        : options(
              Service::parse(sdk::slice(instance.config_json_), instance.setup_.engine.limits())),
          service(instance.setup_, options),
          server(&service, Service::kThreadName, instance.addresses(options), &instance.tls_) {
      server.start();
    }

    const Options options;
    Service service;
    net::Server server;
  };

  const std::string config_json_;
  const Setup setup_;
  const net::ServerTls tls_;

  mutable std::mutex mutex_;  // guards running_
  std::unique_ptr<Running> running_;
};

}  // namespace kvstore::api
