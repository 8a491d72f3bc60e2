// C++ wrapper for the host's metrics, and the latency histogram of plugin calls.
#pragma once

#include <chrono>
#include <cstdint>
#include <limits>
#include <string>
#include <type_traits>

#include <kvstore/abi/host.h>

#include "base/assert.hpp"

namespace kvstore::plugin {

// Returns the metrics table of a host, or null.
inline const kvs_metrics* host_metrics(const kvs_host* host) {
  return static_cast<const kvs_metrics*>(host->get_extension(host, "kvstore.host.metrics/1"));
}

// One series. Records nothing if the metrics table is null. [any-thread]
class Metric {
 public:
  Metric() = default;
  // See series() in kvstore/abi/host.h. The name and labels must be valid.
  Metric(const kvs_metrics* table, uint32_t kind, const char* name, const char* help,
         const std::string& labels)
      : table_(table) {
    if (table_ == nullptr) return;
    kvs_status status = table_->series(table_->ctx, kind, name, help, labels.c_str(), &handle_);
    KVS_ASSERT(status == KVS_OK);
  }

  void add(uint64_t value) const {
    if (value != 0) record(&kvs_metrics::add, static_cast<double>(value));
  }
  void set(uint64_t value) const { record(&kvs_metrics::set, static_cast<double>(value)); }
  void set_seconds(std::chrono::duration<double> time) const {
    record(&kvs_metrics::set, time.count());
  }
  void observe(double value) const { record(&kvs_metrics::observe, value); }
  // Omits the series from scrapes until set() is called. A counter keeps its value through both.
  void hide() const { record(&kvs_metrics::set, std::numeric_limits<double>::quiet_NaN()); }

 private:
  void record(decltype(&kvs_metrics::add) function, double value) const {
    if (table_ != nullptr) (table_->*function)(table_->ctx, handle_, value);
  }

  const kvs_metrics* table_ = nullptr;
  uint64_t handle_ = 0;
};

inline std::string plugin_labels(const std::string& plugin, const char* interface) {
  return "interface=\"" + std::string(interface) + "\",plugin=\"" + plugin + '"';
}

// The calls of one plugin instance.
struct PluginCalls {
  PluginCalls(const kvs_host* h, const std::string& plugin, const char* interface)
      : host(h), labels(plugin_labels(plugin, interface)) {}

  Metric seconds(const char* call) const {
    return {host_metrics(host), KVS_METRIC_HISTOGRAM, "kvstore_plugin_call_seconds",
            "Duration of plugin calls.", labels + ",call=\"" + call + '"'};
  }

  const kvs_host* host;
  std::string labels;
};

// One series of kvstore_plugin_call_seconds, measured on the host's clock. [any-thread]
class CallLatency {
 public:
  CallLatency(const PluginCalls& calls, const char* call)
      : host_(calls.host), seconds_(calls.seconds(call)) {}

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

 private:
  void record(uint64_t begin_ns) const {
    seconds_.observe(static_cast<double>(host_->now_ns(host_) - begin_ns) * 1e-9);
  }

  const kvs_host* host_;
  Metric seconds_;
};

}  // namespace kvstore::plugin
