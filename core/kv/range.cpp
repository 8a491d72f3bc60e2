#include "kv/range.hpp"

namespace kvstore::kv {

KeyInterval::KeyInterval(const Range& range) {
  if (range.kind == Range::Kind::kAll) return;
  lower = range.key;
  switch (range.kind) {
    case Range::Kind::kKey:
      upper = range.key;
      upper.push_back('\0');
      break;
    case Range::Kind::kUntil:
      upper = range.end;
      break;
    case Range::Kind::kPrefix:
      upper = sdk::end_of_prefix(range.key);
      break;
    case Range::Kind::kFrom:
    case Range::Kind::kAll:
      break;
  }
}

}  // namespace kvstore::kv
