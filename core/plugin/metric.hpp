// C++ wrapper for the host's metrics.
#pragma once

#include <chrono>
#include <cstdint>
#include <limits>
#include <string>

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

}  // namespace kvstore::plugin
