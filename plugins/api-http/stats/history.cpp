#include "stats/history.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "stats/series.hpp"

namespace kvstore::http {
namespace {

uint64_t nearest_steps(uint64_t duration_ms) {
  return (duration_ms + StatsHistory::kStepMs / 2) / StatsHistory::kStepMs;
}

// Returns the index of the first of `count` samples that is after `since_ms`. Rounding lets a
// client pass an earlier until_ms, although the two clocks drift.
size_t first_after(uint64_t since_ms, uint64_t until_ms, size_t count) {
  return count - std::min<size_t>(nearest_steps(until_ms - std::min(since_ms, until_ms)), count);
}

// Three decimal places keep the response short.
nlohmann::ordered_json stats_number(std::optional<double> value) {
  if (!value || !std::isfinite(*value)) return nullptr;
  const double rounded = std::round(*value * 1000) / 1000;
  if (rounded == std::floor(rounded)) return std::llround(rounded);
  return rounded;
}

}  // namespace

StatsHistory::StatsHistory(Scrape first, uint64_t now_ms)
    : start_ms_(now_ms), scrape_(std::move(first)), scrape_ms_(now_ms) {}

void StatsHistory::add(Scrape scrape, uint64_t now_ms) {
  const uint64_t step = nearest_steps(now_ms - start_ms_);
  if (step <= step_) return;
  const ScrapeInterval interval{scrape_, scrape, static_cast<double>(now_ms - scrape_ms_) / 1000};
  Sample sample;
  for (const StatsSeries& series : stats_series())
    sample.push_back(series.compute ? series.compute(interval) : scrape.sum(series.source));
  const uint64_t skipped = std::min(step - step_ - 1, kSamplesMax);
  samples_.resize(samples_.size() + skipped, Sample(sample.size()));
  samples_.push_back(std::move(sample));
  while (samples_.size() > kSamplesMax) samples_.pop_front();
  step_ = step;
  scrape_ = std::move(scrape);
  scrape_ms_ = now_ms;
}

std::string StatsHistory::document(uint64_t now_ms, uint64_t wall_ms, uint64_t since_ms) const {
  const uint64_t until_ms = wall_ms + start_ms_ + step_ * kStepMs - now_ms;
  const size_t first = first_after(since_ms, until_ms, samples_.size());

  using nlohmann::ordered_json;
  ordered_json all, sources, limits = ordered_json::object();
  size_t column = 0;
  for (const StatsSeries& series : stats_series()) {
    ordered_json values = ordered_json::array();
    for (size_t row = first; row < samples_.size(); ++row)
      values.push_back(stats_number(samples_[row][column]));
    ++column;
    all[series.name] = std::move(values);
    sources[series.name] = series.source;
    if (series.limit == nullptr) continue;
    // A gauge is 0 until the host has set it.
    if (const double limit = scrape_.sum(series.limit).value_or(0); limit > 0)
      limits[series.name] = stats_number(limit);
  }
  const ordered_json out{{"step_ms", kStepMs},
                         {"until_ms", until_ms},
                         {"series", std::move(all)},
                         {"sources", std::move(sources)},
                         {"limits", std::move(limits)}};
  return out.dump() + "\n";
}

std::string StatsHistory::shorten(std::string_view document, uint64_t since_ms) {
  auto out = sdk::parse_json<nlohmann::ordered_json>(document);
  for (auto& values : out.at("series")) {
    const size_t first = first_after(since_ms, out.at("until_ms"), values.size());
    values.erase(values.begin(), values.begin() + static_cast<ptrdiff_t>(first));
  }
  return out.dump() + "\n";
}

}  // namespace kvstore::http
