// Paging through kv::scan_items() in tests.
#pragma once

#include <utility>

#include "kv/range.hpp"

namespace kvstore::kv {

// Returns the rest of `range` from the cursor of a page.
inline Range continue_range(const Range& range, Bytes cursor, bool reverse) {
  KeyInterval rest(range);
  if (reverse) {
    if (rest.upper.empty() || cursor < rest.upper) rest.upper = cursor;
  } else if (cursor > rest.lower) {
    rest.lower = cursor;
  }
  Range out;
  out.key = std::move(rest.lower);
  out.end = std::move(rest.upper);
  out.kind = out.end.empty() ? Range::Kind::kFrom : Range::Kind::kUntil;
  return out;
}

}  // namespace kvstore::kv
