// The metrics of calls under etcd's names.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "net/metrics.hpp"
#include "rpc/router.hpp"

namespace kvstore::grpc {

// A metric with one series.  [any-thread]
class SingleMetric {
 public:
  explicit SingleMetric(net::Family family)
      : family_(std::move(family)), series_(family_.create("")) {}
  void add(double value) const { family_.add(series_, value); }

 private:
  const net::Family family_;
  const uint64_t series_;
};

// The outcomes of /health, which a listener for monitoring serves too.  [any-thread]
struct EtcdHealthMetrics {
  EtcdHealthMetrics(const sdk::Host& host, std::string_view instance_name);
  const SingleMetric successes, failures;
};

// [any-thread]
class EtcdMetrics {
 public:
  EtcdMetrics(const sdk::Host& host, const Router& router, std::string_view instance_name,
              const Options& options);

  void on_started(const Method& method);
  void on_handled(const Method& method, Code code, uint64_t elapsed_ns);
  void on_received(size_t bytes) const { received_.add(static_cast<double>(bytes)); }
  void on_sent(size_t bytes) const { sent_.add(static_cast<double>(bytes)); }
  void on_range() const { ranges_.add(1); }
  void on_events(int count) const { events_.add(count); }

 private:
  struct MethodSeries {
    std::string labels;
    net::Series started{0}, seconds{0};
    std::array<net::Series, kCodeCount> handled{};
  };

  uint64_t started_series(MethodSeries* series) const;
  uint64_t handled_series(MethodSeries* series, Code code) const;

  const net::Family started_, handled_, seconds_, snapshot_seconds_;
  const SingleMetric received_, sent_, ranges_, events_, watch_streams_;
  const Method* const watch_;
  const Method* const snapshot_;
  std::unordered_map<const Method*, MethodSeries> series_;  // only the constructor adds entries
};

}  // namespace kvstore::grpc
