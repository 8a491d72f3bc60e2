#include "plugin/api.hpp"

#include <utility>

#include "base/assert.hpp"
#include "plugin/open.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {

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
  CallError error;
  kvs_api* api = nullptr;
  const Contract contract(host, instance.plugin, "api");
  const PluginCalls calls(host, instance.plugin, "api");
  kvs_status status = CallLatency(calls, "open").measure([&] {
    return open_instance(&table, host, raw, instance.checked, contract, &api, error.raw());
  });
  if (status != KVS_OK) return error.status(status, "api.open");
  return Api(table, api, calls);
}

Api::Api(Api&& other) noexcept
    : table_(other.table_),
      api_(std::exchange(other.api_, nullptr)),
      latencies_(std::move(other.latencies_)),
      started_(std::exchange(other.started_, false)) {}

Api& Api::operator=(Api&& other) noexcept {
  if (this != &other) {
    close();
    table_ = other.table_;
    api_ = std::exchange(other.api_, nullptr);
    latencies_ = std::move(other.latencies_);
    started_ = std::exchange(other.started_, false);
  }
  return *this;
}

Status Api::start() {
  KVS_ASSERT(is_open() && !started_);
  CallError error;
  kvs_status status = latencies_->start.measure(table_->start, api_, error.raw());
  started_ = status == KVS_OK;
  return error.status(status, "api.start");
}

void Api::stop() {
  KVS_ASSERT(is_open());
  if (std::exchange(started_, false)) latencies_->stop.measure(table_->stop, api_);
}

void Api::close() {
  if (api_ == nullptr) return;
  stop();
  table_->close(std::exchange(api_, nullptr));
}

Result<std::string> Api::bound_address() const {
  KVS_ASSERT(is_open());
  std::string address;
  kvs_status status =
      latencies_->bound_address.measure(table_->bound_address, api_, append_sink, &address);
  if (status != KVS_OK) return CallError().status(status, "api.bound_address");
  return address;
}

}  // namespace kvstore::plugin
