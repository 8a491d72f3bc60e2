// Verifies the tokens of the configured issuers.
//
// Lifecycle: load(), then start() if the node serves.  It must outlive the server.
#pragma once

#include <list>
#include <mutex>
#include <string>

#include "host/config.hpp"
#include "host/issuers/issuer.hpp"
#include "plugin/metric.hpp"
#include "runtime/outside_token.hpp"

namespace kvstore::host::issuers {

class Issuers {
 public:
  // Errors name the setting.
  Status load(const Config& config);
  void start(const kvs_metrics* metrics);

  // See node::runtime::TokenCheck.
  Result<node::runtime::OutsideToken> check(Bytes token, uint64_t wall_ms);

 private:
  void count_failing(bool is_failing);

  std::mutex mutex_;  // guards the next two
  uint64_t failing_ = 0;
  plugin::Metric failing_gauge_;
  std::list<Issuer> issuers_;  // last, because their threads use the other members
};

}  // namespace kvstore::host::issuers
