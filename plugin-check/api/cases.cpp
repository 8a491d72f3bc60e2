#include "api/cases.hpp"

#include "api/connection.hpp"
#include "api/server.hpp"

namespace kvstore::check {

void add_api_cases(Suite& suite) {
  api::add_lifecycle_cases(suite);
  api::add_request_cases(suite);
  api::add_failure_cases(suite);
  api::add_watch_cases(suite);
}

kvs_status use_api_once(Context& context, const Trial& trial) {
  // The proxy would copy the options, so the plugin would not see the trial's memory.
  api::Server server(context, {.checked = false, .open = false});
  const kvs_status status = server.try_open(trial);
  if (status != KVS_OK) return status;
  server.start();
  { const api::Connection closed_by_client(server.address()); }
  const api::Connection idle(server.address());
  server.stop();
  return KVS_OK;
}

}  // namespace kvstore::check
