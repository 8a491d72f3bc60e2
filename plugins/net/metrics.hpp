// The metrics of a server. They do nothing if the host has no metrics extension. [any-thread]
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/text/metric_label.hpp>

namespace kvstore::net {

// The handle of a series, or 0 until it is created.
using Series = std::atomic<uint64_t>;

// The series with one name. Each has the label api="<instance>".
class Family {
 public:
  Family(const sdk::Host& host, std::string_view instance_name, uint32_t kind, std::string name,
         const char* help)
      : table_(host.metrics()),
        kind_(kind),
        name_(std::move(name)),
        help_(help),
        api_(sdk::metric_label("api", instance_name)) {}

  // Returns the handle of a series. `more_labels` begins with a comma, or is empty.
  uint64_t create(const std::string& more_labels) const {
    uint64_t handle = 0;
    if (table_ == nullptr) return handle;
    table_->series(table_->ctx, kind_, name_.c_str(), help_, (api_ + more_labels).c_str(), &handle);
    return handle;
  }
  // Returns the handle of `series`, and creates it with labels() on first use.
  template <typename Labels>
  uint64_t find(Series* series, Labels labels) const {
    if (*series == 0) *series = create(labels());  // threads that race here get the same handle
    return *series;
  }

  void add(uint64_t handle, double value) const { record(&kvs_metrics::add, handle, value); }
  void set(uint64_t handle, uint64_t value) const {
    record(&kvs_metrics::set, handle, static_cast<double>(value));
  }
  void observe_ns(uint64_t handle, uint64_t ns) const {
    record(&kvs_metrics::observe, handle, static_cast<double>(ns) * 1e-9);
  }

 private:
  void record(decltype(&kvs_metrics::add) function, uint64_t handle, double value) const {
    if (table_ != nullptr) (table_->*function)(table_->ctx, handle, value);
  }

  const kvs_metrics* table_;
  uint32_t kind_;
  std::string name_;
  const char* help_;
  std::string api_;
};

// The gauges NAME and NAME_limit, for the usage and the limit of a resource.
class Load {
 public:
  Load(const sdk::Host& host, const std::string& name, const char* help,
       std::string_view instance_name, const std::string& more_labels, uint64_t limit)
      : usage_(host, instance_name, KVS_METRIC_GAUGE, name, help),
        handle_(usage_.create(more_labels)) {
    const Family limits(host, instance_name, KVS_METRIC_GAUGE, name + "_limit",
                        "Configured limit, above which the server rejects clients.");
    limits.set(limits.create(more_labels), limit);
  }

  void enter() { usage_.add(handle_, 1); }
  void leave() { usage_.add(handle_, -1); }
  // Sets the usage of a resource that is counted elsewhere.
  void set(uint64_t taken) { usage_.set(handle_, taken); }

 private:
  Family usage_;
  uint64_t handle_;
};

}  // namespace kvstore::net
