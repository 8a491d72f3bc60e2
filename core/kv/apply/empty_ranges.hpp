// A cache of ranges known to contain no user keys.
//
// A storage engine may keep tombstones and skip them one by one.  Finding the head of a queue then
// means skipping every key that was ever dequeued.  With this cache, a scan starts after the range
// that the previous scan found empty.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>

#include "kv/range.hpp"

namespace kvstore::kv {

class EmptyRanges {
 public:
  static constexpr size_t kRangesMax = 1'000;  // the cache is cleared at this size

  void clear() { ranges_.clear(); }
  // Records that a scan found no key in `interval`.  Requires !interval.empty().
  void add(const KeyInterval& interval);
  // Records that `key` now exists.  A range that contains it is cut back to the part before it.
  void on_put(Bytes key);
  // Trims the known empty start of a scan in this direction.  Returns false if nothing remains.
  bool skip(KeyInterval* interval, bool reverse) const;

  size_t count() const { return ranges_.size(); }

 private:
  using Ranges = std::map<std::string, std::string, std::less<>>;

  // Lower bounds and upper bounds, as in KeyInterval.  They neither overlap nor touch.
  Ranges ranges_;
};

}  // namespace kvstore::kv
