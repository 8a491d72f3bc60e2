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

// [any-thread]
class EtcdMetrics {
 public:
  EtcdMetrics(const sdk::Host& host, const Router& router, std::string_view instance_name);

  void on_started(const Method& method);
  void on_handled(const Method& method, Code code, uint64_t elapsed_ns);
  void on_received(size_t bytes) const {
    received_.add(received_bytes_, static_cast<double>(bytes));
  }
  void on_sent(size_t bytes) const { sent_.add(sent_bytes_, static_cast<double>(bytes)); }

 private:
  struct MethodSeries {
    std::string labels;
    net::Series started{0}, seconds{0};
    std::array<net::Series, kCodeCount> handled{};
  };

  uint64_t started_series(MethodSeries* series) const;
  uint64_t handled_series(MethodSeries* series, Code code) const;

  const net::Family started_, handled_, seconds_, received_, sent_;
  const uint64_t received_bytes_ = received_.create(""), sent_bytes_ = sent_.create("");
  std::unordered_map<const Method*, MethodSeries> series_;  // only the constructor adds entries
};

}  // namespace kvstore::grpc
