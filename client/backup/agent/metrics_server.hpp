// Serves the metrics of an agent at /metrics, on its own threads.
#pragma once

#include <memory>

#include "backup/agent/monitor.hpp"

namespace kvstore::backup {

class MetricsServer {
 public:
  // `address` is HOST:PORT.  `monitor` must outlive the server.
  static Result<std::unique_ptr<MetricsServer>> start(const std::string& address,
                                                      const Monitor& monitor);
  virtual ~MetricsServer() = default;
};

}  // namespace kvstore::backup
