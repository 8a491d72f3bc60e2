// The metrics kvstore_auth_*.  [any-thread]
#pragma once

#include <array>

#include "base/status.hpp"
#include "plugin/metric.hpp"

namespace kvstore::node::runtime {

class AuthMetrics {
 public:
  // If `metrics` is null, nothing is recorded.
  explicit AuthMetrics(const kvs_metrics* metrics);

  // These two ignore errors that are not refusals.
  void refused(Code code, Reason reason) const;
  void would_refuse(const Status& why) const;
  void login(const Status& result) const;
  void hashed() const { hashes_.add(1); }

 private:
  using ByReason = std::array<plugin::Metric, 6>;
  ByReason refused_, would_refuse_;
  plugin::Metric logins_ok_, logins_failed_, hashes_;
};

}  // namespace kvstore::node::runtime
