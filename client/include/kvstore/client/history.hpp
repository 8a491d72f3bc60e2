// Argument and result types for Client::history().
#pragma once

#include <cstdint>

#include <kvstore/client/types.hpp>

namespace kvstore::client {

struct HistoryOptions {
  uint64_t limit = 0;     // 0: no limit
  uint64_t revision = 0;  // the newest revision to include; 0: the latest
  // The oldest revision to include; 0: all that are retained.  If it has been compacted, the call
  // fails with kRefused, code "compacted".
  uint64_t from_revision = 0;
  bool with_prev = false;  // also deliver the previous item
  bool keys_only = false;
  Consistency consistency = Consistency::kLinearizable;
  bool with_large_values = true;  // if false, values above 1 MiB are omitted
};

struct HistoryResult {
  uint64_t count = 0;  // changes delivered
  bool more = false;   // the limit or the sink ended the call, and older changes may exist
  uint64_t oldest_revision = 0;  // the history before this revision has been compacted
  ResponseInfo info;             // of the first page
};

}  // namespace kvstore::client
