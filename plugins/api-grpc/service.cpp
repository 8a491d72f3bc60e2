#include "service.hpp"

#include <utility>

namespace kvstore::grpc {

Service::Service(const api::Setup& setup, const Options& own_options, Router methods)
    : Context(setup, own_options, &router_, &metrics_),
      router_(std::move(methods)),
      metrics_(host, router_, setup.name),
      memory_gauge_(host, "kvstore_grpc_memory_bytes", "Memory used by calls and their messages.",
                    setup.name, "", options.max_memory_bytes) {}

void Service::announce(const std::string& address, const net::ServerTls& /*tls*/) const {
  host.log(KVS_LEVEL_INFO, "listening for gRPC on " + address);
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
