// Numbers of keys in ranges.  Without it, each page of a long list would count all later keys
// again.
#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvstore::grpc {

// A revision never changes, so an entry is never out of date.  [any-thread]
class CountCache {
 public:
  struct Range {
    uint64_t revision;
    std::string key, end;
    bool operator==(const Range&) const = default;
  };

  std::optional<uint64_t> find(const Range& range) {
    std::lock_guard lock(mutex_);
    for (const auto& [known, count] : entries_) {
      if (known == range) return count;
    }
    return std::nullopt;
  }
  void add(Range range, uint64_t count) {
    std::lock_guard lock(mutex_);
    if (entries_.size() == kEntriesMax) entries_.pop_back();
    entries_.emplace_front(std::move(range), count);
  }

 private:
  static constexpr size_t kEntriesMax = 64;
  std::mutex mutex_;
  std::deque<std::pair<Range, uint64_t>> entries_;
};

}  // namespace kvstore::grpc
