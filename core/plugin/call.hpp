// Times the calls of a plugin, and converts their errors (internal to the wrappers).
#pragma once

#include <string>
#include <type_traits>

#include "plugin/contract.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {

// The calls of one plugin instance.
struct PluginCalls {
  PluginCalls(const kvs_host* h, const std::string& plugin, const char* name)
      : host(h), interface(name), labels(plugin_labels(plugin, name)) {}

  Metric seconds(const char* call) const {
    return {host_metrics(host), KVS_METRIC_HISTOGRAM, "kvstore_plugin_call_seconds",
            "Duration of plugin calls.", labels + ",call=\"" + call + '"'};
  }

  const kvs_host* host;
  std::string interface, labels;
};

// One series of kvstore_plugin_call_seconds, measured on the host's clock. [any-thread]
class CallLatency {
 public:
  CallLatency(const PluginCalls& calls, const char* call)
      : host_(calls.host),
        call_(call),
        doing_(calls.interface + '.' + call),
        seconds_(calls.seconds(call)) {}

  // Returns function(args...) and records its duration.
  template <typename Function, typename... Args>
  auto measure(Function function, Args... args) const {
    const uint64_t begin_ns = host_->now_ns(host_);
    if constexpr (std::is_void_v<decltype(function(args...))>) {
      function(args...);
      record(begin_ns);
    } else {
      const kvs_status status = function(args...);
      record(begin_ns);
      return status;
    }
  }

  // Measures function(args..., err).
  Status call(auto function, auto... args) const {
    CallError error;
    return error.status(measure(function, args..., error.raw()), doing_);
  }

  // Measures function(args..., &handle, err), which must set the handle if it succeeds.
  template <typename Handle>
  Result<Handle*> open(const Contract& contract, auto function, auto... args) const {
    Handle* handle = nullptr;
    CallError error;
    kvs_status status = measure(function, args..., &handle, error.raw());
    status = contract.check_handle(call_, status, handle, error.raw());
    if (status != KVS_OK) return error.status(status, doing_);
    return handle;
  }

  // Measures function(instance, sink, ctx), and returns what it passes to the sink.
  Result<std::string> text(auto function, auto* instance) const {
    std::string out;
    const kvs_status status = measure(function, instance, append_sink, &out);
    if (status != KVS_OK) return CallError().status(status, doing_);
    return out;
  }

 private:
  void record(uint64_t begin_ns) const {
    seconds_.observe(static_cast<double>(host_->now_ns(host_) - begin_ns) * 1e-9);
  }

  const kvs_host* host_;
  const char* call_;
  std::string doing_;  // for example "log.write"
  Metric seconds_;
};

}  // namespace kvstore::plugin
