#include "transport/cases.hpp"

#include "transport/node.hpp"

namespace kvstore::check {

void add_transport_cases(Suite& suite) {
  transport::add_lifecycle_cases(suite);
  transport::add_handshake_cases(suite);
  transport::add_message_cases(suite);
  transport::add_pressure_cases(suite);
  transport::add_session_cases(suite);
  transport::add_stream_cases(suite);
  transport::add_speed_cases(suite);
}

kvs_status use_transport_once(Context& context, const Trial& trial) {
  using namespace transport;
  fail_without_unwinding();
  Node a(*context.plugin.transport, {.id = 1});
  const kvs_status status = a.try_open(trial);
  if (status != KVS_OK) return status;
  a.start();
  Node b(context, {.id = 2});
  a.set_peer(9, kUnreachableAddress);
  a.connect(b);
  b.connect(a);
  a.deliver(b, KVS_LANE_CONTROL, "message");
  return KVS_OK;
}

}  // namespace kvstore::check
