#include "plugin/api.hpp"

#include <utility>

#include "base/assert.hpp"
#include "plugin/call.hpp"
#include "plugin/open.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {

struct Api::Handle {
  void stop() {
    if (std::exchange(started, false)) stop_latency.measure(table->stop, api);
  }

  const kvs_api_api* table;
  kvs_api* api;
  CallLatency start_latency, stop_latency, bound_address_latency;
  bool started = false;
};

Result<Api> Api::open(const kvs_api_api* table, const kvs_host* host, const ApiOptions& options,
                      const kvs_engine* engine, const InstanceOptions& instance) {
  KVS_ASSERT(table != nullptr && host != nullptr && engine != nullptr);
  kvs_api_options raw{};
  raw.struct_size = sizeof raw;
  raw.name = to_slice(options.name);
  raw.listen_address = to_slice(options.listen_address);
  raw.advertise_address = to_slice(options.advertise_address);
  raw.config_json = to_slice(options.config_json);
  raw.engine = engine;
  raw.node_name = to_slice(options.node_name);
  kvs_api* api = nullptr;
  const Contract contract(host, instance.plugin, "api");
  const PluginCalls calls(host, instance.plugin, "api");
  Status status = CallLatency(calls, "open").call([&](kvs_error* err) {
    return open_instance(&table, host, raw, instance.checked, contract, &api, err);
  });
  if (!status.ok()) return status;
  Api opened;
  opened.handle_.reset(
      new Handle{table, api, {calls, "start"}, {calls, "stop"}, {calls, "bound_address"}});
  return opened;
}

Status Api::start() {
  KVS_ASSERT(is_open() && !handle_->started);
  Status status = handle_->start_latency.call(handle_->table->start, handle_->api);
  handle_->started = status.ok();
  return status;
}

void Api::stop() {
  KVS_ASSERT(is_open());
  handle_->stop();
}

void Api::Close::operator()(Handle* handle) const {
  handle->stop();
  handle->table->close(handle->api);
  delete handle;
}

Result<std::string> Api::bound_address() const {
  KVS_ASSERT(is_open());
  return handle_->bound_address_latency.text(handle_->table->bound_address, handle_->api);
}

}  // namespace kvstore::plugin
