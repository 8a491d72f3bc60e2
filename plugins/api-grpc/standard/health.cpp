// gRPC's health checking protocol.  All services are serving while the node is ready, as in
// /readyz.
#include <atomic>
#include <memory>

#include <google/protobuf/descriptor.h>
#include <grpc/health.pb.h>
#include <nlohmann/json.hpp>

#include "rpc/engine.hpp"
#include "services.hpp"

namespace kvstore::grpc {
namespace {

using ::grpc::health::v1::HealthCheckRequest;
using ::grpc::health::v1::HealthCheckResponse;
using ServingStatus = HealthCheckResponse::ServingStatus;

constexpr uint64_t kHealthPollNs = 500'000'000;

// The latest result.  Watches share it, so that their number does not affect the engine.
struct PolledHealth {
  std::atomic<uint64_t> next_poll_ns{0};
  std::atomic<ServingStatus> status{HealthCheckResponse::UNKNOWN};
};

Status translate_health_error(const EngineError& error) {
  if (error.status == KVS_E_UNAUTHENTICATED) return {Code::kUnauthenticated, error.message};
  if (error.status == KVS_E_DENIED) return {Code::kPermissionDenied, error.message};
  return {Code::kUnavailable, error.message};
}

// The empty name stands for the whole server.
bool has_health_status(const std::string& service) {
  return service.empty() ||
         google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(service) != nullptr;
}

Task<ServingStatus> serving_status(Call& call, std::optional<kvs_call> caller) {
  try {
    co_await control(call, caller, "health");
  } catch (const EngineError& error) {
    if (error.status != KVS_E_UNREACHABLE && error.status != KVS_E_NOT_FOUND) throw;
    co_return HealthCheckResponse::NOT_SERVING;
  }
  co_return HealthCheckResponse::SERVING;
}

Task<> check_health(Call& call, const HealthCheckRequest& request, HealthCheckResponse* response) {
  if (!has_health_status(request.service())) throw Status(Code::kNotFound, "unknown service");
  const ServingStatus status = co_await serving_status(call, engine_call(call));
  response->set_status(status);
}

// Does not keep the request, which may be large.
Task<bool> receive_known_service(Call& call) {
  HealthCheckRequest request;
  co_await call.receive_one(&request);
  co_return has_health_status(request.service());
}

Task<> watch_health(Call& call, PolledHealth* polled) {
  HealthCheckResponse response;
  const bool is_known = co_await receive_known_service(call);
  if (!is_known) {
    response.set_status(HealthCheckResponse::SERVICE_UNKNOWN);
    call.send(response);
    while (true) co_await call.wait();
  }
  for (bool is_first = true;; is_first = false) {
    if (is_first || call.now_ns() >= polled->next_poll_ns) {
      polled->next_poll_ns = call.now_ns() + kHealthPollNs;
      // All watchers share the result.
      const ServingStatus status = co_await serving_status(call, kOwnCall);
      polled->status = status;
    }
    const ServingStatus latest = polled->status;
    if (latest != response.status() && call.can_send()) {
      response.set_status(latest);
      call.send(response);
    }
    co_await call.wait(call.now_ns() + kHealthPollNs);
  }
}

}  // namespace

void add_health_service(Router* router) {
  const Protocol protocol{translate_health_error, nullptr};
  const auto polled = std::make_shared<PolledHealth>();
  router->add(protocol, "/grpc.health.v1.Health/Check", check_health);
  router->add({"/grpc.health.v1.Health/Watch", false, true, protocol,
               [polled](Call& call) { return watch_health(call, polled.get()); }});
}

}  // namespace kvstore::grpc
