// Shared code of the handlers of kvstore.v1.KvStore.
#pragma once

#include <functional>

#include "native/errors.hpp"
#include "rpc/engine.hpp"
#include "rpc/router.hpp"

namespace kvstore::grpc::native {

// Approximate size of one message of a stream, and of a page.
inline constexpr uint64_t kChunkBytes = 1 << 20;
inline constexpr uint64_t kMillisecondNs = 1'000'000;
// The default of RequestHeader.timeout_ms for most methods.
inline constexpr uint64_t kTimeoutMs = 7000;

// Receives the first request.  Its response is sent when it returns.  A streaming handler sends
// all earlier responses with send_piece().
using Handler = std::function<Task<>(Call&, const Message& request, Message* response)>;

// `name` is a method of the service, such as "Put".
void add_method(Router* router, const char* name, Handler handler);

template <typename Request, typename Response>
void add_method(Router* router, const char* name,
                Task<> (*handler)(Call&, const Request&, Response*)) {
  add_method(router, name, [handler](Call& call, const Message& request, Message* response) {
    return handler(call, static_cast<const Request&>(request), static_cast<Response*>(response));
  });
}

void add_read_methods(Router* router);
void add_write_methods(Router* router);
void add_control_methods(Router* router);

const v1::RequestHeader& header_of(const Message& request);
v1::ResponseHeader* header_of(Message* response);
// Like engine_call(), with the timeout in the header or else `default_ms`.
kvs_call caller_of(Call& call, const v1::RequestHeader& header, uint64_t default_ms = kTimeoutMs);

// Sends and clears a response, and then waits until the client can take another.  Throws if that
// takes until `until_ns`.
Task<> send_piece(Call& call, Message* response, uint64_t until_ns = net::kNever);

// Borrows the keys.  An empty range selects every key.
kvs_range range_of(const v1::Range& range);
void copy_item(const kvs_item& item, bool with_value, v1::Item* out);

}  // namespace kvstore::grpc::native
