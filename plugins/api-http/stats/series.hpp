// The series of GET /stats.
#pragma once

#include <optional>
#include <span>

#include "stats/scrape.hpp"

namespace kvstore::http {

// Two consecutive scrapes.
struct ScrapeInterval {
  const Scrape& before;
  const Scrape& after;
  double seconds;
};

struct StatsSeries {
  const char* name;
  const char* source;  // the metrics that it comes from
  // Returns nothing if the value is not known. If null, the value is that of the gauge `source`.
  std::optional<double> (*compute)(const ScrapeInterval& interval) = nullptr;
  const char* limit = nullptr;  // the gauge that has its upper limit
};

std::span<const StatsSeries> stats_series();

}  // namespace kvstore::http
