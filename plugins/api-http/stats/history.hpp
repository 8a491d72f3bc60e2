// The samples of the last hour.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "stats/scrape.hpp"

namespace kvstore::http {

// Keeps one sample for each step since the first scrape. `now_ms` is on a monotonic clock. The wall
// clock only labels a response, so setting it neither loses nor repeats a sample.
//
// Concurrency: not thread-safe.
class StatsHistory {
 public:
  static constexpr uint64_t kStepMs = 5'000;
  static constexpr uint64_t kSamplesMax = 720;

  StatsHistory(Scrape first, uint64_t now_ms);

  // Returns the time until the next step.
  uint64_t wait_ms(uint64_t now_ms) const { return kStepMs - (now_ms - start_ms_) % kStepMs; }
  // Computes the sample of the nearest step, unless it has one. Skipped steps have no values.
  void add(Scrape scrape, uint64_t now_ms);
  // Returns the response with the samples after `since_ms`. It and `wall_ms` are Unix times.
  std::string document(uint64_t now_ms, uint64_t wall_ms, uint64_t since_ms) const;
  // Keeps only the samples after `since_ms` in another member's document(). Throws if it is
  // malformed.
  static std::string shorten(std::string_view document, uint64_t since_ms);

 private:
  using Sample = std::vector<std::optional<double>>;  // in the order of stats_series()

  const uint64_t start_ms_;
  uint64_t step_ = 0;  // the number of the newest sample
  Scrape scrape_;      // the newest one
  uint64_t scrape_ms_;
  std::deque<Sample> samples_;
};

}  // namespace kvstore::http
