#include "kv/apply/empty_ranges.hpp"

#include <iterator>

namespace kvstore::kv {
namespace {

// Returns true if a range up to `upper` contains `key` or ends at it.
bool reaches(const std::string& upper, Bytes key) {
  return upper.empty() || upper >= key;
}

void extend(std::string* upper, const std::string& other) {
  if (!upper->empty() && (other.empty() || other > *upper)) *upper = other;
}

}  // namespace

void EmptyRanges::add(const KeyInterval& interval) {
  if (ranges_.size() >= kRangesMax) clear();
  auto next = ranges_.upper_bound(interval.lower);
  const bool joins = next != ranges_.begin() && reaches(std::prev(next)->second, interval.lower);
  const auto range =
      joins ? std::prev(next) : ranges_.emplace_hint(next, interval.lower, interval.upper);
  extend(&range->second, interval.upper);
  while (next != ranges_.end() && reaches(range->second, next->first)) {
    extend(&range->second, next->second);
    next = ranges_.erase(next);
  }
}

void EmptyRanges::on_put(Bytes key) {
  const auto next = ranges_.upper_bound(key);
  if (next == ranges_.begin()) return;
  const auto range = std::prev(next);
  if (!range->second.empty() && range->second <= key) return;
  if (range->first == key)
    ranges_.erase(range);
  else
    range->second = key;
}

bool EmptyRanges::skip(KeyInterval* interval, bool reverse) const {
  auto next = ranges_.end();
  if (!reverse)
    next = ranges_.upper_bound(interval->lower);
  else if (!interval->upper.empty())
    next = ranges_.lower_bound(interval->upper);
  if (next == ranges_.begin()) return true;
  const auto& [lower, upper] = *std::prev(next);
  const std::string& end = reverse ? interval->upper : interval->lower;
  const bool covers_end = upper.empty() || (reverse ? !end.empty() && upper >= end : upper > end);
  if (!covers_end) return true;
  if (reverse ? lower <= interval->lower : upper.empty()) return false;
  (reverse ? interval->upper : interval->lower) = reverse ? lower : upper;
  return !interval->empty();
}

}  // namespace kvstore::kv
