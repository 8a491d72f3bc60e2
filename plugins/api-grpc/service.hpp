// The started plugin: its methods, and the choice of a protocol for each connection.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "net/server_tls.hpp"
#include "rpc/etcd_metrics.hpp"
#include "rpc/request_metrics.hpp"
#include "services.hpp"

namespace kvstore::grpc {

// HTTP/2 with gRPC (h2/).
std::unique_ptr<net::Session> make_http2_session(net::SessionContext context);
// HTTP/1.1 with JSON (gateway/).
std::unique_ptr<net::Session> make_gateway_session(net::SessionContext context);

// See api::Instance.
class Service final : public Context {
 public:
  static constexpr const char* kThreadName = "grpc";
  static constexpr bool kNeedsCompleteEngine = true;
  static constexpr auto parse = parse_options;
  // gRPC clients offer only h2.  Clients that offer both, such as curl, want the gateway.
  static net::ServerTls offer_tls(const kvs_host* raw) {
    return {raw, {"http/1.1", "h2", "http/1.0"}};
  }

  Service(const api::Setup& setup, const Options& own_options, Router methods = all_services());

  void announce(const std::string& address, const net::ServerTls& tls) const;
  std::unique_ptr<net::Session> open_session(std::string_view start,
                                             net::SessionContext context) override;
  void after_turn() override;

 private:
  const Router router_;
  RequestMetrics metrics_;
  std::optional<EtcdMetrics> etcd_metrics_;
  std::optional<EtcdHealthMetrics> etcd_health_;
  net::Load memory_gauge_;
  std::atomic<uint64_t> reported_memory_bytes_{0};
};

}  // namespace kvstore::grpc
