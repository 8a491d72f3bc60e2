// The figures of a run.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

namespace kvstore::bench {

struct Results {
  // Also prints the first few errors.
  void count_error(const std::string& text);

  std::deque<float> latencies_ms;  // one for each successful call
  uint64_t errors = 0;
  uint64_t retries = 0;
  uint64_t events = 0;
  uint64_t compactions = 0;
  uint64_t value_bytes = 0;
  float lag_ms = 0;
  double seconds = 0;
  double cpu_seconds = 0;
  std::vector<double> rates;  // one for each interval
};

// Returns one line of JSON.  README.md describes the fields.
std::string to_json(Results results);

}  // namespace kvstore::bench
