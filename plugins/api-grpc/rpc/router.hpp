// The table of methods.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "rpc/call.hpp"

namespace kvstore::grpc {

// Immutable once the server has started.  A path is "/package.Service/Method".
class Router {
 public:
  // One request and one response.
  template <typename Request, typename Response>
  void add(Protocol protocol, const std::string& path,
           Task<> (*handler)(Call&, const Request&, Response*)) {
    add({path, false, false, protocol, [handler](Call& call) { return serve(call, handler); }});
  }
  // One request and a stream of responses.
  template <typename Request>
  void add(Protocol protocol, const std::string& path, Task<> (*handler)(Call&, const Request&)) {
    add({path, false, true, protocol, [handler](Call& call) { return serve(call, handler); }});
  }
  // Streams in both directions.
  void add(Protocol protocol, const std::string& path, std::function<Task<>(Call&)> handler) {
    add({path, true, true, protocol, std::move(handler)});
  }
  void add(const Method& method) { methods_.emplace(method.path, method); }

  // Returns null for an unknown path.
  const Method* find(std::string_view path) const {
    const auto found = methods_.find(path);
    return found == methods_.end() ? nullptr : &found->second;
  }
  const auto& methods() const { return methods_; }

 private:
  template <typename Request, typename Response>
  static Task<> serve(Call& call, Task<> (*handler)(Call&, const Request&, Response*)) {
    Request request;
    co_await call.receive_one(&request);
    Response response;
    co_await handler(call, request, &response);
    co_await call.send_one(response);
  }
  template <typename Request>
  static Task<> serve(Call& call, Task<> (*handler)(Call&, const Request&)) {
    Request request;
    co_await call.receive_one(&request);
    co_await handler(call, request);
  }

  std::map<std::string, Method, std::less<>> methods_;
};

}  // namespace kvstore::grpc
