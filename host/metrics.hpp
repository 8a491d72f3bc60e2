// The node's metrics: a prometheus-cpp registry behind the ABI's kvs_metrics table.
#pragma once

#include <memory>
#include <string>

#include <kvstore/abi/host.h>

namespace kvstore::host {

// Holds all series that plugins and the core create through table(), plus process statistics
// (memory, CPU, file descriptors, threads, start time).
//
// Lifecycle: outlives every user of table().  Concurrency: [any-thread].
class Metrics {
 public:
  explicit Metrics(bool has_etcd_names = false);
  ~Metrics();

  // The extension "kvstore.host.metrics/1".
  const kvs_metrics* table() const;
  // Returns all metrics in the Prometheus text format.  Omits series set to NaN, which means that
  // the measured object no longer exists.
  std::string expose() const;

  // Returns a registry whose series have the label `keyspace`.  While it exists, expose() includes
  // them, until a newer registry for the same keyspace replaces it.  It has no process statistics.
  std::shared_ptr<const Metrics> add_keyspace(const std::string& name) const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvstore::host
