// Serves the metrics of an agent or a mirror at /metrics, on its own threads.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/status.hpp"

namespace kvstore::tools {

// A counter if its name ends with "_total", and otherwise a gauge.
struct Metric {
  Metric(const char* metric_name, const auto& number, const char* help_text)
      : name(metric_name), value(static_cast<double>(number)), help(help_text) {}

  std::string name;
  double value;
  std::string help;
};

struct MetricGroup {
  std::map<std::string, std::string> labels;
  std::vector<Metric> metrics;
};
// Returns the text format of Prometheus.  Each metric gets the prefix and the labels of its group.
std::string render_metrics(const std::string& prefix, const std::vector<MetricGroup>& groups);

class MetricsServer {
 public:
  using Render = std::function<std::string()>;

  // `address` is HOST:PORT.  Returns null if it is empty.
  static Result<std::unique_ptr<MetricsServer>> start(const std::string& address,
                                                      const Render& render);
  virtual ~MetricsServer() = default;
};

}  // namespace kvstore::tools
