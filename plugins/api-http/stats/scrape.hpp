// The host's metrics at one moment.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace kvstore::http {

// The labels of one series, such as {api="a",code="200"}.
struct MetricLabels {
  std::string_view text;
  // Returns an empty string if there is no such label. Does not decode escapes.
  std::string_view operator[](std::string_view name) const;
};

// Maps the upper bound of each bucket to the number of values up to that bound.
using Buckets = std::map<double, double>;

class Scrape {
 public:
  using Filter = bool (*)(MetricLabels labels);  // null: all series

  // Parses the Prometheus text format. Ignores malformed lines.
  // The metrics of `default` also have the series of other keyspaces, which must not be added.
  explicit Scrape(std::string_view text, bool omits_keyspaces = true);

  // Returns the sum or the maximum of a metric's series, or nothing if there is no series.
  std::optional<double> sum(std::string_view metric, Filter filter = nullptr) const;
  std::optional<double> max(std::string_view metric) const;
  // Adds the series of a histogram to `buckets`. They must all have the same bounds.
  void add_buckets(std::string_view histogram, Filter filter, Buckets* buckets) const;

 private:
  struct Line {
    std::string labels;
    double value;
  };
  std::multimap<std::string, Line, std::less<>> lines_;  // by metric
};

}  // namespace kvstore::http
