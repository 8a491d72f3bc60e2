// Gauges for the current usage and the limit of a resource.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/sdk/host.hpp>

namespace kvstore::net {

// Exports the gauges NAME and NAME_limit, labelled with api="<instance>" and `more_labels`. Does
// nothing if the host has no metrics extension. Concurrency: [any-thread].
class Load {
 public:
  Load(const sdk::Host& host, const std::string& name, const char* help,
       std::string_view instance_name, const std::string& more_labels, uint64_t limit);

  void enter() { add(1); }
  void leave() { add(-1); }
  // Sets the usage of a resource that is counted elsewhere.
  void set(uint64_t taken);

 private:
  void add(double change);

  const kvs_metrics* metrics_;
  uint64_t handle_ = 0;
};

// Escapes `value`, such as an instance name from the configuration, for use in a metric label.
std::string label_value(std::string_view value);

}  // namespace kvstore::net
