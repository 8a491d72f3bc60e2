// Host services for plugins: one kvs_host per plugin instance.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include <kvstore/abi/host.h>
#include <kvstore/abi/tls.h>

#include "base/status.hpp"

namespace kvstore::host {

class Metrics;

// Creates and owns the kvs_host tables of this process.
//
// Lifecycle: outlives every plugin.  Concurrency: [any-thread].
class Services {
 public:
  // Called when an instance reports a fatal error.  It may run on any thread with plugin locks
  // held, so it must only record the error and return.
  using FatalFn =
      std::function<void(const std::string& instance, Code why, const std::string& message)>;

  // `metrics` may be null.  Otherwise it must outlive this object.
  Services(std::string version, Metrics* metrics, FatalFn fatal);
  ~Services();
  Services(const Services&) = delete;
  Services& operator=(const Services&) = delete;

  // Returns a host table that logs under the module name `instance`, such as "storage-leveldb".
  // The table is valid for the lifetime of this object.
  const kvs_host* make(const std::string& instance);

  // Offers the TLS extension, unless `table` is null.  Call it before make().
  void set_tls(const kvs_tls* table) { tls_ = table; }
  // Returns true if a plugin has asked this result of make() for the TLS extension.
  static bool has_asked_for_tls(const kvs_host* host);

 private:
  struct Instance;
  const std::string version_;
  Metrics* const metrics_;
  const FatalFn fatal_;
  const kvs_tls* tls_ = nullptr;
  std::mutex mutex_;  // guards instances_
  std::vector<std::unique_ptr<Instance>> instances_;
};

// Returns CLOCK_BOOTTIME in nanoseconds.  It is monotonic and includes time spent suspended.
uint64_t boottime_ns();

}  // namespace kvstore::host
