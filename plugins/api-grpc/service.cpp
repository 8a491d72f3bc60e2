#include "service.hpp"

#include <utility>

namespace kvstore::grpc {

Service::Service(const api::Setup& setup, const Options& own_options, Router methods)
    : Context(setup, own_options, &metrics_),
      router_(options.monitoring_only ? Router() : std::move(methods)),
      metrics_(host, router_, setup.name),
      memory_gauge_(host, "kvstore_grpc_memory_bytes", "Memory used by calls and their messages.",
                    setup.name, "", options.max_memory_bytes) {
  router = &router_;
  if (options.etcd_metrics && !options.monitoring_only)
    etcd_metrics = &etcd_metrics_.emplace(host, router_, setup.name, options);
  if (options.etcd_metrics) etcd_health = &etcd_health_.emplace(host, setup.name);
}

void Service::announce(const std::string& address, const net::ServerTls& tls) const {
  const std::string start =
      options.monitoring_only ? "listening for probes on " : "listening for gRPC on ";
  host.log(KVS_LEVEL_INFO, start + address);
  for (const net::ListenAddress& other : options.other_addresses) {
    host.log(KVS_LEVEL_INFO, start + other.name());
    if (other.is_loopback() || options.monitoring_only || (tls.is_required() && !other.is_plain))
      continue;
    host.log(KVS_LEVEL_WARN, other.name() + " serves clients without TLS");
  }
}

std::unique_ptr<net::Session> Service::open_session(std::string_view start,
                                                    net::SessionContext context) {
  constexpr std::string_view kHttp2Preface = "PRI * HTTP/2.0";
  if (start.starts_with(kHttp2Preface)) return make_http2_session(std::move(context));
  return kHttp2Preface.starts_with(start) ? nullptr : make_gateway_session(std::move(context));
}

void Service::after_turn() {
  const uint64_t bytes = memory_bytes;
  if (reported_memory_bytes_.exchange(bytes) != bytes) memory_gauge_.set(bytes);
}

}  // namespace kvstore::grpc
