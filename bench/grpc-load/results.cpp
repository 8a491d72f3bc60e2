#include "results.hpp"

#include <algorithm>
#include <iostream>
#include <numeric>

#include <nlohmann/json.hpp>

namespace kvstore::bench {

void Results::count_error(const std::string& text) {
  constexpr uint64_t kPrintedMax = 5;
  if (++errors <= kPrintedMax) std::cerr << "grpc-load: " << text << '\n';
}

std::string to_json(Results results) {
  std::deque<float>& times = results.latencies_ms;
  const size_t calls = times.size();
  if (times.empty()) times.push_back(0);
  const auto percentile = [&](size_t percent) {
    const auto nth = times.begin() + static_cast<ptrdiff_t>((times.size() - 1) * percent / 100);
    std::nth_element(times.begin(), nth, times.end());
    return *nth;
  };
  const double sum = std::accumulate(times.begin(), times.end(), 0.0);
  const nlohmann::ordered_json json = {{"calls", calls},
                                       {"errors", results.errors},
                                       {"retries", results.retries},
                                       {"events", results.events},
                                       {"compactions", results.compactions},
                                       {"value_bytes", results.value_bytes},
                                       {"seconds", results.seconds},
                                       {"cpu_seconds", results.cpu_seconds},
                                       {"mean", sum / static_cast<double>(times.size())},
                                       {"p50", percentile(50)},
                                       {"p99", percentile(99)},
                                       {"max", percentile(100)},
                                       {"lag", results.lag_ms},
                                       {"rates", results.rates}};
  return json.dump();
}

}  // namespace kvstore::bench
